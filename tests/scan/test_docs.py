from __future__ import annotations

import json
import os
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest
import yaml

from lab.cluster import client as live

ROOT = Path(__file__).resolve().parents[2]
TEXT = "".join((ROOT / "docs" / page).read_text() for page in ("reference/scan.md", "how-to/scan-in-ci.md"))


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


def read_job(system):
    """Return the scan commands of a CI job, and the report that it uploads."""
    if system == "GitLab":
        [job] = [block["scan"] for block in blocks() if "scan" in block]
        assert job["artifacts"]["when"] == "always"
        commands = job["script"]
        report = job["artifacts"]["reports"]["codequality"]
    else:
        [steps] = [block["jobs"]["scan"]["steps"] for block in blocks() if "jobs" in block]
        commands = [step["run"] for step in steps if "run" in step]
        [report] = [step["with"]["sarif_file"] for step in steps if "with" in step]
    return [command for command in commands if command.startswith("lab ")], report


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
