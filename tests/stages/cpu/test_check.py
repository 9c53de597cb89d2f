"""A pod that never fits next to the busy neighbour is rejected before a node boots."""

from __future__ import annotations

import pytest

from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.experiment.schema import NodeSettings
from lab.stages.common.contract import Setup
from lab.stages.cpu.stage import validate


def test_pods_must_fit_next_to_the_neighbour(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(
        '[cases.small]\nrequests = { cpu = "900m" }\n[cases.large]\nrequests = { cpu = "1" }\n'
    )
    experiment = Experiment.load(tmp_path)

    validate(Setup(experiment=experiment, cells=(), node=NodeSettings(cpus=3)))
    with pytest.raises(UsageError, match=r"pod large .* cpus = 3"):
        validate(Setup(experiment=experiment, cells=(), node=NodeSettings(cpus=2)))
