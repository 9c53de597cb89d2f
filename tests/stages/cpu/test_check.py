"""A pod that never fits next to the busy neighbour is rejected before a node boots."""

import pytest

from lab.core.model import UsageError
from lab.experiment.loading import read_experiment
from lab.experiment.schema import NodeSettings
from lab.stages.common.contract import Setup
from lab.stages.cpu.stage import validate


def test_pods_must_fit_next_to_the_neighbour(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(
        '[cases.small]\nrequests = { cpu = "900m" }\n[cases.large]\nrequests = { cpu = "1" }\n'
    )
    experiment = read_experiment(tmp_path)

    validate(Setup(experiment=experiment, cells=(), node=NodeSettings(cpus=3)))
    with pytest.raises(UsageError, match=r"pod large .* cpus = 3"):
        validate(Setup(experiment=experiment, cells=(), node=NodeSettings(cpus=2)))


@pytest.mark.parametrize("setting", ['reservedSystemCPUs = "0"', 'kubeReserved.cpu = "500m"'])
def test_reserved_cpus_are_not_available_to_the_pods(tmp_path, setting):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(f'kubelet.{setting}\ncases.web.requests.cpu = "500m"')

    with pytest.raises(UsageError, match="cpus = 3"):
        validate(Setup(experiment=read_experiment(tmp_path), cells=(), node=NodeSettings(cpus=2)))
