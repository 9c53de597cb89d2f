"""Small charts and kustomizations, a fake helm, and the findings of their scans."""

import io
import os
import sys
import tarfile
from pathlib import Path

import pytest

from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, pod, run_json

AFFECTED = pod(spec=EMPTY_BLOCK) + "    resources: {requests: {cpu: 1}}\n"
CLEAN = AFFECTED.replace(EMPTY_BLOCK, "")
NEEDS_TAG = CLEAN + '  hostname: {{ required "no tag" .Values.tag }}\n'
MAY_FAIL = CLEAN + '{{ if .Values.fails }}{{ fail "refused" }}{{ end }}\n'
TAKES_FIELDS = CLEAN + "{{ with .Values.pod }}{{ toYaml . | nindent 2 }}{{ end }}\n"
BASE = {"base/web.yaml": pod(spec=EMPTY_BLOCK), f"base/{K}": "resources: [web.yaml]"}
FAKE_HELM = """\
import os, re, sys, time
from pathlib import Path
if sys.argv[1] == "version":
    sys.exit(print(os.environ.get("FAKE_VERSION", "v3.18.0+g1")))
chart = Path(next(argument for argument in sys.argv[1:] if os.path.isdir(argument)))
with open(os.environ["CALLS"], "a") as calls:
    print(chart.name, *(argument for argument in sys.argv if argument.startswith("--")), file=calls)
if (chart / "hangs").exists():
    time.sleep(600)
if (chart / "fails").exists():
    sys.exit("WARNING: noise\\nError: a value\\n  is required\\n\\nUse --debug flag to render out invalid YAML")
minor = int(re.search(r"--kube-version=1.(\\d+)", " ".join(sys.argv))[1])
values = (chart / "values.yaml").read_text() if (chart / "values.yaml").exists() else ""
values += "".join(Path(flag[9:]).read_text() for flag in sys.argv if flag.startswith("--values="))
values += "".join(flag[6:].replace("=", ": ") + "\\n" for flag in sys.argv if flag.startswith("--set="))
def decide(match):
    version = re.search(r">=1.(\\d+)", match[1])
    return match[2] if (minor >= int(version[1]) if version else f"{match[1][8:]}: true" in values) else ""
for template in sorted(chart.glob("**/templates/[!_]*")):
    text = re.sub(r"(?s){{- if (.*?) }}\\n(.*?){{- end }}\\n", decide, template.read_text())
    if "REFUSED" in text:
        sys.exit("Error: refused")
    for document in filter(str.strip, text.split("---\\n")):
        print(f"---\\n# Source: name/{template.relative_to(chart)}")
        print(document.replace("{{ .Release.Namespace }}", "default"))
"""


def chart(name, **templates):
    files = {f"{name}/templates/{key}.yaml": text for key, text in templates.items()}
    return {f"{name}/Chart.yaml": f"apiVersion: v2\nname: {Path(name).name}\nversion: 1.0.0\n", **files}


def pack(archive, files):
    with tarfile.open(archive, "w:gz") as packed:
        for name, text in files.items():
            member = tarfile.TarInfo(name)
            member.size = len(text)
            packed.addfile(member, io.BytesIO(text.encode()))


def list_findings(line):
    return [(finding["file"], finding["line"], finding["affected"]) for finding in run_json(line)["findings"]]


def list_classes(line):
    return [(entry["location"]["file"], entry["answers"][0]["class"]) for entry in run_json(line)["pods"]]


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    (tmp_path / "input").mkdir()
    monkeypatch.chdir(tmp_path / "input")


@pytest.fixture
def calls(tmp_path, monkeypatch):
    """Put a fake helm on PATH. Return the file that has the chart and the flags of each call."""
    helm = tmp_path / "helm"
    helm.write_text(f"#!{sys.executable}\n{FAKE_HELM}")
    helm.chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}{os.pathsep}{os.environ['PATH']}")
    monkeypatch.setenv("CALLS", str(tmp_path / "calls"))
    return tmp_path / "calls"


LINES = ("scan . --render", "scan --helm app")


def define(name, text):
    return f'{{{{- define "{name}" -}}}}\n{text}{{{{- end }}}}\n'


def list_disabled(line):
    return [(entry["file"], entry["title"]) for entry in run_json(line)["not_evaluated"]]


HEALTHY = pod() + "    resources: {requests: {cpu: 1}}\n"


def only_if(condition, text):
    return f"{{{{- if {condition} }}}}\n{text}{{{{- end }}}}\n"
