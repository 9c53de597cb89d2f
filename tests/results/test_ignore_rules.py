"""If Git takes an attempt, it takes all of it, whatever the ignore rules say about file names."""

import shutil
from pathlib import Path

import pytest

from lab.core.model import Cell, Environment, ResultsError, Stamp
from lab.results.store import Store

ROOT = Path(__file__).parents[2]
CELL = Cell(distro="upstream", version="v1.37.1")
RAW = ("pods.json", "1-kernel.log", "samples.jsonl", "Problem.txt")
RULES = {
    "a Python project": ["__pycache__/", "*.py[cod]", "build/", "lib/", "var/", "*.manifest", "*.spec", "*.log"],
    "a Node project": ["node_modules/", "logs", "*.log", "pids", "*.pid", "*.seed", "out", "report.[0-9]*.json"],
    "raw output": ["*.log", "*.json", "raw/"],
    "hidden and upper-case names": [".*", "SHA*"],
    "paths": ["**/raw/**", "results/**/*.json"],
}


@pytest.fixture
def store(repository):
    return Store(repository.folder / "results")


@pytest.fixture
def clone(repository, tmp_path_factory):
    """Return a function that commits whatever Git takes, and returns the results folder of a new clone."""

    def commit_and_clone():
        folder = tmp_path_factory.mktemp("clone")
        repository.git("add", "-A")
        repository.git("commit", "-q", "--allow-empty", "-m", "x")
        repository.git("clone", "-q", ".", folder)
        return folder / "results"

    return commit_and_clone


def begin(store, *, quick=False):
    writer = store.begin(
        cell=CELL,
        stage="steps",
        stamp=Stamp(inputs={"stage": "steps"}),
        run_id="run",
        quick=quick,
        extra={},
        environment=Environment(must_agree={"provider": "local"}, shown={}),
    )
    for name in RAW:
        writer.save(name, f"{name}\n")
    return writer


def ignore(repository, *rules, file=".gitignore"):
    (repository.folder / file).write_text("".join(f"{rule}\n" for rule in rules))


def list_files(folder):
    return {path.relative_to(folder) for path in folder.rglob("*") if path.is_file()}


@pytest.mark.parametrize("file", [".gitignore", ".git/global-rules"], ids=["repository", "global"])
@pytest.mark.parametrize("rules", RULES.values(), ids=RULES)
def test_whole_attempts_reach_a_clone(repository, store, clone, rules, file):
    repository.git("config", "core.excludesFile", repository.folder / ".git/global-rules")
    ignore(repository, *rules, file=file)
    attempt = begin(store).seal()
    begin(store, quick=True).seal()

    results = clone()

    assert list_files(results) == list_files(store.root)
    (cloned,) = Store(results).attempts()
    assert cloned.raw() == attempt.raw()


def test_an_imported_attempt_reaches_a_clone(repository, store, clone, tmp_path_factory):
    ignore(repository, *RULES["raw output"])
    original = begin(Store(tmp_path_factory.mktemp("other"))).seal()
    store.adopt(original, "run")

    (cloned,) = Store(clone()).attempts()
    assert cloned.raw() == original.raw()


@pytest.mark.parametrize("rule", ["results/*", "results/", "results/**", "upstream-*"])
def test_an_ignored_folder_stays_ignored(repository, store, clone, rule):
    ignore(repository, rule)
    begin(store).seal()

    assert not clone().exists()


def test_other_files_stay_ignored(repository, store, clone):
    ignore(repository, ".DS_Store", "SHA*", "*.log", "*.json", "raw/")
    attempt = begin(store).seal()
    stored = list_files(store.root)
    unfinished = begin(store)
    for name in ("stamp.json", "SHA256SUMS"):
        (unfinished.path / name).touch()
    for name in ("raw/.DS_Store", "mine.log", "../mine.json", "../../mine.log"):
        (attempt.path / name).touch()

    assert list_files(clone()) == stored


def test_a_quick_run_leaves_a_clone_of_the_lab_clean(repository, store, clone):
    shutil.copy(ROOT / ".gitignore", repository.folder)
    begin(store, quick=True).seal()

    assert not clone().exists()


def test_nothing_is_written_beside_the_stages_and_an_old_gitignore_is_kept(store):
    begin(store).seal()
    assert [path.name for path in (store.root / CELL.name).iterdir()] == ["steps"]
    path = store.root / CELL.name / ".gitignore"
    path.write_text("*.tmp\n")

    begin(store).seal()

    assert path.read_text() == "*.tmp\n"


def test_the_gitignore_is_optional_and_an_import_adds_it(store, tmp_path_factory):
    attempt = begin(store).seal()
    assert ".gitignore" not in (attempt.path / "SHA256SUMS").read_text()
    assert attempt.stray_files == ()

    (attempt.path / ".gitignore").unlink()

    assert store.attempts() == [attempt]
    assert (Store(tmp_path_factory.mktemp("other")).adopt(attempt, "run").path / ".gitignore").is_file()


def test_a_renamed_attempt_reaches_a_clone(repository, store, clone):
    ignore(repository, *RULES["raw output"])
    path = begin(store).seal().path
    moved = store.root / "_reference" / CELL.name / "steps/0001-own"
    moved.parent.mkdir(parents=True)
    path.rename(moved)

    assert list_files(clone()) == list_files(store.root)


def test_the_advice_repairs_the_results_of_an_earlier_release(repository, store, clone):
    ignore(repository, "*.log")
    (begin(store).seal().path / ".gitignore").unlink()
    with pytest.raises(ResultsError, match=r"missing: raw/1-kernel\.log\. .*`git add -f`"):
        Store(clone()).attempts()

    repository.git("add", "-f", "results")

    assert len(Store(clone()).attempts()) == 1
