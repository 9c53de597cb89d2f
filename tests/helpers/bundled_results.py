"""The attempts that come with the repository, without those that a run in this clone has added."""

import functools
import shutil

from lab.results.reference import FOLDER, is_in_folder
from lab.results.store import Store
from tests.conftest import ROOT

LAST_RUN = "20261229T124508Z-15fe"
"""The newest bundled run. Tests and the manual quote its CPU and memory figures, which differ in every run."""


def list_attempts():
    return list(_load_attempts())


@functools.cache
def _load_attempts():
    attempts = [attempt for attempt in Store(ROOT / "results").attempts() if is_in_folder(attempt.path)]
    newest = max(attempt.run_id for attempt in attempts)
    assert newest == LAST_RUN, "results/ was measured again: update LAST_RUN (see contributing/release.md)"
    return attempts


def list_article_attempts():
    """Return those of the versions that the article has."""
    return [attempt for attempt in list_attempts() if attempt.cell.minor <= 37]


def copy_experiment(target, stages=None):
    """Copy the bundled experiment with these attempts, or with those of some stages."""
    for name in ("manifests", "node-scripts"):
        shutil.copytree(ROOT / name, target / name)
    shutil.copy(ROOT / "CLAIM.md", target)
    for attempt in list_attempts():
        if stages is None or attempt.stage in stages:
            shutil.copytree(attempt.path, target / attempt.path.relative_to(ROOT))


def ship(measured, results):
    """Turn the attempts in ``measured`` into the reference of ``results``, by giving them a shipped run."""
    for attempt in Store(measured).attempts():
        Store(results / FOLDER).adopt(attempt, LAST_RUN)
        shutil.rmtree(attempt.path)
