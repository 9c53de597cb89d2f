"""The default versions of `lab try`."""

import pytest

from lab.cli.main import main
from lab.kubernetes.binaries import releases
from labtools.tryout import workflow


@pytest.mark.parametrize(("flags", "minors"), [([], [36, 37]), (["--keep"], [38])])
def test_a_later_version_changes_only_the_default_of_keep(experiment, node, monkeypatch, flags, minors):
    planned = []

    def record(trial):
        planned.extend(cell.minor for cell in trial.cells)
        raise KeyboardInterrupt

    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setitem(releases.KNOWN, "upstream", [*releases.KNOWN["upstream"][:4], "v1.38.0"])
    monkeypatch.setattr(workflow, "read", record)
    main(["try", "manifests/pods.yaml", *flags])
    assert planned == minors
