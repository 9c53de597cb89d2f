"""The timeline of a real v1.37.1 node. The expected events and times were checked with `kubectl get events`.

Steps: 1 an emptyDir overflows; 2 to 4 a container exits and restarts, and its resize is deferred; 5 it is deleted;
6 the scheduler preempts a pod with a grace period of 20 s; 7 one with 10 s is deleted; 9 the kubelet preempts a pod.
"""

import re
from types import SimpleNamespace

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.model import Verdict
from lab.results.store import Store
from lab.workload_stages.steps import stage, waits
from lab.workload_stages.steps.snapshot import Journal
from tests.conftest import ROOT
from tests.helpers.captures import read_tables
from tests.helpers.raw import decide, read_raw
from tests.helpers.selection import scale_examples

RAW = read_raw("tests/data/captures/timeline")
TRUE = [
    "steps.scratch.evicted == ['scratch'] and steps.scratch.pods.scratch.shutdown_s == 3.4",
    "steps.scratch.pods.scratch.containers.app.exit_code == 137",
    "steps.loop.pods.loop.containers.app.exit_code == 0",
    "steps.urgent.preempted == ['batch'] and not steps.urgent.evicted and not steps.delete.preempted",
    "steps.urgent.pods.batch.shutdown_s == 21.5 and 'batch' not in steps.urgent.pods",
    "steps.urgent.duration_s == 29.1",
    "steps.delete.pods.urgent.shutdown_s == 11.8",
    "steps.critical.preempted == ['filler']",
    "steps.loop.node.allocatable.cpu == '1900m' and steps.loop.node.capacity.pods == 110",
    "steps.loop.node.allocatable.memory == '2014564Ki'",
    "steps.loop.node.capacity.memory - steps.loop.node.allocatable.memory == 2048 * 1048576",
]


def test_claims_read_the_timeline():
    assert [
        judgement.reason for judgement in decide(stage.STAGE, RAW, *TRUE) if judgement.verdict is not Verdict.HELD
    ] == []


@pytest.mark.parametrize(
    "expression", ["steps.loop.pods.batch.shutdown_s >= 0", "steps.loop.pods.batch.containers.app.exit_code >= 0"]
)
def test_a_pod_that_has_not_ended_has_no_shutdown_time_or_exit_code(expression):
    assert decide(stage.STAGE, RAW, expression)[0].verdict is Verdict.UNKNOWN


def test_the_report_has_the_events_and_the_kubelets_messages():
    results = stage.parse(RAW)
    assert read_tables(stage, results)["grow", "loop", "Resize"] == "PodResizePending Deferred"
    assert ("urgent", "batch", "preempted") in read_tables(stage, results)
    notes = "\n".join(map(str, stage.notes(results, {})))
    assert re.search(r'scratch.*eviction.*EmptyDir volume "v"', notes)
    assert re.search(r"grow: loop.*Deferred: Node didn't have", notes)


@settings(derandomize=True, max_examples=scale_examples(12), deadline=None)
@given(
    st.sets(st.sampled_from(["events.json", "lifecycle.log", "duration.txt", "node.json", "kernel.log"]), min_size=1)
)
def test_missing_output_never_falsifies_a_true_claim(suffixes):
    raw = {name: text for name, text in RAW.items() if not name.endswith(tuple(suffixes))}
    # Without the exits in the log, the end of an evicted pod is the eviction manager's later line.
    assert {judgement.verdict for judgement in decide(stage.STAGE, raw, *TRUE[1:])} <= {Verdict.HELD, Verdict.UNKNOWN}


def test_an_attempt_without_events_has_no_duration_and_no_preemptions():
    attempt = Store(ROOT / "tests/released/0.2.0-c/results").attempts()[0]
    step = stage.STAGE.view(stage.parse(attempt.raw()))["steps"]["above"]

    assert (step["duration_s"], step["preempted"]) == (None, None)
    assert 2 < step["pods"]["size-limit"]["shutdown_s"] < 10
    assert step["node"]["capacity"]["pods"] == "110"


def test_the_oom_victim_of_a_deleted_pod_keeps_its_name():
    raw = read_raw("tests/data/captures/experiments/one-process-too-many")
    assert stage.STAGE.view(stage.parse(raw))["steps"]["without the first pod"]["killed"] == ("by-default",)


def test_no_line_of_the_journal_falls_between_two_steps():
    lines = []

    def read_journal(cursor, unit):
        lines.append(f"line {len(lines)}\n")
        return "" if unit else "".join(lines[cursor:])

    ctx = SimpleNamespace(
        get_journal_cursor=lambda: len(lines), read_journal=read_journal, cluster=SimpleNamespace(kubelet_unit="k")
    )
    journal = Journal(0)
    parts = []
    for _ in range(3):
        lines.append(f"before an action {len(lines)}\n")
        parts.append(journal.read(ctx)[1])
    assert "".join(parts) == "".join(lines)


@pytest.mark.parametrize(("count", "is_met"), [("1", True), ("2", False)])
def test_a_step_can_wait_for_the_decision_to_evict(count, is_met):
    ctx = SimpleNamespace(
        read_journal=lambda cursor, unit: RAW["1-evictions.log"], cluster=SimpleNamespace(kubelet_unit="")
    )
    wait, args = waits._parse(f"evicting {count}")
    assert wait.probe(ctx, args, SimpleNamespace(cursor=None))[0] is is_met


def test_the_replaced_restart_policy_decides_nothing_after_an_eviction():
    (judgement,) = decide(stage.STAGE, RAW, "steps.scratch.pods.scratch.restarts == 0")
    assert (judgement.verdict, judgement.warning) == (Verdict.HELD, "")
