"""Attempts are stored atomically and never overwritten, and changes to them are detected."""

import errno
import json
import os
import subprocess

import pytest

from lab.core.model import Cell, Environment, ResultsError, Stamp, register_secret
from lab.results.store import Store

CELL = Cell(distro="upstream", version="v1.37.1")
RAW = {"pods.json": "{}\n", "journal.log": "not UTF-8: \udcff\n"}


@pytest.fixture
def store(tmp_path):
    return Store(tmp_path)


def begin(store, *, quick=False, shown=(), scratch=None):
    writer = store.begin(
        cell=CELL,
        stage="class",
        stamp=Stamp(inputs={"stage": "class"}),
        run_id="run",
        quick=quick,
        extra={},
        environment=Environment(must_agree={"provider": "local"}, shown=dict(shown)),
        scratch=scratch,
    )
    for name, text in RAW.items():
        writer.save(name, text)
    return writer


def read_error(store):
    with pytest.raises(ResultsError) as caught:
        store.attempts()
    return str(caught.value)


def test_an_attempt_round_trips_and_passes_sha256sum(store):
    sealed = begin(store).seal()

    (loaded,) = store.attempts(stage="class")
    assert loaded == sealed
    assert (loaded.cell, loaded.number, loaded.is_counted, loaded.raw()) == (CELL, 1, True, RAW)
    subprocess.run(["sha256sum", "--check", "--strict", "--quiet", "SHA256SUMS"], cwd=loaded.path, check=True)


def test_an_interrupted_attempt_leaves_nothing(store):
    with pytest.raises(KeyboardInterrupt), begin(store):
        raise KeyboardInterrupt
    assert list((store.root / CELL.name / "class").iterdir()) == []


def test_raw_output_stays_in_the_scratch_folder_until_it_is_sealed(store, tmp_path_factory):
    """Without any cleanup, as after SIGKILL."""
    scratch = tmp_path_factory.mktemp("logs")
    writer = begin(store, scratch=scratch)
    assert not (store.root / CELL.name).exists()
    assert {file.name for file in scratch.glob("*/raw/*")} == RAW.keys()
    with pytest.raises(FileExistsError):
        writer.save("pods.json", "another text")

    assert writer.seal().raw() == RAW
    assert list(scratch.iterdir()) == []


def test_concurrent_attempts_get_different_names(store, monkeypatch):
    first = begin(store)
    second = begin(store)

    def overtake():
        monkeypatch.undo()
        return second.seal().finished

    monkeypatch.setattr("lab.results.store.now", overtake)
    first.seal()
    assert len({attempt.place for attempt in store.attempts()}) == 2


def test_stray_files_are_never_read(store):
    path = begin(store).seal().path
    (store.root / "_runs/run").mkdir(parents=True)
    for name in (".DS_Store", "raw/problem.txt", "../0001.zip", "../._0001", "../../../_runs/run/._cell.json"):
        (path / name).write_bytes(b"\xff")
    (path / "raw/link").symlink_to("missing")

    (attempt,) = store.attempts()
    assert attempt.raw() == RAW
    assert attempt.stray_files == (".DS_Store", "raw/link", "raw/problem.txt")
    assert store.records() == []
    assert begin(store).seal().number == 2


def test_quick_runs_and_stand_ins_are_invalid(store):
    quick = begin(store, quick=True).seal()
    stand_in = begin(store, shown={"k3s": "a stand-in"}).seal()

    assert [quick.is_counted, stand_in.is_counted] == [False, False]
    assert store.attempts() == [stand_in]
    assert store.attempts(quick=True) == [quick]


@pytest.mark.parametrize(
    ("name", "content"),
    [
        ("raw/pods.json", b"{} \n"),
        ("stamp.json", b""),
        ("SHA256SUMS", b""),
        ("SHA256SUMS", b"\0\xff"),
        ("SHA256SUMS", b"<<<<<<< HEAD\n0  stamp.json\n"),
    ],
)
def test_a_changed_file_is_reported(store, name, content):
    path = begin(store).seal().path
    (path / name).write_bytes(content)

    assert read_error(store) == (
        f"{path}: changed since it was stored: {name}. "
        "Restore it from Git, or else move the attempt out of the results folder"
    )


@pytest.mark.parametrize("name", ["raw/journal.log", "stamp.json", "SHA256SUMS"])
def test_a_missing_file_is_reported(store, name):
    path = begin(store).seal().path
    (path / name).unlink()

    assert read_error(store) == (
        f"{path}: missing: {name}. Restore it from Git. If Git never had a missing file, "
        "run `git add -f` on the results where they were measured, or else move the attempt out of the results folder"
    )


def test_missing_and_changed_files_are_listed_apart(store):
    path = begin(store).seal().path
    (path / "raw/journal.log").unlink()
    (path / "raw/pods.json").write_text("")

    assert "missing: raw/journal.log; changed since it was stored: raw/pods.json." in read_error(store)


@pytest.mark.parametrize("has_scratch", [False, True])
def test_an_attempt_is_on_the_disk_before_it_gets_its_name(store, monkeypatch, tmp_path_factory, has_scratch):
    sizes = {}

    def record_size(descriptor):
        if not store.attempts():
            status = os.fstat(descriptor)
            sizes[status.st_ino] = status.st_size

    monkeypatch.setattr(os, "fsync", record_size)
    scratch = tmp_path_factory.mktemp("logs") if has_scratch else None
    folder = begin(store, scratch=scratch).seal().path

    for path in (folder, *folder.rglob("*")):
        status = path.stat()
        assert sizes.get(status.st_ino) == status.st_size, path


def test_a_refused_fsync_is_no_error(store, monkeypatch):
    def refuse(descriptor):
        raise OSError(errno.EINVAL, os.strerror(errno.EINVAL))

    monkeypatch.setattr(os, "fsync", refuse)
    assert begin(store).seal().raw() == RAW


def test_a_newer_format_is_rejected_with_advice(store):
    path = begin(store).seal().path
    stamp = json.loads((path / "stamp.json").read_text())
    (path / "stamp.json").write_text(json.dumps({**stamp, "format": 99, "lab": "9.9.0"}))
    sums = subprocess.run(
        ["sha256sum", "raw/journal.log", "raw/pods.json", "stamp.json"], cwd=path, capture_output=True, check=True
    )
    (path / "SHA256SUMS").write_bytes(sums.stdout)

    with pytest.raises(ResultsError, match=r"newer lab \(9.9.0\): update"):
        store.attempts()


def test_no_secret_is_ever_stored(store):
    register_secret("token-of-this-test")
    writer = begin(store)
    writer.save("journal-2.log", "Authorization: token-of-this-test\n")

    assert writer.seal().raw()["journal-2.log"] == "Authorization: ***\n"


def test_a_quick_run_writes_only_to_the_ignored_folder(tmp_path):
    record = {"cell": "cell", "options": {"quick": True}, "seconds": {"boot": 1.0}}
    Store(tmp_path).write_record("run", "cell", record)

    assert [path.name for path in tmp_path.iterdir()] == ["_smoke"]
    assert Store(tmp_path).records() == [record]
