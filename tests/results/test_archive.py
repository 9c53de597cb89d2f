"""Packed attempts are read as loose ones are, and scripts/pack.py makes them."""

import json
import runpy
import shutil
import subprocess
import tarfile
from dataclasses import replace

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.cli.main import main
from lab.core.model import EXIT_OK, EXIT_RESULTS, EXIT_USAGE, ResultsError
from lab.results import archive
from lab.results.store import Store
from tests.conftest import ROOT
from tests.helpers.git import Repository
from tests.helpers.stored_files import copy_unpacked

SOURCE = ROOT / "experiments/resize-after-upgrade"
ARCHIVE = f"results/_reference/{archive.NAME}"
RUN = "20270101T000000Z-0000"
NAMES = st.from_regex(r"[a-z0-9][a-z0-9.=@+é-]{0,60}", fullmatch=True)
FILES = st.dictionaries(st.lists(NAMES, min_size=1, max_size=5).map("/".join), st.binary(max_size=600), max_size=4)


@pytest.fixture
def packed(tmp_path):
    return shutil.copytree(SOURCE, tmp_path / "experiments/packed")


@pytest.fixture
def loose(tmp_path):
    return copy_unpacked(SOURCE, tmp_path / "experiments/loose")


@pytest.fixture
def judge(capfd):
    """Runs `lab summary --json`, and returns the verdicts and the warnings."""

    def run(*arguments):
        capfd.readouterr()
        assert main(["summary", "--json", *map(str, arguments)]) == EXIT_OK
        out, err = capfd.readouterr()
        return json.loads(out), " ".join(err.split())

    return run


@pytest.fixture
def pack(tmp_path):
    """The script, with a list of shipped runs of its own."""
    script = runpy.run_path(str(ROOT / "scripts/pack.py"))["main"]
    script.__globals__["SHIPPED_RUNS"] = shutil.copy(ROOT / "lab/results/shipped_runs.txt", tmp_path / "runs.txt")
    return lambda folder: script([str(folder)])


def read_tree(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}


@given(files=FILES, data=st.data())
def test_an_archive_gives_its_files_or_an_error_but_never_other_files(tmp_path_factory, files, data):
    path = tmp_path_factory.getbasetemp() / archive.NAME
    content = archive.pack(files)
    path.write_bytes(content)
    assert archive.read_files(path) == files
    assert archive.pack(dict(reversed(files.items()))) == content

    position = data.draw(st.integers(0, len(content) - 1))
    for damaged in (content[:position], content[:position] + bytes([content[position] ^ 1]) + content[position + 1 :]):
        path.write_bytes(damaged)
        with pytest.raises(ResultsError, match="Restore it from Git"):
            archive.read_files(path)


def test_packed_and_loose_attempts_give_the_same_reports_and_reading_writes_nothing(packed, loose, judge, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", "/dev/null/cache")
    before = read_tree(packed)

    verdicts, warnings = judge(packed)

    assert verdicts
    assert (verdicts, warnings) == judge(loose)
    assert read_tree(packed) == before


def test_the_folder_of_the_reference_is_valid_for_results_and_add(packed, loose, judge, tmp_path):
    expected, _ = judge(loose)
    reference = packed / "results/_reference"
    Repository(packed).squash(1_700_000_000)

    assert judge(packed, "--results", reference)[0] == expected
    added, _ = judge(packed, "--results", tmp_path / "other", "--add", reference)
    assert [verdict["outcome"] for verdict in added] == [verdict["outcome"] for verdict in expected]


def test_what_tar_unpacks_is_read_once_and_other_loose_attempts_are_read_too(packed):
    store = Store(packed / "results/_reference")
    shipped = store.attempts()
    subprocess.run(["tar", "-xf", archive.NAME], cwd=store.root, check=True, timeout=60)
    new = store.adopt(shipped[0], RUN)

    assert shipped[0].path.is_dir()
    assert sorted(attempt.place for attempt in store.attempts()) == sorted(a.place for a in [*shipped, new])


def test_a_folder_that_git_leaves_of_an_attempt_that_is_now_packed_is_not_reported(packed, judge):
    folder = Store(packed / "results").attempts()[0].path
    folder.mkdir(parents=True)
    (folder / ".DS_Store").touch()

    assert judge(packed) == judge(SOURCE, "--results", shutil.copytree(SOURCE / "results", packed / "clean"))


def test_a_damaged_archive_of_the_reference_is_named_once_and_hides_no_other_attempt(packed, judge):
    store = Store(packed / "results")
    store.adopt(replace(store.attempts()[0], is_reference=False), RUN)
    (packed / ARCHIVE).write_bytes((packed / ARCHIVE).read_bytes()[:-1])

    verdicts, warnings = judge(packed)

    assert {verdict["run"] for verdict in verdicts} == {RUN}
    assert warnings.count("ignoring an attempt of the reference") == 1
    assert "Restore it from Git" in warnings


def test_a_damaged_archive_of_other_results_is_an_error(packed):
    (packed / "results" / archive.NAME).write_text("version https://git-lfs.github.com/spec/v1\n")

    assert main(["summary", str(packed)]) == EXIT_RESULTS


def test_packing_the_same_files_again_gives_the_shipped_files(loose, pack):
    assert pack(loose) == EXIT_OK

    assert archive.read_files(loose / ARCHIVE) == archive.read_files(SOURCE / ARCHIVE)
    assert read_tree(loose).keys() == read_tree(SOURCE).keys()
    with tarfile.open(loose / ARCHIVE) as tar:
        assert {(member.mtime, member.uid, member.uname) for member in tar} == {(0, 0, "")}


def test_a_new_measurement_replaces_the_packed_one_and_its_run_is_listed(packed, pack, tmp_path):
    store = Store(packed / "results")
    shipped = store.attempts()
    new = store.adopt(shipped[0], RUN)

    assert pack(packed) == EXIT_OK

    assert [attempt.location for attempt in store.attempts()] == [
        f"_reference/{attempt.place}" for attempt in (new, *shipped[1:])
    ]
    assert (tmp_path / "runs.txt").read_text().endswith(f"\n{RUN}\n")
    assert not new.path.parents[1].exists()
    assert not [name for name in archive.read_files(packed / ARCHIVE) if name.endswith(".gitignore")]


def test_a_damaged_attempt_or_another_folder_is_not_packed(loose, pack, tmp_path):
    (Store(loose / "results").attempts()[0].path / "raw/plan.json").write_text("{}")
    before = read_tree(loose)

    assert pack(loose) == EXIT_RESULTS
    assert pack(tmp_path) == EXIT_USAGE
    assert read_tree(loose) == before


def test_an_attempt_that_does_not_count_replaces_no_reference(packed, pack):
    store = Store(packed / "results")
    store.adopt(replace(store.attempts()[0], exclusion_reasons=("CLAIM.md was not committed",)), RUN)
    before = read_tree(packed)

    assert pack(packed) == EXIT_USAGE
    assert read_tree(packed) == before


def test_other_files_among_the_results_are_neither_packed_nor_deleted(loose, pack):
    attempt = Store(loose / "results").attempts()[0]
    others = [loose / "results/plots/cpu.png", loose / "results/backup/a/b/c/stamp.json", attempt.path / "notes.md"]
    for path in others:
        path.parent.mkdir(parents=True, exist_ok=True)
        path.touch()

    assert pack(loose) == EXIT_OK

    assert archive.read_files(loose / ARCHIVE) == archive.read_files(SOURCE / ARCHIVE)
    assert all(path.exists() for path in others)


def test_a_damaged_attempt_of_the_reference_is_no_error_in_a_copy_of_its_archive(packed, tmp_path):
    files = archive.read_files(packed / ARCHIVE)
    (plan,) = (name for name in files if name.endswith("raw/plan.json"))
    (tmp_path / archive.NAME).write_bytes(archive.pack({**files, plan: b"{}"}))
    errors = []

    assert Store(tmp_path).attempts(on_damaged_reference=errors.append) == []
    assert ["changed since it was stored: raw/plan.json" in str(error) for error in errors] == [True]


def test_add_names_a_damaged_archive(packed, tmp_path, capfd):
    (packed / ARCHIVE).write_bytes(b"")
    arguments = [packed, "--results", tmp_path / "other", "--add", packed / "results/_reference"]

    assert main(["summary", *map(str, arguments)]) == EXIT_USAGE
    assert archive.NAME in capfd.readouterr().err
