"""A template counts as evaluated only if it was rendered, or cannot contain a pod."""

import io
import shutil
import subprocess
import sys
import tarfile
import threading
from functools import partial
from http.server import HTTPServer, SimpleHTTPRequestHandler
from pathlib import Path

import pytest

from tests.helpers.programs import needs_helm
from tests.labtools.commands.charts import (
    AFFECTED,
    HEALTHY,
    LINES,
    calls,  # noqa: F401
    chart,
    define,
    folder,  # noqa: F401
    list_disabled,
    list_findings,
    only_if,
)
from tests.labtools.commands.input_folder import EMPTY_BLOCK, pod, run, run_json, write

HEAD = "apiVersion: v1\nkind: Pod\nmetadata: {name: worker}\nspec:\n"
CONTAINERS = "containers:\n- {name: a, image: a, resources: {requests: {cpu: 1}}}\n"
SERVICE = "apiVersion: v1\nkind: Service\nmetadata:\n  name: {{ .Release.Name }}\n"


def write_chart(worker, helpers="", **files):
    """The lab does not try another number, so no rendering reaches the worker."""
    write({**chart("app", web=HEALTHY, worker=only_if(".Values.worker", worker)), "app/values.yaml": "worker: 0"})
    write({"app/templates/_helpers.tpl": helpers, **files})


def pack(files):
    data = io.BytesIO()
    with tarfile.open(fileobj=data, mode="w:gz") as archive:
        for name, content in files.items():
            content = content.encode() if isinstance(content, str) else content
            member = tarfile.TarInfo(name)
            member.size = len(content)
            archive.addfile(member, io.BytesIO(content))
    return data.getvalue()


@pytest.mark.matrix
@pytest.mark.parametrize("line", LINES)
@pytest.mark.parametrize(
    "worker",
    [
        HEALTHY,
        '{{ include "unknown" . }}\n',
        "{{ toYaml .Values.object }}\n",
        "apiVersion: apps/v1\nkind: {{ .Values.kind }}\n",
        "apiVersion: serving.knative.dev/v1\nkind: Service\n",
        "apiVersion: example.test/v1\nkind: Database\n",
        SERVICE + "---\n{{ tpl .Values.more . }}\n",
        SERVICE + "---\n" + HEALTHY,
        "apiVersion: v1\nkind: ConfigMap\ndata:\n  job: |\n    containers: []\n",
    ],
)
def test_a_template_that_may_contain_a_pod_is_listed(calls, worker, line):
    write_chart(worker)

    assert list_disabled(line) == [("app/templates/worker.yaml", "")]
    assert run(line)[0] == 0
    assert run(f"{line} --strict")[0] == 1
    assert run(f"{line} --strict --exclude worker.yaml")[0] == 0
    assert "app/templates/worker.yaml" in run("why . --render --details")[1]


@pytest.mark.matrix
@pytest.mark.parametrize(
    "worker",
    [
        SERVICE,
        SERVICE + '  labels: {{- include "unknown" . | nindent 4 }}\n',
        SERVICE + "{{ tpl .Values.more . }}\n",
        "apiVersion: rbac.authorization.k8s.io/v1\nkind: {{ .Values.kind }}\n",
        '{{/* a\nkind: Pod\n*/}}\n{{ $a := 1 }}\n{{ fail "no" }}\n',
    ],
)
def test_a_template_that_cannot_contain_a_pod_passes(calls, worker):
    write_chart(worker)

    assert [run(f"{line} --strict")[0] for line in LINES] == [0, 0]


def test_a_disabled_pod_beside_a_rendered_object_is_listed(calls):
    write(chart("app", web=HEALTHY + "---\n" + only_if(".Values.worker", HEALTHY)))

    write({"app/values.yaml": "worker: 0"})
    assert list_disabled("scan . --render") == [("app/templates/web.yaml", "")]
    write({"app/values.yaml": "worker: false"})
    assert list_disabled("scan . --render") == []


@pytest.mark.matrix
@pytest.mark.parametrize("line", ["scan .", *LINES])
@pytest.mark.parametrize(
    ("worker", "helpers", "place"),
    [
        (HEAD + EMPTY_BLOCK + '  {{- include "a" . | nindent 2 }}\n', define("a", CONTAINERS), ("worker.yaml", 6)),
        (HEAD + EMPTY_BLOCK + "  {{- toYaml .Values.spec | nindent 2 }}\n", "", ("worker.yaml", 6)),
        ('{{ include "a" . }}\n', define("a", AFFECTED), ("_helpers.tpl", 6)),
    ],
)  # fmt: skip
def test_the_lines_of_a_template_that_no_rendering_reaches_are_checked(calls, worker, helpers, place, line):
    write_chart(worker, helpers)

    assert list_findings(line) == [(f"app/templates/{place[0]}", place[1], "possible")]
    assert run(line)[0] == 1


def test_the_block_of_a_container_in_an_include_is_no_finding(calls):
    write_chart(pod() + '    {{- include "a" . | nindent 4 }}\n', define("a", "resources: {}\n"))

    assert [list_findings(line) for line in LINES] == [[], []]


def test_the_values_of_the_user_decide_what_is_disabled(calls):
    write_chart(HEALTHY, **{"on.yaml": "worker: true"})

    assert run("scan --helm app -f on.yaml --strict") == (0, "Not affected: 2 pod specs in 2 objects.\n")


@pytest.mark.matrix
@pytest.mark.parametrize("line", LINES)
def test_the_templates_of_nested_archives_are_accounted_for(calls, line):
    inner = pack({**chart("db", primary=AFFECTED), "db/values.yaml": "enabled: 0"})
    metadata = "{name: sub, dependencies: [{name: db, alias: store, condition: store.enabled}]}"
    write({**chart("app", web=HEALTHY), "app/charts/.keep": ""})
    Path("app/charts/sub.tgz").write_bytes(pack({"sub/Chart.yaml": metadata, "sub/charts/db.tgz": inner}))

    member = "sub/charts/db.tgz/db/templates/primary.yaml"
    assert list_disabled(line) == [("app/charts/sub.tgz", member)]
    assert list_findings(line) == [("app/charts/sub.tgz", None, "possible")]
    assert f"app/charts/sub.tgz ({member}:5)" in run(line)[1]
    assert run(f"{line} --strict --exclude primary.yaml")[0] == 0


def test_a_damaged_archive_is_listed(calls):
    write({**chart("app", web=HEALTHY), "app/charts/sub.tgz": "no archive"})

    assert "app/charts/sub.tgz: the lab cannot read it" in run("scan . --render --details")[1]


@pytest.mark.parametrize("reader", ['.Files.Get "conf/job.yaml"', '.Files.Get (printf "conf/%s" .name)'])
def test_a_file_that_a_chart_reads_belongs_to_it(calls, reader):
    job = only_if(".Values.job", AFFECTED)
    write({**chart("app", web=HEALTHY + f"# {{{{ tpl ({reader}) . }}}}\n"), "app/conf/job.yaml": job})

    assert list_findings("scan . --render") == [("app/conf/job.yaml", 6, "possible")]
    assert run_json("scan . --render")["problems"] == []
    assert run("why . --render")[0] == 0


@pytest.mark.matrix
@pytest.mark.parametrize("redirect", ["-f - <on.yaml", "-f /dev/stdin <on.yaml", "-f <(cat on.yaml)"])
def test_piped_values_reach_helm_for_every_version_and_chart(calls, tmp_path, redirect):
    template = only_if(".Values.worker", AFFECTED) + "# Capabilities\n"
    write({**chart("a", web=template), **chart("b", web=template), "on.yaml": "worker: true"})
    (tmp_path / "tmp").mkdir()
    command = f"TMPDIR={tmp_path}/tmp {sys.executable} -m lab scan --helm a --helm b {redirect}"
    result = subprocess.run([shutil.which("bash"), "-c", command], capture_output=True, text=True, check=False)

    assert (result.returncode, result.stderr) == (1, "")
    assert "2 of 2 pod specs" in " ".join(result.stdout.split())
    assert len(calls.read_text().splitlines()) == 6
    assert list((tmp_path / "tmp").iterdir()) == []


def test_standard_input_is_neither_empty_nor_used_twice(calls, monkeypatch):
    write(chart("app", web=HEALTHY))
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(b"")))

    assert run("scan --helm app -f -") == (2, "error: -f -: it is empty; did the previous command fail?\n")
    assert "cannot have both manifests and values" in run("scan - --helm app -f -")[1]


@needs_helm
def test_the_templates_of_a_chart_on_a_server_are_accounted_for(tmp_path, monkeypatch):
    for name in ("HELM_CACHE_HOME", "HELM_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path / name))
    templates = {"worker": only_if(".Values.worker", HEALTHY), "job": only_if("false", HEALTHY)}
    Path("app.tgz").write_bytes(pack(chart("app", web=HEALTHY, **templates)))
    with HTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=".")) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        address = f"http://127.0.0.1:{server.server_port}/app.tgz"
        disabled = list_disabled(f"scan --helm {address}")
        server.shutdown()

    assert disabled == [(address, "app/templates/job.yaml")]


def block(name):
    return (
        "apiVersion: v1\n"
        "kind: Pod\n"
        "metadata:\n"
        f"  name: {name}\n"
        "spec:\n"
        "  resources: {}\n"
        "  containers:\n"
        "  - {name: a, resources: {requests: {cpu: 1}}}\n"
    )


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(
    "template",
    [
        "# A licence.\n" + only_if(".Values.worker", block("a")),
        only_if(".Values.worker", block("a") + "{{- else }}\n" + HEALTHY),
        "{{- range .Values.queues }}\n---\n" + HEALTHY + "{{- end }}\n---\n" + only_if(".Values.worker", block("a")),
        only_if(".Values.worker", block("a")) + "---\n" + only_if(".Values.queues", HEALTHY),
    ],
    ids=["comment", "else", "range", "two conditions"],
)
def test_other_output_of_its_file_does_not_hide_a_disabled_pod(template):
    write({**chart("app", web=HEALTHY, worker=template), "app/values.yaml": "{worker: false, queues: [a, b]}"})

    assert list_disabled("scan --helm app -f app/values.yaml") == [("app/templates/worker.yaml", "")]
    assert run("scan --helm app")[0] == 1


def test_neither_an_ignored_file_nor_a_validation_is_a_template(calls):
    write_chart('{{ required "a is required" .Values.a }}\n')
    write({"app/.helmignore": "*.md\ntemplates/tests/\n", "app/templates/a.md": only_if(".Values.a", "Text\n")})

    assert list_disabled("scan . --render") == []


FROM_FILES = '{{- range .Values.files }}\n---\n{{ tpl ($.Files.Get (printf "pods/%s.yaml" .)) $ }}\n{{- end }}\n'
VALUES = "{files: [a], r: {limits: {cpu: 1}}}"


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(
    ("template", "place"),
    [
        (HEALTHY + "{{- if .Values.more }}\n  resources: {}\n{{- end }}\n", ("app/templates/web.yaml", 10)),
        (
            HEALTHY + "{{- if .Values.r }}{{ else if .Values.files }}\n  resources: {}\n{{- end }}\n",
            ("app/templates/web.yaml", 10),
        ),
        (HEALTHY + "  resources: {{ if .Values.more }}{}{{ end }}\n", ("app/templates/web.yaml", 9)),
        (FROM_FILES, ("app/pods/b.yaml", 5)),
    ],
)
def test_a_block_that_the_default_values_skip_is_possible_until_values_are_given(template, place):
    write({**chart("app", web=template), "app/values.yaml": VALUES, "own.yaml": "a: 1"})
    write({"app/pods/a.yaml": HEALTHY, "app/pods/b.yaml": AFFECTED} if template == FROM_FILES else {})

    assert [entry for entry in list_findings("scan --helm app") if entry[2] != "no"] == [(*place, "possible")]
    assert run("scan --helm app -f own.yaml --strict")[0] == 0


@needs_helm
@pytest.mark.parametrize("condition", ["true", ".Values.files"])
def test_a_block_that_the_default_values_render_is_no_further_finding(condition):
    write(chart("app", web=only_if(condition, AFFECTED)) | {"app/values.yaml": VALUES})

    assert [answer for *_, answer in list_findings("scan --helm app")] == ["yes"]
