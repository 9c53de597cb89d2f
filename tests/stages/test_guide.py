"""The example of contributing/stages.md is a complete stage."""

import json
import re
import sys
import textwrap

import pytest

from lab import stages
from lab.cli.main import main
from lab.core.model import EXIT_OK, Verdict
from tests.conftest import ROOT
from tests.helpers.git import Repository
from tests.helpers.raw import decide, read_raw
from tests.stages.requests import responses
from tests.stages.requests.recording import record
from tests.stages.requests.scenarios import WEB, Scenario
from tests.stages.requests.used_scripts import find_unstamped

GUIDE = (ROOT / "contributing/stages.md").read_text()
(CLAIM,) = re.findall(r"(?s)```yaml\n.*?```\n", GUIDE)
SOURCE, RESPONSE = map(textwrap.dedent, re.findall(r"(?s)```python\n(.*?) *```", GUIDE))


@pytest.fixture
def stage(tmp_path_factory, monkeypatch):
    """The example, saved and registered as the guide says."""
    folder = tmp_path_factory.mktemp("stage")
    (folder / "nofile.py").write_text(SOURCE)
    monkeypatch.setattr(stages, "__path__", [*stages.__path__, str(folder)])
    monkeypatch.setitem(stages.STAGES, "nofile", "lab.stages.nofile:STAGE")
    yield stages.by_name["nofile"]
    del stages.by_name.loaded["nofile"]
    del sys.modules["lab.stages.nofile"]


def test_it_starts_each_pod_and_saves_its_output(stage, tmp_path, tmp_path_factory, monkeypatch):
    monkeypatch.setattr(responses, "RESPONSES", list(responses.RESPONSES))
    exec(RESPONSE, {"responds_to": responses.responds_to})
    scenario = Scenario(stage=stage.name)

    transcript, _ = record(scenario, tmp_path)

    assert "save web.limits.txt" in transcript
    assert find_unstamped(scenario, stage, tmp_path_factory.mktemp("scripts")) == set()


@pytest.mark.parametrize(
    ("output", "verdict"),
    [
        ("Max open files   1024   4096   files\n", Verdict.HELD),
        ("Max open files   256   4096   files\n", Verdict.FALSIFIED),
        ("Max open files   10", Verdict.UNKNOWN),
        ("", Verdict.UNKNOWN),
    ],
)
def test_a_claim_reads_the_limit(stage, output, verdict):
    # The lab adds the same files about the node to every attempt.
    raw = read_raw("tests/data/captures/v1.37.1/class") | {"web.limits.txt": output}

    (judgement,) = decide(stage, raw, "pods.web.nofile >= 1024")

    assert judgement.verdict is verdict


def test_its_claim_holds_on_a_real_node(stage, cache, artifacts, tmp_path, monkeypatch, capfd):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/web.yaml").write_text(WEB)
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    Repository(tmp_path).squash(1_700_000_000)
    monkeypatch.setenv("LAB_CACHE", str(cache))
    monkeypatch.setenv("LAB_ARTIFACTS", str(artifacts))

    assert main(["run", str(tmp_path), "--versions", "v1.37.1", "--provider", "local", "--stages", "nofile"]) == EXIT_OK
    capfd.readouterr()
    assert main(["summary", str(tmp_path), "--json"]) == EXIT_OK
    assert [claim["outcome"] for claim in json.loads(capfd.readouterr().out)] == ["HELD"]
    assert "Limit on open files" in (tmp_path / "results/summary.md").read_text()
