"""The eviction stage and the equivalent steps on a real node."""

import re
import subprocess

import pytest

from tests.conftest import NEWEST
from tests.helpers.claim_blocks import CLAIM

CASES = """
cases.control = { priority_class = "system-node-critical", requests = { cpu = "250m" }, memory_mib = 200 }
cases.toy = { limits = { cpu = "500m", memory = "200Mi" }, memory_mib = 100 }
steps = [
  { name = "start", apply = ["control", "toy"], deadline_s = 400 },
  { name = "press", press = { available = "1000Mi" }, until = "evicted 1", deadline_s = 400 },
]
"""
PREDICTIONS = [
    ("spared", "eviction", "orders == [['toy']] and spared == [['control']] and rankings == [['control', 'toy']]"),
    ("opposite", "eviction", "orders[0][0] == 'control'"),
    ("with-steps", "steps", "steps.press.evicted == ['toy'] and steps.press.ranked[0] == 'control'"),
]


@pytest.mark.scenario
def test_a_critical_pod_is_ranked_first_and_spared(engine, tmp_path, artifacts, cache, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(CASES)
    claims = [CLAIM.format(name=name, stage=stage, prediction=text) for name, stage, text in PREDICTIONS]
    (tmp_path / "CLAIM.md").write_text("".join(claims))
    flags = ["--versions", NEWEST, "--provider=local", "--quick", "--stages=eviction,steps", f"--artifacts={artifacts}"]

    argv = [*engine.lab, "run", str(tmp_path), *flags]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=900 * engine.slowdown)

    output = result.stdout + result.stderr
    assert "2 held" in result.stdout, output
    assert "1 falsified" in result.stdout, output
    assert any("FALSIFIED" in line and "opposite" in line for line in result.stdout.splitlines()), output
    assert "hog.py exited" not in output


STOCK_RESERVE = """
kubelet.evictionHard = { "memory.available" = "5%" }
node.kernel_parameters = ["sysctl.vm.min_free_kbytes=67584"]
cases.report = { memory_mib = 60 }
cases.api = { requests = { memory = "128Mi" }, memory_mib = 40 }
stages.eviction = {}
"""


@pytest.mark.e2e
def test_the_threshold_that_a_refusal_advises_is_crossed(engine, tmp_path, artifacts, cache, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "manifests").mkdir()
    claim = CLAIM.format(name="order", stage="eviction", prediction="orders[0] == ['report', 'api']")
    (tmp_path / "CLAIM.md").write_text(claim)
    flags = ["--versions", NEWEST, "--provider=local", "--quick", f"--artifacts={artifacts}"]

    def run(threshold):
        (tmp_path / "manifests/cases.toml").write_text(STOCK_RESERVE.replace("5%", threshold))
        argv = [*engine.lab, "run", str(tmp_path), *flags]
        result = subprocess.run(argv, capture_output=True, text=True, timeout=900 * engine.slowdown)
        return " ".join((result.stdout + result.stderr).split())

    refusal = run("5%")
    advice = re.search(r'Set "memory.available" = "(\d+Mi)"', refusal)

    assert advice, refusal
    assert "hog.py exited" not in refusal
    assert "1 held" in run(advice[1])
