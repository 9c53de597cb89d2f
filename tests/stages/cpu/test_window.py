"""One CPU window: its measurements, the limits at their boundaries, and malformed output."""

import json
from dataclasses import replace
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.stages.common.other_work.contention import MachineLoad, compute_load
from lab.stages.cpu import window as cpu_window
from lab.stages.cpu.window import find_problems, parse_window
from tests.conftest import ROOT
from tests.helpers.selection import scale_examples
from tests.helpers.stored_files import read_stored_raw
from tests.stages.cpu.windows import MICRO, PARAMS, VALID, make_files, measured, usage

CORES = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0}


def load(**changed: Any) -> MachineLoad:
    """Return the load of an otherwise idle machine, with some values changed."""
    return replace(VALID.machine_load, **changed)


def read_real_window(release: str, version: str) -> tuple[str, str, dict[str, Any]]:
    """Return the output, the snapshots and the parameters of a valid window that a release measured."""
    raw = read_stored_raw(ROOT / "tests/released" / release, version, "cpu")
    plan = json.loads(raw["plan.json"])
    return raw["window-1-cpu-ctl-1.jsonl"], raw["controller-1-cpu-ctl-1.json"], plan["params"]


# --- measurements -----------------------------------------------------------------------------------------------------


def test_the_measurements_of_a_window():
    assert parse_window(*make_files(), PARAMS) == (VALID, ())
    assert (VALID.cores, VALID.running) == ({**CORES, "idle": 0.0}, {"target": 1.0, "neighbour": 1.0})
    assert (VALID.seconds, VALID.line, VALID.longest_gap_s) == (4.0, 7, 1.0)
    assert (VALID.busy, VALID.steal, VALID.outside_pods) == (1.0, 0.0, 0.0)
    assert VALID.target_class == "Burstable"
    assert VALID.weights == VALID.weights_after == {"target-pod": "20"}


def test_durations_have_a_resolution_of_a_millisecond():
    window = measured(records={6: {"mono": 11.1234}})
    assert (window.seconds, window.longest_gap_s) == (4.123, 1.123)


def test_fractions_and_cores_have_four_decimals():
    last = {"usage_usec": dict.fromkeys(CORES, MICRO), "stat": "cpu  500 0 0 100 0 0 0 100"}
    window = measured(samples=3, records={4: {**last, "mono": 10.0, "running": {"target": 0, "neighbour": 2}}})

    assert (window.busy, window.steal, window.running["target"]) == (0.8571, 0.1429, 0.6667)
    assert (window.cores["kubepods"], window.outside_pods) == (0.3333, pytest.approx(4 / 3, abs=1e-4))


def test_idle_iowait_and_steal_time_are_not_work():
    """Of 1000 jiffies 700 are user's and system's, 100 idle, 50 iowait, 30 irq and softirq, 120 stolen."""
    first = {"stat": "cpu  0 0 0 0 0 0 0 0 5 5"}
    last = {"stat": "cpu  500 100 100 100 50 10 20 120 900 900"}
    window = measured(records={2: first, 6: last})

    assert (window.busy, window.steal, window.outside_pods) == (0.85, 0.12, 0.0)


def test_a_window_without_pressure_information_is_valid():
    text, load = make_files(records={2: {"pressure": ""}, 6: {"pressure": ""}})
    _, problems = parse_window(text, load, PARAMS)
    assert problems == ()


@pytest.mark.parametrize("name", ["target-container", "kubepods"])
@pytest.mark.parametrize("record", [2, 6], ids=["first sample", "last sample"])
def test_a_counter_that_was_not_read_is_none_and_never_zero(name, record):
    counters = {**dict.fromkeys(CORES, 0), name: None}
    window, (reason,) = parse_window(*make_files(records={record: {"usage_usec": counters}}), PARAMS)

    assert window.cores[name] is None
    assert reason.endswith(f"not read: {name}")


def test_running_counts_the_samples_in_which_all_busy_processes_were_runnable():
    one_less = {"running": {"target": 1, "neighbour": 1}}
    more = {"running": {"target": 3, "neighbour": 4}}
    assert measured(records={2: one_less, 3: more, 4: one_less}).running == {"target": 1.0, "neighbour": 0.6}


def test_the_class_is_read_from_the_targets_path():
    path = "/sys/fs/cgroup/kubepods.slice/kubepods-besteffort.slice/kubepods-besteffort-podaa.slice"

    assert measured(records={1: {"paths": {"target-pod": path}}}).target_class == "BestEffort"


# --- limits -----------------------------------------------------------------------------------------------------------


def test_a_window_within_every_limit_is_valid():
    assert find_problems(usage(), PARAMS) == ()


@pytest.mark.parametrize(
    "changed",
    [
        {"busy": 0.95},
        {"running": {"target": 0.95, "neighbour": 0.95}},
        {"steal": 0.1},
        {"cores": {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5, "kubepods": 2.0199}},
        {"longest_gap_s": 2.0},
        {"seconds": 3.5},
        {"cores": {**dict.fromkeys(CORES, 0.0), "kubepods": 0.02}},
        {"outside_pods": 0.5},
        {"outside_pods": 0.0},
        {"machine_load": load(other_cores=0.1)},
        {"machine_load": load(other_cores=None)},
        {"machine_load": load(other_cores=None, vcpu_wait=0.1)},
    ],
)
def test_a_window_at_a_limit_is_valid(changed):
    """The limits were fixed in advance, so they are repeated here: changing one must fail a test."""
    assert find_problems(usage(**changed), PARAMS, cpu_window.MAX_OUTSIDE_PODS) == ()


@pytest.mark.parametrize(
    ("changed", "reason"),
    [
        ({"busy": 0.9499}, "busy only 95%"),
        ({"running": {"target": 0.9499, "neighbour": 1.0}}, "target was runnable"),
        ({"running": {"target": 1.0, "neighbour": 0.9499}}, "neighbour was runnable"),
        ({"steal": 0.101}, "10.1%"),
        ({"cores": {**CORES, "kubepods": 2.0201}}, "other pods used 0.020"),
        ({"outside_pods": 0.5001}, "0.50 cores outside"),
        ({"weights_after": {"target-pod": "21"}}, "weight changed"),
        ({"longest_gap_s": 2.001}, "gap of 2.001 s"),
        ({"seconds": 3.499}, "sampled 3.499 s"),
        ({"machine_load": None}, "not recorded"),
        ({"machine_load": load(other_cores=0.11)}, "0.11 cores"),
        ({"machine_load": load(other_cores=None, vcpu_wait=0.101)}, "waited 10.1%"),
        ({"machine_load": load(control_plane_cores={"etcd": None, "x": 0.1})}, "not read: etcd"),
    ],
)
def test_a_window_beyond_a_limit_is_invalid(changed, reason):
    (problem,) = find_problems(usage(**changed), PARAMS, cpu_window.MAX_OUTSIDE_PODS)
    assert reason in problem


@pytest.mark.parametrize(("seconds", "gap_s", "is_valid"), [(19.0, 4.0, True), (18.9, 4.0, False), (19.0, 4.1, False)])
def test_the_limits_on_sampling_scale_with_the_interval(seconds, gap_s, is_valid):
    problems = find_problems(usage(seconds=seconds, longest_gap_s=gap_s), {"window_s": 20, "interval_s": 2})
    assert (not problems) is is_valid


def test_a_window_of_another_pod_is_invalid():
    assert parse_window(*make_files(), PARAMS, "aa")[1] == ()
    window, (reason,) = parse_window(*make_files(), PARAMS, "bb")
    assert window is None
    assert "another pod, aa" in reason


@pytest.mark.parametrize("name", cpu_window.USED)
def test_a_window_without_a_required_counter_is_invalid(name):
    for cores in ({**CORES, name: None}, {key: value for key, value in CORES.items() if key != name}):
        assert find_problems(usage(cores=cores), PARAMS) == (f"usage was not read: {name}",)


def test_all_reasons_are_given():
    reasons = find_problems(usage(busy=0.5, steal=0.2, machine_load=None), PARAMS)

    assert len(reasons) == 3


@pytest.mark.parametrize("share", [0.0, 0.001, 0.5, 1.0])
def test_validity_does_not_depend_on_the_share_of_the_target(share):
    cores = {"target-container": share, "target-pod": share, "neighbour-pod": 2.0 - share, "kubepods": 2.0}

    assert find_problems(usage(cores=cores), PARAMS) == ()


@pytest.mark.parametrize("name", cpu_window.USED)
def test_negative_usage_is_invalid(name):
    # Other limits may be exceeded as well.
    cores = {**CORES, name: -0.1}

    assert any("decreased" in reason for reason in find_problems(usage(cores=cores), PARAMS))


# --- malformed output -------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("records", "reason"),
    [
        ({-1: {"ok": False, "reason": "the target or the neighbour has no cgroup"}}, "has no cgroup"),
        ({0: {"version": 1}}, "format version 1"),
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
def test_malformed_output_is_invalid(records, reason):
    window, reasons = parse_window(*make_files(records=records), PARAMS)

    assert window is None
    assert reason in reasons[0]


def test_two_samples_are_enough():
    assert parse_window(*make_files(2), {**PARAMS, "window_s": 1})[1] == ()


@pytest.mark.parametrize("samples", [0, 1])
def test_fewer_than_two_samples_are_invalid(samples):
    assert parse_window(*make_files(samples), PARAMS) == (None, ("fewer than two samples",))


@pytest.mark.parametrize("machine_load", [None, "", "{}", '{"snapshots": []}', '{"snapshots": [{}]}', "[1]"])
def test_malformed_snapshots_are_invalid(machine_load):
    text, _ = make_files()

    assert parse_window(text, machine_load, PARAMS)[1] != ()


@settings(max_examples=scale_examples(60))
@given(part=st.floats(0, 0.9999))
def test_a_truncated_window_is_invalid(part):
    text, machine_load = make_files()
    whole = text.rstrip("\n")

    assert parse_window(whole, machine_load, PARAMS)[1] == ()
    truncated = whole[: int(len(whole) * part)]
    _, problems = parse_window(truncated, machine_load, PARAMS)
    assert problems != ()


@settings(max_examples=scale_examples(60))
@given(text=st.text(max_size=200), machine_load=st.none() | st.text(max_size=50))
def test_arbitrary_text_is_invalid_and_never_raises(text, machine_load):
    assert parse_window(text, machine_load, PARAMS)[1] != ()


@pytest.mark.parametrize("records", [{2: {"usage_usec": [1]}}, {6: {"usage_usec": None}}, {2: {"stat": 1}}])
def test_values_of_the_wrong_type_are_invalid(records):
    assert parse_window(*make_files(records=records), PARAMS)[1] != ()


# --- the load of this machine -----------------------------------------------------------------------------------------


def snapshot(wall: float, **changed: Any) -> dict[str, Any]:
    return {"wall": wall, "control_plane_s": {}, "node_s": 0.0, "stat": "cpu  0 0 0 0 0 0 0 0 0 0", **changed}


@pytest.mark.parametrize(
    ("start", "end", "seconds"),
    [(1, 3, 2), (0.9, 3, 3), (1, 3.1, 6), (1.5, 1.5, 2), (0, 7, 7), (-0.1, 3, None), (1, 7.1, None), (3, 3, None)],
)
def test_the_closest_enclosing_snapshots_are_used(start, end, seconds):
    result = compute_load([snapshot(wall) for wall in (0, 1, 3, 7)], start, end)
    assert (result and result.seconds) == seconds


@pytest.mark.parametrize(
    ("first", "last", "expected"), [(90, 120, (102, 106)), (103, 120, (105, 109)), (90, 104, (99, 103))]
)
def test_the_smallest_possible_clock_offset_is_assumed(first, last, expected):
    """By the node's clock, the script ran from 100 to 107 and sampled from 102 to 106."""
    text, _ = make_files(records={-2: {"t": 106.5}})
    snapshots = [snapshot(wall, control_plane_s={"etcd": wall**2}) for wall in range(first, last + 1)]
    window, _ = parse_window(text, json.dumps({"snapshots": snapshots}), PARAMS)

    assert window.machine_load == compute_load(snapshots, *expected)


def test_other_work_excludes_idle_and_stolen_time_the_node_and_its_control_plane():
    first = snapshot(10, node_s=5.0, control_plane_s={"etcd": 1.0}, stat="cpu  1 1 1 1 1 1 1 1 0 0")
    last = snapshot(13.014, node_s=8.0, control_plane_s={"etcd": 1.5}, stat="cpu  301 41 81 161 21 11 31 71 99 99")
    result = compute_load([first, last], 10, 13)

    assert (result.seconds, result.control_plane_cores) == (3.01, {"etcd": 0.1659})
    assert (result.other_cores, result.stolen_cores) == (pytest.approx(1.1 / 3.014, abs=2e-4), 0.2322)


def test_a_remote_node_has_no_other_work():
    result = compute_load([{"wall": wall, "control_plane_s": {}, "node_s": None} for wall in (0, 3.254)], 1, 2)
    assert (result.seconds, result.other_cores, result.stolen_cores) == (3.25, None, None)


@pytest.mark.parametrize("position", [0, 1], ids=["exited", "started"])
def test_a_control_plane_process_must_run_for_the_whole_window(position):
    snapshots = [snapshot(0), snapshot(4)]
    snapshots[position]["control_plane_s"] = {"etcd": 1.0}
    assert compute_load(snapshots, 0, 4).control_plane_cores == {"etcd": None}


def test_a_truncated_cpu_line_is_an_error():
    with pytest.raises(ValueError, match="shorter"):
        compute_load([snapshot(0), snapshot(4, stat="cpu  0 0 0 0 0 0 0")], 0, 4)


@pytest.mark.parametrize(("waits_s", "expected"), [([1, 2], 0.6667), ([], None)])
def test_legacy_snapshots_give_the_longest_wait_of_a_vcpu(waits_s, expected):
    first = snapshot(0, vcpus={name: {"wait_ns": 10**9} for name in waits_s})
    last = snapshot(3, vcpus={wait_s: {"wait_ns": (1 + wait_s) * 10**9} for wait_s in waits_s})
    result = compute_load([first, last], 0, 3)

    assert (result.vcpu_wait, result.other_cores) == (expected, None)


@pytest.mark.parametrize(
    ("release", "version", "damage", "reason"),
    [
        ("0.1.0-b", "v1.37.1", lambda entry: entry.update(node_s=0), "other work"),
        ("0.1.0-a", "v1.36.3", lambda entry: entry.update(vcpus={"0": {"wait_ns": entry["wall"] * 2e8}}), "waited 20"),
    ],
)
def test_a_real_window_is_invalid_on_a_busy_machine(release, version, damage, reason):
    text, recorded, params = read_real_window(release, version)
    snapshots = json.loads(recorded)["snapshots"]
    for entry in snapshots:
        damage(entry)

    assert parse_window(text, recorded, params)[1] == ()
    (problem,) = parse_window(text, json.dumps({"snapshots": snapshots}), params)[1]
    assert reason in problem


@pytest.mark.parametrize(("recorded", "is_valid"), [({}, False), ({"free_cores": 3}, False), ({"free_cores": 4}, True)])
def test_other_work_may_use_half_of_the_recorded_free_cores(recorded, is_valid):
    text, machine_load = make_files()
    snapshots = [
        {**entry, **recorded, "node_s": 0, "control_plane_s": {}} for entry in json.loads(machine_load)["snapshots"]
    ]
    problems = parse_window(text, json.dumps({"snapshots": snapshots}), PARAMS)[1]
    assert ["1.65 cores" in problem for problem in problems] == ([] if is_valid else [True])


@pytest.mark.parametrize(("node_s", "is_valid"), [(None, True), (1.0, False)], ids=["remote", "local"])
def test_only_a_local_node_needs_the_load_of_this_machine(node_s, is_valid):
    snapshots = [{"wall": 1000.0 + wall, "control_plane_s": {}, "node_s": node_s} for wall in range(9)]
    text, _ = make_files()
    _, problems = parse_window(text, json.dumps({"snapshots": snapshots}), PARAMS)
    assert (problems == ()) == is_valid


@pytest.mark.parametrize(
    ("outside", "limit", "is_valid"),
    [(0.3, cpu_window.MAX_OUTSIDE_PODS, True), (0.7, cpu_window.MAX_OUTSIDE_PODS, False), (0.7, None, True)],
    ids=["a quiet system", "a busy system", "stored without the limit"],
)
def test_work_outside_the_pods_of_a_remote_node(outside, limit, is_valid):
    used = {"target-container": 0.5, "target-pod": 0.5, "neighbour-pod": 1.5 - outside, "kubepods": 2 - outside}
    last = {"usage_usec": {name: round(cores * 4 * MICRO) for name, cores in used.items()}}
    text, load = make_files(records={6: last})
    measured, reasons = parse_window(text, json.dumps({**json.loads(load), "max_outside_pods": limit}), PARAMS)
    assert measured.outside_pods == outside
    assert (not reasons) is is_valid


@pytest.mark.parametrize(("limits", "is_valid"), [({}, False), ({"max_steal": 0.25}, True)])
def test_steal_time_is_judged_by_the_limit_of_its_window(limits, is_valid):
    text, load = make_files(records={6: {"stat": "cpu  600 0 40 0 0 0 0 160 0 0"}})
    measured, reasons = parse_window(text, json.dumps(json.loads(load) | limits), PARAMS)
    assert measured.steal == 0.2
    assert (not reasons) is is_valid


def test_the_steal_time_of_kvm_on_two_cpus_is_valid():
    measured, reasons = parse_window(*make_files(records={6: {"stat": "cpu  740 0 40 0 0 0 0 20 0 0"}}), PARAMS)
    assert (measured.steal, reasons) == (0.025, ())
