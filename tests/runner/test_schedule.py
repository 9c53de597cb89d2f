"""How many nodes run at a time, on which cores, and how long that is expected to take."""

import os
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.nodes.local.load import sum_cpu_times
from lab.runner import cores, schedule
from lab.runner.estimate import estimate_duration
from lab.runner.plan import RoundPlan
from lab.stages import by_name
from tests.helpers.captures import cell_of
from tests.runner.fakes import NEW, OLD, lab, notes, plan, replaying, run  # noqa: F401

THREE = (OLD, cell_of("v1.36.5"), NEW)


def hyperthreaded(count):
    return [frozenset({core, core + count}) for core in range(count)]


@pytest.mark.parametrize(
    ("count", "cells", "requested", "batches"),
    [
        (2, 2, None, [("class", 2, 0), ("cpu", 1, 0)]),
        (4, 2, None, [("class", 2, 0), ("cpu", 1, 0)]),
        (4, 2, 2, [("class cpu", 2, 2)]),
        (6, 2, None, [("class cpu", 2, 2)]),
        (6, 3, None, [("class", 3, 0), ("cpu", 2, 2)]),
        (16, 3, 1, [("class cpu", 1, 0)]),
    ],
)
def test_nodes_measure_cpu_together_only_on_cores_of_their_own(lab, monkeypatch, count, cells, requested, batches):
    monkeypatch.setattr(cores, "list_cores", lambda: hyperthreaded(count))
    monkeypatch.setattr(schedule, "count_parallel_nodes", lambda memory_mib, vcpus: 8)
    lab.provider.several = True
    planned = schedule.set_parallel(plan(by_name["class"], by_name["cpu"], cells=THREE[:cells]), lab, requested)

    assert batches == [
        (" ".join(stage.name for stage in batch.stages), batch.parallel, len(batch.cpu_sets))
        for batch in schedule.split_into_batches(planned, lab)
    ]


@pytest.mark.parametrize(("vcpus", "nodes"), [(1, 4), (2, 4), (4, 2), (16, 1)])
def test_large_nodes_do_not_starve_each_other(monkeypatch, vcpus, nodes):
    monkeypatch.setattr(os, "sched_getaffinity", lambda pid: {0, 1, 2, 3})
    monkeypatch.setattr("psutil.virtual_memory", lambda: Mock(available=1 << 40))
    assert schedule.count_parallel_nodes(4096, vcpus) == nodes


@pytest.fixture
def use_cpus(lab, monkeypatch):
    """Return a function that gives this machine a number of CPUs, and ample memory."""
    monkeypatch.setattr("psutil.virtual_memory", lambda: Mock(available=1 << 40))
    lab.provider.several = True
    return lambda count: monkeypatch.setattr(os, "sched_getaffinity", lambda pid: set(range(count)))


@pytest.mark.parametrize("stage", ["steps", "watch"])
@pytest.mark.parametrize(("cpus", "parallel"), [(1, 1), (2, 1), (3, 1), (4, 2), (16, 3)])
def test_steps_and_watch_get_one_node_for_every_two_cpus(lab, use_cpus, stage, cpus, parallel):
    use_cpus(cpus)
    planned = schedule.set_parallel(plan(by_name["class"], by_name[stage], cells=THREE), lab, None)

    [batch] = schedule.split_into_batches(planned, lab)
    assert (batch.stages, batch.parallel) == (planned.stages, parallel)


@pytest.mark.parametrize(
    ("stage", "requested", "used_mib"),
    [("class", None, None), ("steps", 2, None), ("watch", None, 500)],
    ids=["another stage", "--parallel", "lab try"],
)
def test_other_runs_share_two_cpus(lab, use_cpus, stage, requested, used_mib):
    use_cpus(2)
    assert schedule.set_parallel(plan(by_name[stage], cells=THREE), lab, requested, used_mib).parallel == 2


def test_the_estimate_follows_the_nodes_that_take_turns(lab, use_cpus):
    use_cpus(2)
    planned = plan(by_name["steps"], cells=(OLD, NEW))
    alone, together = (estimate_duration(schedule.set_parallel(planned, lab, flag), lab) for flag in (None, 2))
    assert alone == 2 * together


def test_sets_are_disjoint_keep_siblings_together_and_leave_spare_cores():
    assert cores.divide(hyperthreaded(8), 2, 5, keeps_spare=True) == ({2, 3, 10, 11}, {4, 5, 12, 13}, {6, 7, 14, 15})


@pytest.mark.parametrize(
    ("available", "requested", "parallel"), [(10, None, 4), (2, None, 2), (None, None, 3), (None, 4, 4), (10, 1, 1)]
)
def test_droplets_run_in_parallel_within_the_limit(lab, available, requested, parallel):
    provider = Mock(is_local=False, several=True, count_available=lambda: available)
    planned = plan(by_name["cpu"], cells=(*THREE, cell_of("v1.35.12")))
    assert schedule.set_parallel(planned, replace(lab, provider=provider), requested).parallel == parallel


@pytest.mark.skipif(len(os.sched_getaffinity(0)) < 2, reason="needs two CPUs")
def test_every_cell_runs_on_its_set_of_cpus(lab, notes):
    first, second, *_ = sorted(os.sched_getaffinity(0))
    stage = replaying("class", lambda: notes.add("cpus:" + ",".join(map(str, os.sched_getaffinity(0)))), quiet=True)
    sets = frozenset({first}), frozenset({second})

    assert run(plan(stage, cells=(OLD, NEW), parallel=2, cpu_sets=sets), lab) == 0
    assert sorted(note for note in notes.read() if ":" in note) == sorted([f"cpus:{first}", f"cpus:{second}"])


def test_the_load_of_other_cpus_is_not_counted():
    stat = "cpu  111 222\ncpu0 1 2\ncpu1 10 20\ncpu2 100 200\nintr 5\n"
    assert [sum_cpu_times(stat, cpus) for cpus in ({0, 2}, {7})] == ["cpu 101 202", "cpu 111 222"]


def test_estimates_use_only_the_records_of_this_machine(lab, monkeypatch):
    planned = plan(replaying("class"))
    default = estimate_duration(planned, lab)
    run(planned, lab)
    assert estimate_duration(planned, lab) < default

    monkeypatch.setattr("platform.node", lambda: "another-machine")
    assert estimate_duration(planned, lab) == default


@pytest.mark.parametrize(("counted", "rounds"), [(1, 2), (3, 1), (5, 1)])
def test_steps_that_are_not_reused_get_at_least_one_round(counted, rounds):
    planned = plan(by_name["steps"], rounds=RoundPlan(wanted=3, limit=3, counted={NEW: counted}))
    assert planned.count_rounds(NEW) == rounds
