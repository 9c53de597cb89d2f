"""A difference in time that shared cores can explain is no change. The load samples are those of the reference."""

import json
from dataclasses import replace
from functools import cache

import pytest

from lab.cli.reader import open_results
from lab.core.model import Cell, Gate
from lab.report.changes import shared_cores
from lab.report.changes.shared_cores import format_commands
from lab.report.changes.sides import load_published
from lab.report.diff import compare as diff
from lab.report.diff import text as diff_text
from lab.report.diff.side_names import load_sides
from lab.results.pool import pool
from lab.results.reading import Reading
from tests.conftest import ROOT
from tests.helpers.load import format_load, sample_confined, sample_machine
from tests.report.changes.diff_command import read_diff, run_diff

SHARED = "v1.37.1"
ALONE = "v1.38.0-rc.0"
EVICTION = ("eviction", "evict-gua-emp", "evicted after")
SHUTDOWN = ("steps", "soft-60", "both have ended: shutdown_s")
GRACE_PERIOD = "experiments/grace-period"


@cache
def load(folder):
    reader, store = open_results(ROOT / folder, None)
    sides = load_sides([SHARED, ALONE], store.root, lambda root: reader.read_analyses(store)[0])
    return reader.experiment, sides


def compare(folder, key, shared, alone, **attempts):
    """Compare the reference, with other values for one key. ``attempts`` replace those of the first side."""
    experiment, sides = load(folder)
    edited = []
    for side, points, others in zip(sides, (shared, alone), (attempts, {}), strict=True):
        [cell] = side.cells
        stage, _, _ = key
        attempt = others.get(stage, cell.attempts[stage].shown)
        measured_in = {**cell.measured_in, key: [attempt] * len(points)}
        cell = replace(cell, points={**cell.points, key: points}, measured_in=measured_in)
        edited.append(replace(side, cells=[cell]))
    return diff.compare(*edited, experiment)


def get_change(result, key):
    return next(row.change for row in result.rows if row.key == key)


def get_attempt(stage):
    _, (shared, _) = load(".")
    return shared.cells[0].attempts[stage].shown


@pytest.mark.exhaustive
def test_the_schedule_of_the_reference_is_no_change(capfd):
    arguments = (SHARED, ALONE, "--experiment", ROOT)
    brief = read_diff(capfd, *arguments)
    values = json.loads(run_diff(capfd, *arguments, "--json"))["values"]
    [row] = [row for row in values if (row["stage"], row["pod"], row["quantity"]) == EVICTION]

    assert "1 pod has other limits" in brief
    assert "21.9" not in brief
    assert brief.endswith("can explain.")
    assert "evicted after: 43 (38.3 to 48.1) s → 21.9 (21.4 to 23.6) s" in read_diff(capfd, *arguments, "--verbose")
    assert (row["change"], row["b"]) == ("shared_cores", [21.9, 23.6, 21.4])


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("shared", "alone", "change"),
    [([40, 44], [20, 22], "shared_cores"), ([40, 44], [4, 5], "changed"), ([20, 22], [40, 44], "changed")],
    ids=["as much as it lost", "more than it lost", "slower alone"],
)
def test_shared_cores_explain_only_the_time_that_was_lost(shared, alone, change):
    assert get_change(compare(".", EVICTION, shared, alone), EVICTION) == change


@pytest.mark.matrix
@pytest.mark.parametrize(("nodes", "change"), [(1, "changed"), (2, "shared_cores")])
def test_without_load_samples_the_schedule_decides(monkeypatch, nodes, change):
    attempt = get_attempt("eviction")
    attempt = replace(attempt, extra={**attempt.extra, "side_by_side": nodes})
    read_raw = Reading.raw
    monkeypatch.setattr(
        Reading, "raw", lambda reading: {name: text for name, text in read_raw(reading).items() if name != "load.jsonl"}
    )
    assert get_change(compare(".", EVICTION, [40, 44], [20, 22], eviction=attempt), EVICTION) == change


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("confined", "times", "change"),
    [
        ([SHARED], [14, 15], "shared_cores"),
        ([SHARED], [30, 31], "shared_cores"),
        ([SHARED], [4, 5], "changed"),
        ([SHARED, ALONE], [14, 15], "changed"),
        ([], [14, 15], "changed"),
    ],
)
def test_the_confinement_of_one_side_is_no_change(monkeypatch, confined, times, change):
    load(".")
    read_raw = Reading.raw

    def read_with_idle_machine(reading):
        samples = sample_machine(0, 60, lambda time_s: False)
        if reading.cell.version in confined:
            samples = sample_confined(60, ran=0.5, other=0)
        return {**read_raw(reading), "load.jsonl": format_load(samples)}

    monkeypatch.setattr(Reading, "raw", read_with_idle_machine)
    assert get_change(compare(".", EVICTION, times, [20, 22]), EVICTION) == change


@pytest.mark.matrix
@pytest.mark.parametrize(("has_timer_slack", "change"), [(True, "shared_cores"), (False, "changed")])
def test_the_timer_slack_of_one_side_is_no_change(monkeypatch, has_timer_slack, change):
    attempt = get_attempt("eviction")
    attempt = replace(attempt, extra={**attempt.extra, "timer_slack": has_timer_slack})
    samples = format_load(sample_confined(60, ran=0.5, other=0))
    read_raw = Reading.raw
    monkeypatch.setattr(Reading, "raw", lambda reading: {**read_raw(reading), "load.jsonl": samples})
    assert get_change(compare(".", EVICTION, [14, 15], [20, 22], eviction=attempt), EVICTION) == change


def test_another_grace_period_is_listed_on_shared_cores():
    result = compare(GRACE_PERIOD, SHUTDOWN, [30.5], [22.5])
    text = diff_text.write(result, is_brief=True).format_markdown()

    assert "30.5 s → 22.5 s" in text
    assert "Soft threshold, grace period of 60 s" in text


@pytest.mark.exhaustive
@pytest.mark.parametrize(
    ("folder", "label"), [(GRACE_PERIOD, "Hard threshold"), ("experiments/build-time", "Compile time")]
)
def test_an_effect_whose_times_did_not_change_is_left_to_verbose(capfd, folder, label):
    arguments = (SHARED, ALONE, "--experiment", ROOT / folder)
    assert label not in read_diff(capfd, *arguments)
    assert label in read_diff(capfd, *arguments, "--verbose")


def test_a_logged_time_is_a_sample(capfd):
    assert "compile_s" not in read_diff(capfd, SHARED, ALONE, "--experiment", ROOT / "experiments/build-time")


def test_the_command_selects_the_distribution_and_the_gates():
    attempt = get_attempt("eviction")
    environment = replace(attempt.environment, must_agree={"provider": "digitalocean"})
    plain = Cell(distro="k3s", version="v1.37.1+k3s1")
    gated = replace(plain, gates=(Gate.parse("MemoryQoS=true"),))
    attempts = [replace(attempt, cell=cell, environment=environment) for cell in (plain, gated)]

    assert format_commands(attempts, []) == [
        "lab run --versions v1.37.1+k3s1 "
        "--gate-leg v1.37.1+k3s1:MemoryQoS=true --stages eviction --parallel 1 --provider digitalocean --size SIZE"
    ]


@pytest.mark.parametrize(("seconds", "lost_s"), [(0, 0), (5, 4), (10, 8), (15, 10), (25, 12), (35, 15), (100, 19)])
def test_the_worst_period_has_a_share_of_the_sample_in_which_it_ends(seconds, lost_s):
    samples = [(40, 50, 6), (0, 10, 1), (10, 20, 8), (20, 30, 4)]
    losses = [shared_cores.Loss(*sample) for sample in samples]
    assert shared_cores._find_largest_loss_s(losses, seconds) == lost_s


@pytest.mark.parametrize("own", [[], [SHARED], [SHARED, ALONE]], ids=["none", "one", "both"])
def test_only_the_users_versions_are_to_be_measured_again(own):
    experiment, sides = load(".")
    edited = []
    for side in sides:
        [cell] = side.cells
        attempt = pool([replace(cell.attempts["eviction"].shown, is_reference=cell.cell.version not in own)])
        edited.append(replace(side, cells=[replace(cell, attempts={**cell.attempts, "eviction": attempt})]))

    text = diff_text.write(diff.compare(*edited, experiment)).format_markdown()

    command = f"```sh\nlab run --versions {','.join(own)} --stages eviction --parallel 1 --provider local\n```"
    assert "Not counted as a change" in text
    assert text.endswith(f"idle machine:\n\n{command}\n" if own else "can explain.\n")


@pytest.mark.parametrize(("cores", "is_marked"), [([0.30, 0.31, 0.32], False), ([0.30], True)])
def test_a_published_median_is_not_one_measurement(cores, is_marked):
    experiment, (side, _) = load(".")
    key = ("cpu", "cpu-ctl", "CPU received")
    [cell] = side.cells
    measured = replace(side, cells=[replace(cell, points={key: cores})])

    result = diff.compare(load_published(ROOT / "results/published.toml"), measured, experiment)

    text = diff_text.write(result).format_markdown()
    assert "CPU received: 0.577 cores" in text
    assert ("(seen once)" in text) == is_marked
