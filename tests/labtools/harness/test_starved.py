"""What `lab try` says about a starved node."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.parsers.starvation import LOAD_FILE
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import Expectations
from labtools.tryout.memory import Thrashing
from labtools.tryout.output import advice, shutdown
from tests.helpers.load import format_load
from tests.workload_stages.watch.captured_pods import LIFE, WATCH, read_life, starve_watch


@pytest.mark.parametrize(
    ("name", "caveat"), [("polite", "how fast"), ("deaf", "whether it stops cleanly"), ("overrun", "whether it stops")]
)
def test_a_slow_shutdown_on_a_starved_node_is_not_blamed(name, caveat):
    ((clause, remedy),) = shutdown.list_problems(read_life(starve_watch(LIFE), name))

    assert f"cannot tell {caveat}" in clause
    assert remedy.startswith("The node ran at 25% of its speed")


def test_a_slow_runtime_does_not_excuse_an_ignored_sigterm():
    """On an idle machine, the deletion of five pods keeps the runtime waiting for the node's only CPU."""
    start_s = round(json.loads(LIFE["controller-1.json"])["snapshots"][0]["wall"])
    records = [
        {"kind": "node", "t": start_s + second, "cpus": 1, "stat": f"cpu {100 * second} 0 0 0 0 0 0 0"}
        | {"services_usec": 1_000_000 * second, "pods": {}}
        for second in range(600)
    ]
    raw = {**LIFE, LOAD_FILE: format_load(records)}

    assert "did not exit within 9 s of SIGTERM" in shutdown.describe_problems(read_life(raw, "deaf"))
    assert "cannot tell" in shutdown.describe_problems(read_life(raw, "overrun"))


def test_a_container_that_outlives_its_grace_period_shows_that_the_node_was_late():
    pod = read_life(LIFE, "deaf")
    stop = replace(pod.shutdown.containers["app"], end_s=None, exit_code=None)
    pod = replace(pod, shutdown=replace(pod.shutdown, has_ended=False, containers={"app": stop}))

    ((_, remedy),) = shutdown.list_problems(pod)
    assert "the node was late" in remedy
    assert "SIGTERM" not in remedy


def test_a_shortage_of_memory_is_named_although_the_node_was_starved():
    watch = Mock(
        pods=stage.parse(starve_watch(WATCH)).runs[0], find_growth=lambda name: {}, list_running=lambda name: {}
    )
    watch.find_thrashing.return_value = Thrashing(reread_mib=90, stall_s=1, seconds=10)
    answer = advice.PodAnswer.from_round(watch, "never-ready-7", Expectations())
    assert "which can cause that, and container app is short of memory" in advice.describe("Pod", {"v1": answer})
