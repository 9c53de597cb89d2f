"""`lab diff` and `lab export` on several attempts of ``steps``, from a real node but with an edited command."""

import csv
import json
import shutil
from dataclasses import replace

import pytest

from lab.cli.main import main
from lab.cli.reader import open_results
from lab.core.model import EXIT_OK
from lab.report.changes.sides import build_attempt_side
from lab.report.diff.compare import compare
from lab.results.store import Store
from tests.conftest import ROOT
from tests.helpers.load import format_load, sample_machine
from tests.report.changes.diff_command import read_diff, run_diff

CAPTURE = ROOT / "tests/data/captures/substituted"
STEPS = [
    {"name": "start", "apply": ["server", "unhealthy"]},
    {"name": "stop", "exec": {"node": True, "command": "report"}},
]
CLAIM = """\
```yaml
id: works
stage: steps
title: The command works
when: "True"
predict: steps.stop.exit_code == 0
falsify: steps.stop.exit_code != 0
effect: %s
```
"""
EXIT_CODE = "{label: Its exit code, show: steps.stop.exit_code, good: steps.stop.exit_code == 0}"
OLD, NEW = "v1.36.5", "v1.37.1"


class Attempts:
    def __init__(self, folder, capfd):
        self.folder = shutil.copytree(CAPTURE, folder / "question", ignore=shutil.ignore_patterns("results"))
        self.capfd = capfd
        self.store = Store(self.folder / "results")
        self.minute = 0
        self.claim(EXIT_CODE)

    def claim(self, effect):
        (self.folder / "CLAIM.md").write_text(CLAIM % effect)

    def add(self, version, output="", *, exit_code=0, files=frozendict()):
        """Store a further attempt, and return the name of its folder. A file whose text is None is left out."""
        [original] = Store(CAPTURE / "results").attempts()
        raw = {name: text.replace(NEW, version) for name, text in original.raw().items() if not name.startswith("2-")}
        raw |= {f"2-{name[2:]}": text for name, text in raw.items() if name.startswith("1-")}
        answer = {"exit": 0, "text": "", "exit_code": exit_code, "cut": [], "stdout": output, "stderr": ""}
        raw |= {"plan.json": json.dumps({"steps": STEPS}), "2-answer.json": json.dumps(answer), **files}
        self.minute += 1
        reader, _ = open_results(self.folder, None)
        with self.store.begin(
            cell=replace(original.cell, version=version),
            stage="steps",
            stamp=original.stamp,
            environment=original.environment,
            run_id=f"run-{self.minute}",
            quick=False,
            claim_digests=[claim.digest for claim in reader.claims.claims],
            extra=original.extra,
            started=f"2026-01-01T00:{self.minute:02}:00+00:00",
            release=original.release,
        ) as writer:
            for name, text in raw.items():
                if text is not None:
                    writer.save(name, text)
            return writer.seal().path.name

    def add_outputs(self, old, new):
        for version, outputs in ((OLD, old), (NEW, new)):
            for output in outputs:
                self.add(version, output)

    def diff(self, *flags):
        return read_diff(self.capfd, OLD, NEW, "--experiment", self.folder, *flags)

    def read_row(self, quantity):
        rows = json.loads(run_diff(self.capfd, OLD, NEW, "--experiment", self.folder, "--json"))["values"]
        [row] = [row for row in rows if row["quantity"] == quantity]
        return row

    def export(self):
        target = self.folder / "values.csv"
        assert main(["export", str(target), "--experiment", str(self.folder)]) == EXIT_OK
        with target.open() as file:
            return list(csv.DictReader(file))


@pytest.fixture
def attempts(tmp_path, capfd):
    return Attempts(tmp_path, capfd)


def print_numbers(*numbers):
    return [f"dirty_kib={number}\ndone" for number in numbers]


def test_a_printed_number_whose_ranges_overlap_is_no_change(attempts):
    attempts.add_outputs(print_numbers(24, 60, 100), print_numbers(72, 8, 0))

    row = attempts.read_row("stop: values dirty_kib")

    assert (row["change"], sorted(row["a"]), sorted(row["b"])) == ("slight", [24, 60, 100], [0, 8, 72])
    assert attempts.read_row("stop: output")["b"] == ["done"] * 3
    assert "nothing changed" in attempts.diff()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ((5, 5), (50, 60), "values dirty_kib: 5 → 50 to 60 the node"),
        ((100, 100), (101, 101), "values dirty_kib: 101 in 0 of 2, and in 2 of 2; otherwise 100 the node"),
        ((100,), (0,), "values dirty_kib: 100 → 0 (seen once) the node"),
        ((100, 100), (101, 102), "nothing changed"),
    ],
    ids=["another range", "constant", "one attempt", "varies slightly on the second side"],
)
def test_a_printed_number_is_a_sample_only_if_it_varies(attempts, old, new, expected):
    attempts.add_outputs(print_numbers(*old), print_numbers(*new))

    assert expected in attempts.diff()


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("aaa", "bbb", "output: b in 0 of 3, and in 3 of 3; otherwise a the node"),
        ("aaa", "baa", "output: b in 0 of 3, and in 1 of 3; otherwise a (not in every attempt) the node"),
        ("ba", "aa", "output: b in 1 of 2, and in 0 of 2; otherwise a (not in every attempt) the node"),
        ("a", "bb", "output: b in 0 of 1, and in 2 of 2; otherwise a (seen once) the node"),
        ("aab", "abb", "nothing changed"),
    ],
    ids=["always", "once, in the oldest", "no longer", "one attempt on a side", "the same set"],
)
def test_other_values_are_listed_with_their_counts(attempts, old, new, expected):
    attempts.add_outputs(old, new)

    assert expected in attempts.diff()


def test_only_the_full_list_counts_each_of_many_values(attempts):
    attempts.add_outputs("aa", "bcde")

    assert "and in 1 of 4; otherwise one of 2 more values" in attempts.diff()
    assert "d in 0 of 2, and in 1 of 4; otherwise a" in attempts.diff("--verbose")


def test_a_time_is_compared_by_its_ranges(attempts):
    for version, times in ((OLD, (21.3, 8.5, 13.8)), (NEW, (8.1, 21.8, 18.5))):
        for time_s in times:
            attempts.add(version, files={"2-duration.txt": f"{time_s}\n"})

    row = attempts.read_row("stop: duration_s")

    assert (row["change"], row["timed"], row["a"]) == ("slight", False, [13.8, 21.3, 8.5])


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [((0, 0), (1, 0), "1 worse"), ((1, 0), (0, 0), "1 better"), ((1, 0), (1, 1), "In all: 1 of")],
)
def test_an_effect_is_worse_if_only_the_second_side_has_a_bad_one(attempts, old, new, expected):
    for version, exit_codes in ((OLD, old), (NEW, new)):
        for exit_code in exit_codes:
            attempts.add(version, exit_code=exit_code)

    assert expected in attempts.diff()


@pytest.mark.parametrize(("new", "is_listed"), [((72, 0), False), ((500, 600), True)])
def test_an_effect_within_the_range_of_the_attempts_is_left_to_verbose(attempts, new, is_listed):
    attempts.claim("{label: Unwritten data, show: \"steps.stop.values['dirty_kib']\"}")
    attempts.add_outputs(print_numbers(24, 100), print_numbers(*new))

    assert ("Unwritten data" in attempts.diff()) == is_listed
    assert "Unwritten data 24 to 100" in attempts.diff("--verbose")


def test_an_attempt_that_timed_out_does_not_hide_that_an_effect_is_worse(attempts):
    attempts.add(OLD)
    attempts.add(OLD, files={"2-answer.json": None, "2-problem.txt": "timed out\n"})
    attempts.add(NEW, exit_code=1)

    assert "1 worse" in attempts.diff()


def test_a_folder_with_further_attempts_is_no_copy(attempts, tmp_path):
    attempts.add(NEW, "failure", exit_code=1)
    earlier = shutil.copytree(attempts.store.root, tmp_path / "earlier")
    attempts.add(NEW, "success")

    text = read_diff(attempts.capfd, earlier, attempts.store.root, "--experiment", attempts.folder)

    assert "success in 0 of 1, and in 1 of 2" in text
    assert "same attempts" not in text


def test_single_attempts_of_lab_try_and_a_release_check_keep_their_whole_output(attempts):
    attempts.add_outputs(["dirty_kib=100"], ["dirty_kib=0"])
    reader, _ = open_results(attempts.folder, None)
    _, grid = reader.read_analyses(attempts.store)

    result = compare(*(build_attempt_side(entry.shown) for entry in grid.attempts), reader.experiment)

    changes = [(row.key[2], row.a, row.b) for row in result.rows if row.change == "changed"]
    assert changes == [("stop: output", ("dirty_kib=100",), ("dirty_kib=0",))]


def test_the_export_numbers_all_attempts_from_the_oldest_and_starts_with_the_shown_one(attempts):
    names = [attempts.add(NEW, "a"), attempts.add(NEW, "b", exit_code=1), attempts.add(NEW, "c")]
    starved = {"load.jsonl": format_load(sample_machine(0, 60)), "2-answer.json": None, "2-problem.txt": "timed out\n"}
    left_out = attempts.add(NEW, files=starved)

    rows = attempts.export()

    outputs = [(row["repetition"], row["attempt"], row["value"]) for row in rows if row["quantity"] == "stop: output"]
    assert outputs == [("2", names[1], "b"), ("1", names[0], "a"), ("3", names[2], "c"), ("4", left_out, "")]
    assert list(rows[0])[-2:] == ["attempt", "step"]
    assert {row["step"] for row in rows} == {"start", "stop"}
    assert "are those of" not in attempts.capfd.readouterr().err


@pytest.mark.parametrize(("are_busy", "change"), [((True, True), "shared_cores"), ((False, True), "changed")])
def test_shared_cores_must_explain_the_time_of_each_attempt(attempts, are_busy, change):
    idle, busy = (format_load(sample_machine(0, 60, is_busy)) for is_busy in (lambda _: False, lambda _: True))
    for time_s in (20, 22):
        attempts.add(OLD, f"build_s={time_s}", files={"load.jsonl": idle})
    for time_s, is_busy in zip((40, 42), are_busy, strict=True):
        attempts.add(NEW, f"build_s={time_s}", files={"load.jsonl": busy if is_busy else idle})

    assert attempts.read_row("stop: values build_s")["change"] == change


def test_a_lost_connection_is_no_change(attempts):
    attempts.add_outputs(["done"] * 2, ["done"] * 2)
    attempts.add(NEW, files={"valid-steps.txt": "1\n", "problem.txt": "the connection was lost\n"})

    assert attempts.read_row("stop: finished")["b"] == ["true"] * 2
    assert "nothing changed" in attempts.diff()


def test_another_class_in_all_attempts_is_one_entry(attempts):
    [original] = Store(CAPTURE / "results").attempts()
    pods = original.raw()["1-pods.json"].replace("BestEffort", "Burstable")
    for _ in range(2):
        attempts.add(OLD)
        attempts.add(NEW, files={"1-pods.json": pods, "2-pods.json": pods})

    output = attempts.diff()

    assert "Burstable in 0 of 2, and in 2 of 2" in output
    assert "BestEffort becomes Burstable" not in output


def test_nothing_worse_does_not_stand_under_a_possible_failure(attempts):
    [original] = Store(CAPTURE / "results").attempts()
    listing = json.loads(original.raw()["1-pods.json"])
    for pod in listing["items"]:
        for condition in pod["status"]["conditions"]:
            if condition["type"] == "Ready":
                condition["status"] = "False"
    attempts.add(OLD)
    attempts.add(NEW, files={"2-pods.json": json.dumps(listing, indent=1)})

    output = attempts.diff()

    assert "ready: true → false" in output
    assert "nothing worse" not in output
