"""A node that had one core for the class stage gives a pod with several busy processes more in later stages."""

import os
import subprocess
import time

import pytest

from lab.claims import history
from lab.nodes.local import processes
from lab.parsers.starvation import Waits
from lab.results.reading import read_all
from lab.results.store import Store
from tests.conftest import NEWEST
from tests.helpers.engines import Engine
from tests.helpers.own_core import list_schedules, read_schedule

CASES = """
cases.other = { busy = 1, limits = { cpu = "100m" } }
cases.workers = { busy = 3, requests = { cpu = "1" } }
cases.idle = {}
stages.class.pods = ["idle"]
stages.cpu = { compare = ["workers"], neighbour = "other" }
stages.steps = {}

[[steps]]
name = "start"
apply = ["other", "workers"]

[[steps]]
name = "sample"
exec.pod = "workers"
exec.command = "for i in 1 2; do sleep 5; read s _ </proc/uptime; read _ us </sys/fs/cgroup/cpu.stat; echo $s $us; done"
"""
CLAIM = """
```yaml
id: several-cores
stage: cpu
title: Three workers get more than one core
when: "True"
predict: pods['workers'].cores > 1.1
falsify: pods['workers'].cores <= 1.1
```
"""


@pytest.mark.scenario
@pytest.mark.alone
def test_several_workers_get_more_than_one_core_in_both_stages(cache, artifacts, tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests/cases.toml").write_text(CASES)
    (tmp_path / "CLAIM.md").write_text(CLAIM)
    environment = {**os.environ, "LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts)}
    argv = [*Engine(slowdown=2).lab, "run", str(tmp_path), "--versions", NEWEST, "--quick", "--provider", "local"]

    schedules_by_time = {}
    with subprocess.Popen(["timeout", "1200", *argv], env=environment) as result:
        while result.poll() is None:
            pids = [pid for folder in cache.glob("nodes/*") for pid in processes._find_pids(folder)]
            now_s = time.time()
            schedules_by_time[now_s] = list_schedules(*pids)
            time.sleep(0.5)

    qos_class, cpu, steps = read_all(
        Store(tmp_path / "results").attempts(quick=True), history.read(tmp_path / "CLAIM.md")
    )
    # Other work on this machine can invalidate every window, which the stage then reports as UNKNOWN.
    assert (cpu.problem, steps.problem) == ("", "")
    assert result.returncode in (0, 3)
    usages = [window.usage for window in cpu.observation.windows if window.usage]
    assert usages[-1].running == {"target": 1.0, "neighbour": 1.0}
    start_s, start_us, end_s, end_us = map(float, steps.view["steps"]["sample"]["output"].split())
    cores = usages[-1].cores["target-container"], (end_us - start_us) / 1e6 / (end_s - start_s)
    print(cores)
    assert min(cores) > 1.1

    def list_seen(attempt):
        start_s, *_, end_s = Waits.from_raw(attempt.raw()).machine_times
        return set().union(*(seen for time_s, seen in schedules_by_time.items() if start_s < time_s < end_s))

    was_confined = any(len(cpus) == 1 and policy == os.SCHED_BATCH for cpus, policy in list_seen(qos_class))
    assert was_confined == (cpu.environment.must_agree["engine"] == "user-mode")
    assert list_seen(cpu) == list_seen(steps) == {read_schedule()}
