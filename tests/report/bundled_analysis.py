"""Analyse readings with the bundled experiment and its claims."""

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report.analysis import build_analyses
from lab.results.grid import build_grid
from tests.conftest import ROOT

EXPERIMENT = read_experiment(ROOT)
CLAIMS = history.read(ROOT / "CLAIM.md")


def analyse(readings):
    grid = build_grid(readings, EXPERIMENT)
    return build_analyses(grid.groups, CLAIMS.claims, EXPERIMENT), grid
