"""A user's file with the name of a report is kept. The lab's own reports are replaced without a copy."""

import re
import shutil
import subprocess
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK
from lab.report.summary.check import is_generated
from tests.conftest import NEWEST, ROOT
from tests.helpers.stored_files import copy_unpacked

RELEASED = ROOT / "tests/released"
MINE = b"# My benchmark, written by hand\n"


def read_kept(folder: Path) -> set[bytes]:
    return {file.read_bytes() for file in (folder / "results").glob("*.kept-*")}


@pytest.fixture
def folder(tmp_path) -> Path:
    """An experiment with results, and the summary of this release."""
    folder = copy_unpacked(RELEASED / "0.8.0", tmp_path / "experiment")
    assert main(["summary", str(folder)]) == EXIT_OK
    return folder


@pytest.mark.parametrize("command", ["summary", "judge"])
@pytest.mark.parametrize("content", [MINE, b"\x1f\x8b\0 no text"], ids=["text", "binary"])
def test_a_summary_of_the_user_is_kept_once_and_named(folder, capfd, command, content):
    (folder / "results/summary.md").write_bytes(content)

    assert main([command, str(folder)]) == EXIT_OK
    assert main([command, str(folder)]) == EXIT_OK

    (name,) = re.findall(
        r"summary\.md has content that the lab did not write, so it is kept as (\S+)", capfd.readouterr().err
    )
    assert (folder / "results" / name).read_bytes() == content
    assert read_kept(folder) == {content}
    assert main(["summary", "--check", str(folder)]) == EXIT_OK


def test_a_run_keeps_it_too(experiment, node):
    (experiment.folder / "results").mkdir()
    (experiment.folder / "results/summary.md").write_bytes(MINE)
    assert main(["run", "--versions", NEWEST, "--stage", "class"]) == EXIT_OK
    assert read_kept(experiment.folder) == {MINE}


def test_an_edit_is_kept_beside_an_earlier_file(folder):
    summary = folder / "results/summary.md"
    edited = b"My conclusion.\n\n" + summary.read_bytes()
    for content in (MINE, edited):
        summary.write_bytes(content)
        assert main(["summary", str(folder)]) == EXIT_OK
    assert read_kept(folder) == {MINE, edited}


def test_the_target_of_a_link_stays(folder):
    (folder / "README.md").write_bytes(MINE)
    (folder / "results/summary.md").unlink()
    (folder / "results/summary.md").symlink_to("../README.md")
    assert main(["summary", str(folder)]) == EXIT_OK
    assert (folder / "README.md").read_bytes() == MINE


def test_other_line_ends_are_no_edit(folder):
    summary = folder / "results/summary.md"
    summary.write_bytes(summary.read_bytes().replace(b"\n", b"\r\n"))
    assert main(["summary", str(folder)]) == EXIT_OK
    assert read_kept(folder) == set()


def test_a_merge_conflict_is_no_edit(folder):
    summary = folder / "results/summary.md"
    base, theirs = (RELEASED / f"summaries/{release}.md" for release in ("0.4.0", "0.23.0"))
    subprocess.run(["git", "merge-file", summary, base, theirs], check=False)
    assert "\n=======\n" in summary.read_text()
    assert main(["summary", str(folder)]) == EXIT_OK
    assert read_kept(folder) == set()


def test_the_summary_of_every_release_since_0_4_is_recognized():
    files = [*RELEASED.glob("summaries/*.md"), *RELEASED.glob("*/results/summary.md")]
    assert len(files) > 20
    # The summaries of 0.2 have no last line that names the lab, so they are kept like those of the user.
    assert {file.parts[-3] for file in files if not is_generated(file.read_text())} == {"0.2.0-c-after", "0.2.0-d"}


@pytest.mark.parametrize(("name", "report"), [("upgrade", "upgrade.md"), ("cure", "cpu.svg")])
def test_the_other_reports_are_treated_alike(tmp_path, name, report):
    folder = shutil.copytree(ROOT / "experiments" / name, tmp_path / name)
    file = folder / "results" / report
    # Without its marker, a chart is as --plots writes it.
    file.write_text(re.sub(r"<!-- node lab .*\n", "", file.read_text()))
    assert main(["summary", str(folder)]) == EXIT_OK
    assert read_kept(folder) == set()

    file.write_bytes(MINE)
    assert main(["summary", str(folder)]) == EXIT_OK
    assert read_kept(folder) == {MINE}
