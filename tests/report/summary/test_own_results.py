"""The summary of a user's results has neither the reference nor advice to its author, and says each thing once."""

import re
import shlex
import shutil
from pathlib import Path

import pytest

from lab.results.reference import hash_notes, is_shipped_notes
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.helpers.blank_pictures import skip_drawing
from tests.helpers.git import Repository
from tests.helpers.reference_clone import clone, lab, measure  # noqa: F401

VERSIONS = ("v1.34.12", "v1.37.1")
NOTES = (ROOT / "results/notes.md").read_text()
MAX_WORDS = 5000


def summarize(capfd):
    lab(capfd, "summary")
    return Path("results/summary.md").read_text()


def read_files(folder):
    return {path: path.read_bytes() for path in folder.rglob("*") if path.is_file()}


def list_columns(section):
    """Return each column of values in the tables of a section, as its header and its cells."""
    columns = []
    for table in re.findall(r"(?:^\|.*\n)+", section, flags=re.MULTILINE):
        header, _, *rows = ([cell.strip() for cell in line.split("|")[2:-1]] for line in table.splitlines())
        columns += [column for column in zip(header, *rows, strict=True) if column[0] not in ("Container", "Versions")]
    return columns


def test_the_summary_of_a_full_run_is_short_and_complete(tmp_path, monkeypatch, capfd):
    bundled_results.copy_experiment(tmp_path / "clone")
    Repository(tmp_path / "clone").squash(1_700_000_000)
    monkeypatch.chdir(tmp_path / "clone")
    Path("results/notes.md").write_text(NOTES)
    for attempt in bundled_results.list_attempts():
        if attempt.cell.label in VERSIONS:
            measure(attempt.cell.label, attempt.stage)

    with skip_drawing():
        terminal = lab(capfd, "summary")

    text = Path("results/summary.md").read_text()
    assert len(text.split()) < MAX_WORDS
    assert [
        part for part in ("## Method", "v1.36.5 (reference)", "(article: 935)", "0.634-0.654") if part not in text
    ] == []
    assert [part for part in ("Other results", "Excluded attempts", "What to do") if part in text] == []
    for tip in ("To be sure", "--parallel 1"):
        assert tip not in terminal + text
    for section in text.partition("## Diagnostics")[0].split("\n## ")[1:]:
        columns = list_columns(section)
        assert len(columns) == len(set(columns))
    assert text.count("0.061 cores") == 1
    assert "cores received, median" not in text


def test_the_exact_share_of_cpu_stays_if_the_first_table_merges_versions(clone, capfd):
    for version in ("v1.34.12", "v1.36.5"):
        measure(version, "cpu")

    text = summarize(capfd)

    assert "0.061 to 0.068 cores" in text
    assert "cores received, median" in text


def test_the_notes_of_this_release_are_known():
    assert is_shipped_notes(NOTES), f"add {hash_notes(NOTES)} to lab/results/shipped_notes.txt"


@pytest.mark.parametrize(
    ("notes", "is_shown"),
    [(NOTES, False), (NOTES.replace("\n", "\r\n"), False), (NOTES.replace("to 19.5", "to 19.6"), True)],
    ids=["shipped", "other line ends", "edited"],
)
def test_shipped_notes_go_with_the_reference_and_the_file_stays(clone, capfd, notes, is_shown):
    Path("results/notes.md").write_bytes(notes.encode())
    assert "## What to do" in summarize(capfd)

    measure("v1.37.1")

    assert ("## What to do" in summarize(capfd)) == is_shown
    assert Path("results/notes.md").read_bytes() == notes.encode()
    lab(capfd, "summary", "--check")


def test_the_command_that_the_summary_names_shows_the_reference_and_writes_nothing(clone, capfd):
    measure("v1.37.1")
    (command,) = re.findall(r"`lab (summary --results [^`]+)`", summarize(capfd))
    before = read_files(clone / "results")

    output = lab(capfd, *shlex.split(command), "--html", "reference.html")
    lab(capfd, "judge", "--results", "results/_reference")

    assert command == "summary --results results/_reference"
    assert "1.34 to 1.36" in output
    assert "Summary:" not in output
    assert "CPU next to a busy neighbour" in Path("reference.html").read_text()
    assert read_files(clone / "results") == before


def test_a_reference_outside_its_folder_is_named_too(clone, capfd):
    for cell in Path("results/_reference").glob("upstream-*"):
        shutil.move(cell, "results")
    measure("v1.37.1")

    text = summarize(capfd)

    assert "`lab judge` lists the reference" in text
    assert "--results" not in text


def test_the_reference_does_not_answer_for_outdated_results(clone, capfd):
    measure("v1.34.12")
    cases = Path("manifests/cases.toml")
    cases.write_text(cases.read_text().replace(', "plr-burstable"] }', "] }", 1))

    text = summarize(capfd)

    assert text.startswith("# clone\n\n**3 claims: 0 held, none falsified, 3 unknown")
    assert "of the CPU" not in text
