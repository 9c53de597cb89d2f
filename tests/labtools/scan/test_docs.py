import json
import os
import re
import shlex
import shutil
import subprocess
import sys
import threading
import tomllib
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest
import yaml

from labtools.cluster import client as live
from tests.labtools.commands.input_folder import EMPTY_BLOCK, pod, run, write

ROOT = Path(__file__).resolve().parents[3]
TEXT = "".join((ROOT / "docs" / page).read_text() for page in ("reference/scan-and-why.md", "how-to/ci.md"))


def blocks():
    return [yaml.safe_load(block) for block in re.findall(r"^```yaml\n(.*?)^```", TEXT, re.MULTILINE | re.DOTALL)]


def test_the_role_allows_what_is_listed_and_no_more():
    [role] = [block for block in blocks() if block.get("kind") == "ClusterRole"]
    listed = {resource for _, resource, _ in live.API_RESOURCES} | {"limitranges"}

    assert {name for rule in role["rules"] if rule["verbs"] == ["list"] for name in rule["resources"]} == listed
    assert {verb for rule in role["rules"] for verb in rule["verbs"]} == {"list", "get"}


def test_the_hooks_that_are_shown_exist():
    hooks = yaml.safe_load((ROOT / ".pre-commit-hooks.yaml").read_text())
    [config] = [block for block in blocks() if "repos" in block]

    assert [hook["id"] for hook in config["repos"][0]["hooks"]] == [hook["id"] for hook in hooks]
    assert all(re.compile(hook.get("files", "")) for hook in hooks)
    oldest = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["requires-python"].removeprefix(">=")
    assert {hook["language_version"] for hook in hooks} == {f"python{oldest}"}


def read_job(system):
    """Return the scan commands of a CI job, and the report that it uploads."""
    jobs = yaml.safe_load((ROOT / f"examples/ci/{system.lower()}.yml").read_text())
    if system == "GitLab":
        job = jobs["scan"]
        assert job["artifacts"]["when"] == "always"
        commands = job["script"]
        report = job["artifacts"]["reports"]["codequality"]
    else:
        steps = jobs["jobs"]["scan"]["steps"]
        commands = [step["run"] for step in steps if "run" in step]
        [report] = [step["with"]["sarif_file"] for step in steps if "with" in step]
    return [command for command in commands if command.startswith("lab ")], report


@pytest.mark.matrix
@pytest.mark.parametrize("system", ["GitLab", "GitHub"])
@pytest.mark.parametrize(("block", "code"), [("null", 0), ("{}", 1), ("[", 2)], ids=["clean", "affected", "unreadable"])
def test_a_ci_job_passes_only_without_findings_and_always_has_a_report(tmp_path, system, block, code):
    containers = "[{name: a, image: a, resources: {requests: {cpu: 1}}}]"
    pod = f"apiVersion: v1\nkind: Pod\nspec:\n  containers: {containers}\n  resources: {block}\n"
    (tmp_path / "pod.yaml").write_text(pod)
    commands, report = read_job(system)
    script = "\n".join([f'lab() {{ {shlex.quote(sys.executable)} -m lab "$@"; }}', *commands])
    environment = {**os.environ, "PYTHONPATH": str(ROOT)}
    result = subprocess.run(["sh", "-ec", script], cwd=tmp_path, env=environment, capture_output=True, check=False)
    findings = json.loads((tmp_path / report).read_text())

    assert result.returncode == code
    assert ("BestEffort" in str(findings)) == (code == 1)


@pytest.fixture
def chart_repository(tmp_path, monkeypatch):
    """Serve the affected chart `db`, and return the URL. Helm gets an empty configuration."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "lab"))
    for name in ("CONFIG", "CACHE", "DATA"):
        monkeypatch.setenv(f"HELM_{name}_HOME", str(tmp_path / name))
    affected = pod(spec=EMPTY_BLOCK) + "    resources: {requests: {cpu: 1}}\n"
    write({"db/Chart.yaml": "{apiVersion: v2, name: db, version: 1.0.0}", "db/templates/pod.yaml": affected})
    subprocess.run(["sh", "-ec", "helm package db -d served; helm repo index served"], check=True, timeout=60)
    handler = partial(SimpleHTTPRequestHandler, directory=tmp_path / "served")
    with ThreadingHTTPServer(("127.0.0.1", 0), handler) as server:
        threading.Thread(target=server.serve_forever).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


@pytest.mark.skipif(shutil.which("helm") is None, reason="helm is not on PATH")
@pytest.mark.exhaustive
def test_a_scan_downloads_locked_and_unlocked_dependencies(chart_repository):
    urls = {"locked": chart_repository, "unlocked": chart_repository, "gone": f"{chart_repository}/gone"}
    for name, url in urls.items():
        dependency = f"- name: db\n  version: '>= 1.0.0'\n  repository: {url}\n"
        write(
            {f"clone/{name}/Chart.yaml": f"apiVersion: v2\nname: {name}\nversion: 1.0.0\ndependencies:\n{dependency}"}
        )
    subprocess.run(["helm", "dependency", "update", "clone/locked"], check=True, timeout=60)
    shutil.rmtree("clone/locked/charts")
    assert run("scan clone --render")[1].count("Add --download") == 3
    assert run("scan --helm clone/locked --download")[0] == 1
    assert "Pod web" in run("why clone/locked --download")[1]

    code, output = run("scan clone --download")
    assert code == 1
    assert "2 of 2 pod specs" in " ".join(output.split())
    assert "fails the scan:\n  Helm chart clone/gone: " in output
