"""One CPU window: figures from raw texts, the declared limits at their boundaries, and texts that cannot be read."""

from __future__ import annotations

import json
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.stages.common import contention
from lab.stages.common.contention import MachineLoad
from lab.stages.cpu import window as cpu_window
from lab.stages.cpu.window import Usage, find_problems, parse_window

PARAMS = {"window_s": 4, "interval_s": 1, "warmup_s": 1}
POD = "/sys/fs/cgroup/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-podaa.slice"
CORES = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0}
MICRO = 1_000_000


def texts(samples: int = 5, **changed: Any) -> tuple[str, str]:
    """A window of one-second samples, half a core for the target and 1.5 for the neighbour, and the controller's."""
    weights = {"target-pod": "20"}
    lines: list[dict[str, Any]] = [
        {"kind": "start", "program": "cpu-window", "version": 2, "options": {"target": "aa"}, "t": 100.0},
        {"kind": "before", "paths": {"target-pod": POD}, "weights": weights, "pods": {"p": 1}, "t": 100.5},
    ]
    for step in range(samples):
        used = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0, "idle": 0.0}
        lines.append(
            {
                "kind": "sample",
                "t": 102.0 + step,
                "mono": 7.0 + step,
                "usage_usec": {name: round(cores * step * MICRO) for name, cores in used.items()},
                "running": {"target": 1, "neighbour": 2},
                "stat": f"cpu  {190 * step} 0 {10 * step} 0 0 0 0 0 0 0",
                "pressure": f"some avg10=1.00 avg60=1.00 avg300=1.00 total={step * MICRO // 2}",
                "own_s": 0.01 * step,
            }
        )
    lines += [
        {"kind": "after", "weights": weights, "pods": {"p": 1}, "t": 107.0},
        {"kind": "end", "ok": True, "t": 107.0},
    ]
    for index, record in changed.pop("records", {}).items():
        lines[index] |= record
    assert not changed
    snapshots = [
        {
            "wall": 1000.0 + wall,
            "control_plane_s": {"etcd": 0.1 * wall},
            "node_s": 1.5 * wall,
            "stat": f"cpu  {165 * wall} 0 0 0 0 0 0 0 0 0",
        }
        for wall in range(9)
    ]

    return "".join(json.dumps(line) + "\n" for line in lines), json.dumps({"snapshots": snapshots})


def load(**changed: Any) -> MachineLoad:
    """A machine that did nothing else, with some values changed."""
    good = {"control_plane_cores": {"etcd": 0.1}, "node_cores": 1.5, "other_cores": 0.05, "stolen_cores": 0.0}
    return MachineLoad(**{"seconds": 4.0, **good, **changed})


def usage(**changed: Any) -> Usage:
    """What was measured in a window that counts, with some values changed."""
    good = {
        "cores": CORES,
        "seconds": 4.0,
        "samples": 5,
        "line": 7,
        "longest_gap_s": 1.0,
        "target_class": "Burstable",
        "weights": {"target-pod": "20"},
        "weights_after": {"target-pod": "20"},
        "pods": {"p": 1},
        "busy": 1.0,
        "steal": 0.0,
        "outside_pods": 0.0,
        "running": {"target": 1.0, "neighbour": 1.0},
        "pressure_some": 0.5,
        "sampler_cores": 0.01,
        "controller": load(),
    }
    return Usage(**{**good, **changed})


def measured(**changed: Any) -> Usage:
    """A window read from texts with some records changed."""
    found, _ = parse_window(*texts(**changed), PARAMS)
    assert found is not None
    return found


# --- figures ----------------------------------------------------------------------------------------------------------


def test_figures_of_a_window():
    """The controller's clock is 900 or 901 ahead: its snapshots at 1000 and 1008 enclose the program's 100 to 107."""
    assert parse_window(*texts(), PARAMS) == (usage(cores={**CORES, "idle": 0.0}), ())


def test_idle_and_waiting_for_a_disk_are_not_busy_and_steal_is_counted_apart():
    """Of 1000 jiffies 700 are user's and system's, 100 idle, 50 iowait, 30 irq and softirq, 120 stolen."""
    first = {"stat": "cpu  0 0 0 0 0 0 0 0 5 5"}
    last = {"stat": "cpu  500 100 100 100 50 10 20 120 900 900"}
    found = measured(records={2: first, 6: last})

    assert (found.busy, found.steal) == (0.85, 0.12)


def test_without_pressure_information_there_is_no_figure_and_the_window_counts():
    found, reasons = parse_window(*texts(records={2: {"pressure": ""}, 6: {"pressure": ""}}), PARAMS)

    assert found is not None
    assert (found.pressure_some, reasons) == (None, ())


def test_a_counter_that_was_not_read_is_none_and_never_zero():
    counters = {**dict.fromkeys(CORES, 0), "target-container": None}
    found, reasons = parse_window(*texts(records={2: {"usage_usec": counters}}), PARAMS)

    assert found is not None
    assert found.cores["target-container"] is None
    assert reasons == ("usage was not read: target-container",)


def test_running_counts_the_samples_in_which_all_busy_processes_were_runnable():
    one_less = {"running": {"target": 1, "neighbour": 1}}
    more = {"running": {"target": 3, "neighbour": 4}}
    assert measured(records={2: one_less, 3: more, 4: one_less}).running == {"target": 1.0, "neighbour": 0.6}


def test_the_class_is_read_from_the_targets_path():
    path = "/sys/fs/cgroup/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podaa.slice"

    assert measured(records={1: {"paths": {"target-pod": path}}}).target_class == "BestEffort"


# --- limits -----------------------------------------------------------------------------------------------------------


def test_a_window_within_every_limit_counts():
    assert find_problems(usage(), PARAMS) == ()


@pytest.mark.parametrize(
    "changed",
    [
        {"busy": cpu_window.MIN_BUSY},
        {"running": {"target": cpu_window.MIN_RUNNING, "neighbour": cpu_window.MIN_RUNNING}},
        {"steal": cpu_window.MAX_STEAL},
        {"cores": {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0199}},
        {"longest_gap_s": 2.0},
        {"seconds": 4.0},
        {"seconds": 3.999},
        {"controller": load(other_cores=contention.MAX_OTHER_WORK)},
        {"controller": load(other_cores=None)},
        {"controller": load(other_cores=None, vcpu_wait=contention.MAX_VCPU_WAIT)},
    ],
)
def test_a_window_at_a_limit_counts(changed):
    assert find_problems(usage(**changed), PARAMS) == ()


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        ({"busy": 0.9499}, "CPU was busy only 95% of the window"),
        ({"running": {"target": 0.9, "neighbour": 1.0}}, "the target was runnable in only 90% of the samples"),
        ({"running": {"target": 1.0, "neighbour": 0.9}}, "the neighbour was runnable in only 90% of the samples"),
        ({"steal": 0.101}, "CPU steal time was 10.1%"),
        (
            {"cores": {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0301}},
            "other pods used 0.030 cores",
        ),
        ({"weights_after": {"target-pod": "21"}}, "a cgroup weight changed in the window"),
        ({"longest_gap_s": 2.001}, "sampled 4.0 s with a gap of 2.001 s"),
        ({"seconds": 3.4}, "sampled 3.4 s with a gap of 1.0 s"),
        ({"controller": None}, "the load of this machine was not recorded for the whole window"),
        ({"controller": load(other_cores=0.11)}, "other work on this machine used 0.11 cores"),
        (
            {"controller": load(other_cores=None, vcpu_wait=0.101)},
            "a virtual CPU waited 10.1% of the window for a core of this machine",
        ),
        ({"controller": load(control_plane_cores={"etcd": None, "x": 0.1})}, "control plane not read: etcd"),
    ],
)
def test_a_window_beyond_a_limit_does_not_count_and_says_why(changed, reason):
    assert find_problems(usage(**changed), PARAMS) == (reason,)


@pytest.mark.parametrize("name", cpu_window.USED)
def test_a_window_without_one_of_the_needed_counters_does_not_count(name):
    for cores in ({**CORES, name: None}, {key: value for key, value in CORES.items() if key != name}):
        assert find_problems(usage(cores=cores), PARAMS) == (f"usage was not read: {name}",)


def test_all_reasons_are_given():
    reasons = find_problems(usage(busy=0.5, steal=0.2, controller=None), PARAMS)

    assert len(reasons) == 3


@pytest.mark.parametrize("share", [0.0, 0.001, 0.5, 1.0])
def test_no_limit_looks_at_the_targets_share(share):
    cores = {"target-container": share, "target-pod": share, "neighbour-pod": 2.0 - share, "kubepods": 2.0}

    assert find_problems(usage(cores=cores), PARAMS) == ()


@pytest.mark.parametrize("name", cpu_window.USED)
def test_negative_cores_do_not_count(name):
    # The other pods' part stays within its limit, whichever of the counters it is.
    cores = {**CORES, name: -0.1}

    assert any("decreased" in reason for reason in find_problems(usage(cores=cores), PARAMS))


# --- texts that cannot be read ----------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("records", "reason"),
    [
        ({-1: {"ok": False, "reason": "the target or the neighbour has no cgroup"}}, "has no cgroup"),
        ({0: {"version": 1}}, "format version 1, this lab reads 2"),
        ({0: {"program": "hog"}}, "not the output of cpu-window"),
        ({-1: {"kind": "sample"}}, "truncated output"),
        ({1: {"kind": "other"}}, "IndexError"),
        ({-2: {"kind": "other"}}, "IndexError"),
        ({6: {"mono": 7.0}, 3: {"mono": 7.0}, 4: {"mono": 7.0}, 5: {"mono": 7.0}}, "ZeroDivisionError"),
        ({2: {"stat": "intr 1 2"}}, "ValueError"),
        ({2: {"running": {"target": 1}}}, "KeyError"),
        ({2: {"mono": None}}, "TypeError"),
    ],
)
def test_a_text_of_another_form_does_not_count_and_says_why(records, reason):
    found, reasons = parse_window(*texts(records=records), PARAMS)

    assert found is None
    assert reason in reasons[0]


@pytest.mark.parametrize("samples", [0, 1])
def test_fewer_than_two_samples_do_not_count(samples):
    assert parse_window(*texts(samples), PARAMS) == (None, ("fewer than two samples",))


@pytest.mark.parametrize("controller", [None, "", "{}", '{"snapshots": []}', '{"snapshots": [{}]}', "[1]"])
def test_a_controller_text_of_another_form_does_not_count(controller):
    text, _ = texts()

    assert parse_window(text, controller, PARAMS)[1] != ()


@settings(max_examples=60)
@given(part=st.floats(0, 0.9999))
def test_a_window_cut_anywhere_does_not_count(part):
    text, controller = texts()
    whole = text.rstrip("\n")

    assert parse_window(whole, controller, PARAMS)[1] == ()
    assert parse_window(whole[: int(len(whole) * part)], controller, PARAMS)[1] != ()


@settings(max_examples=60)
@given(text=st.text(max_size=200), controller=st.none() | st.text(max_size=50))
def test_no_text_at_all_makes_a_window_that_counts_or_an_error(text, controller):
    assert parse_window(text, controller, PARAMS)[1] != ()


@pytest.mark.parametrize("records", [{2: {"usage_usec": [1]}}, {6: {"usage_usec": None}}, {2: {"stat": 1}}])
def test_values_of_another_type_do_not_count(records):
    assert parse_window(*texts(records=records), PARAMS)[1] != ()


@pytest.mark.parametrize(("recorded", "is_valid"), [({}, False), ({"free_cores": 3}, False), ({"free_cores": 4}, True)])
def test_other_work_may_use_half_of_the_recorded_free_cores(recorded, is_valid):
    text, controller = texts()
    snapshots = [
        {**entry, **recorded, "node_s": 0, "control_plane_s": {}} for entry in json.loads(controller)["snapshots"]
    ]
    problems = parse_window(text, json.dumps({"snapshots": snapshots}), PARAMS)[1]
    assert problems == (() if is_valid else ("other work on this machine used 1.65 cores",))


@pytest.mark.parametrize(("node_s", "is_valid"), [(None, True), (1.0, False)], ids=["remote", "local"])
def test_only_a_local_node_needs_the_load_of_this_machine(node_s, is_valid):
    snapshots = [{"wall": 1000.0 + wall, "control_plane_s": {}, "node_s": node_s} for wall in range(9)]
    assert (parse_window(texts()[0], json.dumps({"snapshots": snapshots}), PARAMS)[1] == ()) == is_valid


@pytest.mark.parametrize(
    ("outside", "limit", "is_valid"),
    [(0.3, cpu_window.MAX_OUTSIDE_PODS, True), (0.7, cpu_window.MAX_OUTSIDE_PODS, False), (0.7, None, True)],
    ids=["the article", "a busy system", "stored without the limit"],
)
def test_work_outside_the_pods_of_a_remote_node(outside, limit, is_valid):
    used = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5 - outside, "kubepods": 2 - outside}
    last = {"usage_usec": {name: round(cores * 4 * MICRO) for name, cores in used.items()}}
    text, load = texts(records={6: last})
    measured, reasons = parse_window(text, json.dumps({**json.loads(load), "max_outside_pods": limit}), PARAMS)
    assert measured.outside_pods == outside
    assert reasons == (() if is_valid else ("the node used 0.70 cores outside the pods",))


def test_the_steal_time_of_kvm_on_two_cpus_is_valid():
    measured, reasons = parse_window(*texts(records={6: {"stat": "cpu  740 0 40 0 0 0 0 20 0 0"}}), PARAMS)
    assert (measured.steal, reasons) == (0.025, ())
