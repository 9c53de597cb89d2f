"""The summary's list of excluded attempts."""

import shutil
from dataclasses import replace

from lab.claims import history
from lab.experiment.loading import read_experiment
from lab.report.summary.remarks import list_excluded
from lab.results.grid import build_grid
from lab.results.reading import read_all
from tests.conftest import ROOT
from tests.helpers import bundled_results


def test_only_the_users_own_attempts_are_listed_as_excluded(tmp_path):
    attempt = bundled_results.list_attempts()[0]
    (reference,) = read_all([attempt], history.read(ROOT / "CLAIM.md"))
    later = "2030-01-01T00:00:00+00:00"
    own = [
        replace(
            reference,
            is_reference=False,
            run_id=name,
            path=shutil.copytree(reference.path, tmp_path / name),
            started=later,
        )
        for name in ("first", "second")
    ]

    lines = list_excluded(build_grid([reference, *own], read_experiment(ROOT)))

    assert [line.partition(":")[0] for line in lines] == ["a copy of another attempt"]
