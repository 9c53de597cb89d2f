"""The sampler on a real node, through an OOM kill, a restart of the kubelet and memory pressure."""

import subprocess

import pytest

from tests.conftest import NEWEST

CASES = """
stages.steps.sample = true
kubelet.evictionHard = { "memory.available" = "1500Mi" }
cases.steady = { memory_mib = 40, requests = { memory = "64Mi" }, limits = { memory = "64Mi" } }
cases.hungry = { memory_mib = 100, requests = { memory = "32Mi" }, limits = { memory = "32Mi" } }
cases.victim = { memory_mib = 50 }
steps = [
  { name = "start", apply = ["steady", "victim"] },
  { name = "kill", apply = "hungry", until = "killed 1" },
  { name = "restart", restart = "kubelet" },
  { name = "press", press = { available = "900Mi" }, until = "evicted 1" },
]
"""
CLAIM = """
```yaml
id: sampled
stage: steps
title: Every step has the usage and the limit of the pod
when: "True"
predict: >-
  all(within(mib(steps[name].pods.steady.containers.main.samples.working_set[-1]), 40, 50)
  and max(steps[name].pods.steady.samples.memory_max) == '64Mi' for name in ['kill', 'restart', 'press'])
  and steps.kill.killed[0] == 'hungry' and steps.press.evicted[0] == 'victim'
  and mib(max(steps.press.pods.victim.samples.working_set)) > 50
  and min(steps.press.samples.available_mib) < max(steps.start.samples.available_mib) - 1000
falsify: max(steps.press.pods.steady.samples.memory_max) != '64Mi'
```
"""


@pytest.mark.exhaustive
def test_the_samples_have_no_gap(engine, tmp_path, artifacts, cache, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(CASES)
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    flags = ["--versions", NEWEST, "--provider=local", "--quick", f"--artifacts={artifacts}"]

    argv = [*engine.lab, "run", str(tmp_path), *flags]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=600 * engine.slowdown)

    assert "1 claim: 1 held" in result.stdout, result.stdout + result.stderr[-3000:]
