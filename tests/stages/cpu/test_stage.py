"""The cpu stage on real captures and damaged copies of them."""

import itertools
import re

import pytest

from lab.claims.judge import judge
from lab.stages.common.other_work.contention import order_pods
from lab.stages.cpu import stage as cpu
from tests.helpers import captures
from tests.helpers.captures import (
    Mutant,
    Raw,
    Record,
    applicable,
    check_mutant,
    cut,
    edit_json,
    edit_records,
    nothing_shows_the_cell,
    observation_of,
    verdicts,
)
from tests.stages.cpu.captured_attempts import CTL, EMP, STAGE, load

CLAIMS = ("cpu-starved", "cpu-equal")
VERSIONS = ("v1.36.5", "v1.37.1")


def labels(raw: Raw, pod: str) -> list[str]:
    """Labels of all windows of a pod (``1-cpu-emp-3``)."""
    names = [name for name in raw if name.startswith("window-") and pod in name]
    return sorted(name.removeprefix("window-").removesuffix(".jsonl") for name in names)


@pytest.mark.parametrize("version", captures.versions(STAGE))
def test_windows_on_a_busy_machine_are_invalid(version):
    windows = observation_of(STAGE, version, captures.load(version, STAGE)).windows

    assert any("other work" in "; ".join(window.problems) for window in windows)


# --- mutants ----------------------------------------------------------------------------------------------------------


def in_window(pod: str, kind: str, edit):
    """Change the records of one kind in every window of a pod."""

    def change(raw: Raw) -> None:
        for label in labels(raw, pod):
            edit_records(
                raw, f"window-{label}.jsonl", lambda record: edit(record) if record["kind"] == kind else record
            )

    return change


def grow(pod: str, edit):
    """Change the samples of every window of a pod; ``edit(record, step)`` gets the sample's number from 0."""

    def change_window(raw: Raw, file: str) -> None:
        steps = itertools.count()

        def edit_sample(record: Record) -> Record | None:
            return edit(record, next(steps)) if record["kind"] == "sample" else record

        edit_records(raw, file, edit_sample)

    def change(raw: Raw) -> None:
        for label in labels(raw, pod):
            change_window(raw, f"window-{label}.jsonl")

    return change


def add_usage(*names: str, usec: int):
    def edit(record: Record, step: int) -> Record:
        for name in names:
            record["usage_usec"][name] += step * usec
        return record

    return edit


def add_jiffies(field: int, count: int):
    """The cpu line's fields are user, nice, system, idle, iowait, irq, softirq, steal: 0 to 7."""

    def edit(record: Record, step: int) -> Record:
        fields = record["stat"].split()
        fields[1 + field] = str(int(fields[1 + field]) + step * count)
        return {**record, "stat": " ".join(fields)}

    return edit


def dead_target(record: Record, step: int) -> Record:
    """The target's process is gone: nothing runs and nothing is used."""
    record["running"]["target"] = 0
    for name in ("target-container", "target-pod"):
        record["usage_usec"][name] = 5_000_000
    return record


def not_running(name: str, count: int):
    def edit(record: Record, step: int) -> Record:
        record["running"][name] = count
        return record

    return edit


def only_samples(*numbers: int):
    return lambda record, step: record if step in numbers else None


def other_weight(record: Record) -> Record:
    return {**record, "weights": {**record["weights"], "target-pod": "7"}}


def counter_gone(record: Record, step: int) -> Record:
    record["usage_usec"]["target-container"] = None
    return record


def without_counter(record: Record, step: int) -> Record:
    del record["usage_usec"]["neighbour-pod"]
    return record


def snapshots(pod: str, edit):
    """Change every snapshot of the local machine in a pod's windows; ``edit(snapshot, number, count)``."""

    def edit_all(data: Record) -> None:
        items = data["snapshots"]
        data["snapshots"] = [edit(item, number, len(items)) for number, item in enumerate(items)]

    def change(raw: Raw) -> None:
        for label in labels(raw, pod):
            edit_json(raw, f"controller-{label}.json", edit_all)

    return change


def busy_machine(snapshot: Record, number: int, count: int) -> Record:
    """Something else on this machine uses two tenths of a core."""
    return {**snapshot, "node_s": snapshot["node_s"] - 0.2 * number}


def etcd_gone(snapshot: Record, number: int, count: int) -> Record:
    """etcd exits in the middle of the window."""
    plane = dict(snapshot["control_plane_s"])
    if number > count / 2:
        del plane["etcd"]
    return {**snapshot, "control_plane_s": plane}


def too_late(snapshot: Record, number: int, count: int) -> Record:
    """All snapshots but the last, which ties both clocks together, are from after the window."""
    return snapshot if number == count - 1 else {**snapshot, "wall": snapshot["wall"] + 1000}


def exchanged_windows(raw: Raw) -> None:
    """Swap the valid windows of the two pods in every pair."""
    valid = [window for window in cpu.parse(raw).windows if not window.problems]
    for repetition in {window.repetition for window in valid}:
        one, other = (
            f"{repetition}-{window.pod}-{window.number}" for window in valid if window.repetition == repetition
        )
        for form in ("window-{}.jsonl", "controller-{}.json"):
            first = form.format(one)
            second = form.format(other)
            raw.update({first: raw[second], second: raw[first]})


def every_window(edit):
    def change(raw: Raw) -> None:
        for pod in (CTL, EMP):
            edit(pod)(raw)

    return change


def drop(form: str, pod: str):
    def change(raw: Raw) -> None:
        for label in labels(raw, pod):
            del raw[form.format(label)]

    return change


def cut_windows(pod: str):
    def change(raw: Raw) -> None:
        for label in labels(raw, pod):
            cut(f"window-{label}.jsonl", 0.8)(raw)

    return change


UNKNOWN = dict.fromkeys(CLAIMS, "UNKNOWN")
BUSIEST = add_usage("target-container", "target-pod", "kubepods", usec=600_000)

MUTANTS = [
    Mutant(name="windows of the pods exchanged", change=exchanged_windows, verdicts=UNKNOWN),
    Mutant(name="emp gets as much as ctl", change=grow(EMP, BUSIEST), verdicts={"cpu-starved": "FALSIFIED"}),
    Mutant(name="emp starved", change=grow(CTL, BUSIEST), verdicts={"cpu-equal": "FALSIFIED"}),
    Mutant(name="no window of emp", change=drop("window-{}.jsonl", EMP), verdicts=UNKNOWN),
    Mutant(name="no window of ctl", change=drop("window-{}.jsonl", CTL), verdicts=UNKNOWN),
    Mutant(name="windows cut", change=cut_windows(EMP), verdicts=UNKNOWN),
    Mutant(name="windows without their end", change=in_window(CTL, "end", lambda record: None), verdicts=UNKNOWN),
    Mutant(
        name="windows that failed",
        change=in_window(EMP, "end", lambda record: {**record, "ok": False, "reason": "no cgroup"}),
        verdicts=UNKNOWN,
    ),
    Mutant(name="target dead", change=grow(EMP, dead_target), verdicts=UNKNOWN),
    Mutant(name="target not runnable", change=grow(CTL, not_running("target", 0)), verdicts=UNKNOWN),
    Mutant(name="neighbour stopped", change=grow(EMP, not_running("neighbour", 0)), verdicts=UNKNOWN),
    Mutant(
        name="one of the neighbour's two processes gone",
        change=grow(CTL, not_running("neighbour", 1)),
        verdicts=UNKNOWN,
    ),
    Mutant(name="CPU idle", change=grow(EMP, add_jiffies(3, 20)), verdicts=UNKNOWN),
    Mutant(name="CPU waits for a disk", change=grow(EMP, add_jiffies(4, 20)), verdicts=UNKNOWN),
    Mutant(name="steal", change=grow(CTL, add_jiffies(7, 30)), verdicts=UNKNOWN),
    Mutant(name="another pod uses CPU", change=grow(EMP, add_usage("kubepods", usec=30_000)), verdicts=UNKNOWN),
    Mutant(name="weight changed in the window", change=in_window(EMP, "after", other_weight), verdicts=UNKNOWN),
    Mutant(name="one sample", change=grow(EMP, only_samples(0)), verdicts=UNKNOWN),
    Mutant(name="two samples", change=grow(EMP, only_samples(0, 1)), verdicts=UNKNOWN),
    Mutant(name="a long gap", change=grow(CTL, only_samples(0, 1, *range(4, 30))), verdicts=UNKNOWN),
    Mutant(name="target's counter not read", change=grow(EMP, counter_gone), verdicts=UNKNOWN),
    Mutant(name="neighbour without a counter", change=grow(CTL, without_counter), verdicts=UNKNOWN),
    Mutant(name="machine load not recorded", change=drop("controller-{}.json", EMP), verdicts=UNKNOWN),
    Mutant(name="machine load recorded too late", change=snapshots(CTL, too_late), verdicts=UNKNOWN),
    Mutant(name="other work on this machine", change=snapshots(EMP, busy_machine), verdicts=UNKNOWN),
    Mutant(name="etcd ended in the window", change=snapshots(CTL, etcd_gone), verdicts=UNKNOWN),
    Mutant(name="plan missing", change=lambda raw: raw.pop("plan.json"), verdicts=UNKNOWN),
    Mutant(
        name="a pair that was not run",
        change=lambda raw: edit_json(raw, "plan.json", lambda plan: plan["orders"].append([EMP, CTL])),
        verdicts=UNKNOWN,
    ),
    *nothing_shows_the_cell(CLAIMS),
]


def list_cases():
    cases = []
    for version in VERSIONS:
        claims = applicable(STAGE, version)
        for mutant in MUTANTS:
            if mutant.fits(claims):
                cases.append(pytest.param(version, mutant, id=f"{version}-{mutant.name}"))
    return cases


@pytest.mark.matrix
@pytest.mark.parametrize(("version", "mutant"), list_cases())
def test_mutant_is_noticed(version, mutant):
    check_mutant(STAGE, version, mutant, load(version))


@pytest.mark.parametrize("version", VERSIONS)
def test_a_decreasing_counter_makes_the_claims_unknown(version):
    raw = load(version)
    grow(EMP, add_usage("target-container", usec=-1_000_000))(raw)

    assert set(verdicts(STAGE, version, raw).values()) == {"UNKNOWN"}


# --- collect ----------------------------------------------------------------------------------------------------------


def list_random_orders() -> list[list[str]]:
    orders = []
    for seed in range(40):
        orders += [order_pods([CTL, EMP], pair, "random", seed) for pair in range(3)]
    return orders


def test_random_order_follows_the_seed_and_both_orders_occur():
    orders = list_random_orders()

    assert orders == list_random_orders()
    assert 40 <= orders.count([CTL, EMP]) <= 80
    assert order_pods([CTL, EMP], 0, "alternate", 9) == [CTL, EMP]
    assert order_pods([CTL, EMP], 1, "alternate", 9) == [EMP, CTL]


def test_an_unknown_ratio_has_its_cause_in_one_sentence_and_one_note():
    raw = load("v1.37.1")
    snapshots(EMP, busy_machine)(raw)
    cell = captures.cell_of("v1.37.1")

    judged = judge(cpu.STAGE, cell, raw, captures.claims())

    (judgement,) = judged.judgements
    pattern = r"ratio was not measured: repetition \d of pod cpu-emp has no valid window, as other work .* cores"
    assert re.fullmatch(pattern, judgement.reason)
    assert len(cpu.STAGE.notes(judged.observation, {})) == 1
    main_table, *_ = cpu.STAGE.tables(judged.observation, {})
    assert {entry.text for entry in main_table.entries if entry.column == "Received"} == {"unknown"}


@pytest.mark.parametrize(("limit", "verdict"), [({}, "UNKNOWN"), ({"max_other_cores": 0.5}, "HELD")])
def test_a_window_is_judged_by_the_limit_that_it_was_measured_with(limit, verdict):
    raw = load("v1.37.1")
    snapshots(EMP, busy_machine)(raw)
    for label in labels(raw, EMP):
        edit_json(raw, f"controller-{label}.json", lambda record: record.update(limit))

    assert verdicts(STAGE, "v1.37.1", raw) == {"cpu-equal": verdict}
