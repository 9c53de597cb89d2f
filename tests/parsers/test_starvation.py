"""When a node counts as starved."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.core.model import ParseError
from lab.parsers.starvation import LOAD_FILE, Bottleneck, Waits
from tests.helpers.load import format_load, sample_confined, sample_idle_node, sample_machine
from tests.helpers.selection import scale_examples


def read(records, **header):
    return Waits.from_raw({LOAD_FILE: format_load(records, **header)})


def sample_node(*, idle=0.0, steal=0.0, services=0.0, ran=0.1, waited=0.0, throttled=0):
    """Return 30 s of a node with one CPU and one pod. The arguments are what each second adds."""
    records = []
    for second in range(31):
        ticks = [round(100 * second * share) for share in (1 - idle - steal, 0, 0, idle, 0, 0, 0, steal)]
        pod = [round(1e6 * ran * second), round(1e6 * waited * second), throttled * second]
        record = {"kind": "node", "t": second, "cpus": 1, "stat": f"cpu {' '.join(map(str, ticks))}"}
        records.append(record | {"services_usec": round(1e6 * services * second), "pods": {"web": pod}})
    return records


def find_cause(records, uid="web", **header):
    starvation = read(records, **header).find(0, 30, uid)
    return starvation and starvation.cause


def test_a_busy_machine_starves_its_node_only_while_it_is_busy():
    waits = read(sample_machine(0, 200, lambda time_s: 100 <= time_s < 110))

    assert waits.find(100, 110).describe() == (
        "the node was starved: it ran at 25% of its speed for 10 s while other work on this machine used 1.8 cores"
    )
    assert waits.find(0, 100) is None
    assert waits.find(0, 110) is None
    assert waits.find(110, 200) is None


def test_a_wait_of_less_than_a_second_explains_nothing():
    waits = read(sample_machine(0, 10))
    assert waits.find(3, 4) is None
    assert waits.find(3, 5) is not None


@pytest.mark.parametrize(
    ("figures", "cause"),
    [
        ({}, None),
        ({"waited": 0.6}, Bottleneck.POD),
        ({"services": 0.8}, Bottleneck.SERVICES),
        ({"steal": 0.7}, Bottleneck.HYPERVISOR),
        ({"services": 0.3}, None),
        ({"steal": 0.2}, None),
    ],
)
def test_who_waited_for_whom(figures, cause):
    assert find_cause(sample_node(**figures)) is cause


@pytest.mark.parametrize("idle", [0.0, 0.9], ids=["beside busy pods", "alone"])
def test_a_pods_own_limit_is_no_starvation(idle):
    assert find_cause(sample_node(idle=idle, ran=0.1, waited=0.9, throttled=10)) is None


def test_a_pod_that_uses_the_whole_node_is_not_starved():
    assert find_cause(sample_node(ran=0.85, waited=0.15, services=0.2)) is None


def test_another_pods_wait_is_no_starvation():
    assert find_cause(sample_node(waited=0.6), uid="db") is None


def test_contention_that_the_experiment_asks_for_excuses_no_busy_machine():
    crowded = sample_node(waited=0.9, services=0.9)

    assert find_cause(crowded, asks_for_contention=True) is None
    assert find_cause(crowded + sample_machine(0, 30), asks_for_contention=True) is Bottleneck.MACHINE


@pytest.mark.parametrize(("other", "cause"), [(0, None), (0.5, None), (0.7, Bottleneck.MACHINE)])
def test_only_other_work_on_its_core_starves_a_confined_node(other, cause):
    records = sample_confined(30, ran=1 - other, other=other) + sample_node(waited=0.9, services=0.9)
    assert find_cause(sorted(records, key=lambda record: record["t"])) is cause


def test_a_node_that_has_left_its_core_can_be_crowded():
    records = sample_confined(5, ran=1, other=0) + sample_node(services=0.9)
    assert find_cause(sorted(records, key=lambda record: record["t"])) is Bottleneck.SERVICES


def test_a_period_counts_as_confined_only_if_both_of_its_samples_are():
    records = sample_confined(3, ran=1, other=0)
    records[-1] = {key: value for key, value in records[-1].items() if key != "core"}
    first, *_, last = read(records).machine
    assert (first.is_confined, last.is_confined) == (True, False)


def test_a_kernel_without_pressure_counters_is_read():
    records = [record | {"services_usec": None, "pods": {"web": [5, None, 0]}} for record in sample_node()]
    assert find_cause(records) is None


def test_an_attempt_without_samples_keeps_its_values():
    assert Waits.from_raw({}).find(0, 1e10, "web") is None


def test_a_sample_without_a_time_is_refused():
    first, *others = sample_machine(0, 3)
    with pytest.raises(ParseError):
        Waits.from_raw({LOAD_FILE: format_load([first | {"t": None}, *others])})


@settings(derandomize=True, max_examples=scale_examples(150), deadline=None)
@given(st.data())
def test_damaged_samples_are_read_or_refused(data):
    text = format_load(sample_machine(0, 3) + sample_node(waited=0.6)[:4])
    start = data.draw(st.integers(0, len(text)))
    damaged = (
        text[:start]
        + data.draw(st.sampled_from(["", "null", "\n", '"', "-"]))
        + text[start + data.draw(st.integers(0, 30)) :]
    )
    try:
        waits = Waits.from_raw({LOAD_FILE: damaged})
    except ParseError:
        return
    starvation = waits.find(0, 3, "web")
    assert starvation is None or starvation.explain().startswith(starvation.summarize())


def test_a_node_that_starves_itself_is_not_told_to_wait_for_other_work():
    records = [record | {"own_s": 2.0 * record["t"]} for record in sample_machine(0, 30)]
    assert "too few CPUs for the node" in read(records).find(0, 30).advise()


@pytest.mark.parametrize(
    ("times", "unsampled_s"),
    [(range(21), 75), (range(80, 101), 75), ([*range(31), *range(70, 101)], 30), ([], 100)],
    ids=["ended", "began late", "resumed", "never began"],
)
def test_a_period_without_samples_may_have_been_starved(times, unsampled_s):
    waits = read(sample_idle_node(times), expects_samples=True)

    for starvation in (waits.find(0, 100), waits.find_for_program(0, 100, "web"), waits.find_outside(0, 100)):
        assert starvation.explain() == (
            f"the node may have been starved: it has no load samples for {unsampled_s} of 100 s; measure again"
        )


def test_missing_samples_affect_only_their_own_period():
    waits = read(sample_idle_node([*range(31), *range(70, 101)]))
    assert (waits.find(0, 30), waits.find(70, 100)) == (None, None)
    assert waits.find(45, 50).cause is Bottleneck.UNSAMPLED


def test_the_start_and_the_end_of_sampling_are_no_gaps():
    quiet = sample_machine(0, 8, lambda time_s: False)
    waits = read(sample_idle_node([3.5, 4.5, 7]) + quiet, expects_samples=True)

    assert [waits.find(*period) for period in [(0, 3), (-8, 3), (0, 9), (7, 9)]] == [None] * 4
    assert not waits.was_machine_ever_busy()


def test_the_samples_of_this_machine_do_not_stand_in_for_those_of_the_node():
    quiet = sample_machine(0, 100, lambda time_s: False)
    waits = read(quiet, expects_samples=True)

    assert waits.find(0, 100).cause is Bottleneck.UNSAMPLED
    assert waits.find_outside(0, 100) is None
    assert read(quiet, expects_samples=True, asks_for_contention=True).find(0, 100) is None


def test_starvation_that_was_seen_comes_before_a_gap():
    assert read(sample_node(services=1.0)).find(0, 50).cause is Bottleneck.SERVICES


@pytest.mark.parametrize("lead_s", [-300, -15, 0, 15, 300])
def test_the_samples_of_this_machine_are_read_on_the_clock_of_the_node(lead_s):
    records = []
    for sample in sample_machine(1000, 1200, lambda time_s: 1100 <= time_s < 1110):
        records += [sample | {"t": sample["t"] + lead_s}, *sample_idle_node([sample["t"]])]
    waits = read(records)

    assert waits.find(1100, 1110).cause is Bottleneck.MACHINE
    assert (waits.find(1000, 1100), waits.find(1110, 1200)) == (None, None)
