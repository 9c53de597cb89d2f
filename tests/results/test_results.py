"""The results in this repository: their checksums, verdicts and summaries are current."""

import json
import runpy
import shutil
import subprocess
from pathlib import Path

import pytest

from lab.claims import history
from lab.claims.judge import judge
from lab.claims.walk import Walk
from lab.cli.main import main
from lab.results import archive
from lab.results.earlier.migration import find_prior_claims
from lab.results.reference import is_in_folder, read_shipped_runs
from lab.results.store import Attempt, Store
from lab.stages import by_name
from tests.conftest import ROOT
from tests.helpers import bundled_results
from tests.helpers.git import Repository
from tests.helpers.stored_files import find_files

EXPERIMENTS = [
    path.parent.parent
    for path in [ROOT / "results" / "summary.md", *find_files(ROOT, "experiments/*/results/summary.md")]
]


@pytest.fixture(scope="module", params=EXPERIMENTS, ids=lambda folder: "bundled" if folder == ROOT else folder.name)
def experiment(request) -> Path:
    return request.param


@pytest.fixture(scope="module")
def attempts(experiment) -> list[Attempt]:
    stored = Store(experiment / "results").attempts()
    assert stored
    return stored


@pytest.fixture
def copy(experiment, tmp_path) -> Path:
    """The experiment in a repository with a single commit."""
    copy = tmp_path / experiment.name
    folders = ("manifests", "results") if experiment == ROOT else (".",)
    for name in folders:
        shutil.copytree(experiment / name, copy / name, ignore=shutil.ignore_patterns("_smoke"))
    shutil.copy(experiment / "CLAIM.md", copy)
    Repository(copy).squash(4_000_000_000)
    return copy


@pytest.mark.matrix("bundled", "cure")
def test_the_summary_of_a_later_release_leaves_a_clean_clone_clean(copy, monkeypatch):
    for module in ("check", "chart_files"):
        monkeypatch.setattr(f"lab.report.summary.{module}.__version__", "99.0.0")

    assert main(["summary", str(copy)]) == 0

    assert history.run_git(copy, "status", "--porcelain", "--ignored") == ""


@pytest.mark.matrix("bundled", "swap")
def test_the_summary_is_current_in_a_copy_with_a_single_commit(copy, capfd):
    assert main(["summary", "--check", str(copy)]) == 0, capfd.readouterr()
    assert "cannot verify" not in capfd.readouterr().err


@pytest.mark.matrix("swap")
def test_the_summary_opens_with_an_answer_and_one_table_of_all_versions(experiment, attempts):
    opening, _, rest = (experiment / "results/summary.md").read_text().partition("\n|")
    header = rest.splitlines()[0]
    versions = {attempt.cell.version for attempt in attempts if attempt.is_reference}
    claims = history.read(experiment / "CLAIM.md").claims
    starts = [claim.headline.partition("{versions}")[0] for claim in claims if claim.headline]

    assert any(f"# {start}" in opening or f"**{start}" in opening for start in starts)
    assert versions <= set(header.split())
    assert "\n## Reference results" not in rest


@pytest.mark.matrix("swap")
def test_one_kernel_measured_the_reference(experiment, attempts):
    kernels = {attempt.environment.shown["kernel"] for attempt in attempts if attempt.is_reference}
    assert len(kernels) == 1


def test_the_manifest_of_the_survey_is_what_its_generator_writes():
    folder = ROOT / "experiments/survey"
    generator = runpy.run_path(str(folder / "generate.py"))
    texts = generator["render"]()
    assert len(texts) == 3
    assert texts == {name: (folder / name).read_text() for name in texts}


@pytest.mark.matrix("swap")
def test_no_attempt_needs_git(experiment, attempts, tmp_path):
    here = history.read(experiment / "CLAIM.md")
    outside = history.read(Path(shutil.copy(here.path, tmp_path)))
    for attempt in attempts:
        prior = find_prior_claims(attempt, outside)
        assert not prior.assumed, attempt.place
        assert prior == find_prior_claims(attempt, here), attempt.place


@pytest.fixture(scope="module")
def bundled() -> list[Attempt]:
    return bundled_results.list_attempts()


def list_tracked(pattern: str) -> set[Path]:
    if not (ROOT / ".git").exists():
        pytest.skip("needs a Git checkout")
    names = subprocess.check_output(["git", "ls-files", "-z", pattern], cwd=ROOT, text=True, timeout=60)
    return {ROOT / name for name in names.split("\0") if name}


def test_the_list_of_shipped_runs_is_complete():
    stamps = list_tracked("results/*/stamp.json") | list_tracked("experiments/*/stamp.json")
    runs = {json.loads(stamp.read_text())["run"] for stamp in stamps if is_in_folder(stamp.parent)}
    for path in find_files(ROOT, f"experiments/*/results/_reference/{archive.NAME}"):
        runs |= {attempt.run_id for attempt in Store(path.parent).attempts()}
    missing = sorted(runs - read_shipped_runs())
    assert bundled_results.LAST_RUN in runs
    assert not missing, f"add to lab/results/shipped_runs.txt: {' '.join(missing)}"


def test_no_bundled_attempt_is_superseded(bundled):
    newest = {(attempt.cell, attempt.stage): attempt for attempt in bundled}
    superseded = [attempt.place for attempt in bundled if attempt is not newest[attempt.cell, attempt.stage]]
    assert not superseded, f"remove from results/, as contributing/release.md says: {' '.join(superseded)}"


def test_every_bundled_attempt_has_a_run_record_and_no_record_is_left_over(bundled):
    recorded = {path.parent.name for path in list_tracked("results/_reference/_runs/*")}
    stored = {attempt.run_id for attempt in Store(ROOT / "results").attempts()}
    assert {attempt.run_id for attempt in bundled} <= recorded <= stored


def test_every_bundled_attempt_itself_proves_that_its_claims_are_older(bundled):
    claims = history.read(ROOT / "CLAIM.md")
    released = history.read_released(claims.path)
    for attempt in bundled:
        digests = claims.select_digests(attempt.stage, attempt.cell)
        assert digests <= attempt.claim_digests, attempt.place
        assert all(released[digest].timestamp() < attempt.started_unix for digest in digests), attempt.place


STEPS = [folder for folder in EXPERIMENTS if "stage: steps" in (folder / "CLAIM.md").read_text()]


@pytest.mark.matrix("grace-period")
@pytest.mark.parametrize("folder", STEPS, ids=lambda folder: folder.name)
def test_claims_about_steps_that_did_not_run_are_unknown(folder):
    """Truncate every attempt before each step, and check the claims about that step and later ones."""
    claims = history.read(folder / "CLAIM.md").claims
    attempts = Store(folder / "results").attempts(stage="steps")
    assert attempts
    for attempt in attempts:
        raw = attempt.raw()
        names = [step["name"] for step in json.loads(raw["plan.json"])["steps"]]
        for number in range(1, len(names) + 1):
            cut = {
                file: text for file, text in raw.items() if not file[0].isdigit() or int(file.split("-")[0]) < number
            }
            judgements = judge(by_name["steps"], attempt.cell, cut, claims).judgements
            late = {claim.id for claim in claims if list_read_steps(claim) & set(names[number - 1 :])}
            verdicts = {judgement.claim: judgement.verdict for judgement in judgements if judgement.claim in late}
            assert set(verdicts.values()) <= {"UNKNOWN"}, (attempt.place, number, verdicts)


def list_read_steps(claim):
    return {read.step for read in Walk(claim, by_name["steps"].record.describe({})).reads}
