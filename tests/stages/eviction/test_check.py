"""The validation of the eviction stage before a node boots."""

from __future__ import annotations

import pytest

from lab.core.model import Cell, UsageError
from lab.experiment import Experiment
from lab.experiment.schema import NodeSettings
from lab.stages import by_name
from lab.stages.common.contract import Setup
from tests.helpers.captures import EXPERIMENT, claims

CELLS = [Cell(distro="upstream", version=version) for version in ("v1.36.5", "v1.37.1")]
PODS = """
[cases.web-asks]
requests = { memory = "64Mi" }
memory_mib = 400
[cases.web-plain]
memory_mib = 30
"""


def check(experiment, cells, expressions, memory_mib):
    node = NodeSettings(memory_mib=memory_mib)
    by_name["eviction"].validate(Setup(experiment=experiment, cells=cells, expressions=expressions, node=node))


@pytest.fixture
def make_experiment(tmp_path):
    """Return a function that loads an experiment with the given cases."""

    def make(cases: str = PODS) -> Experiment:
        (tmp_path / "manifests").mkdir()
        (tmp_path / "manifests" / "cases.toml").write_text(cases)
        return Experiment.load(tmp_path)

    return make


def test_any_pods_are_accepted_if_no_claim_reads_the_models(make_experiment):
    check(make_experiment(), CELLS, ["all([order[0] == 'asks' for order in orders])"], 4096)


def test_the_bundled_experiment_distinguishes_the_models():
    check(EXPERIMENT, CELLS, [claim.predict for claim in claims() if claim.stage == "eviction"], 4096)


@pytest.mark.parametrize(
    ("cases", "expression", "node_mib", "message"),
    [
        (PODS, "'kubelet_source' in models", 4096, "kubelet_source and usage_only"),
        (PODS, "orders[0][0] == 'web-asks'", 4096, "`orders` calls that pod 'asks'"),
        (PODS, "oom_kills == 0", 2500, r"`\[node\] memory_mib`"),
        (PODS + 'limits = { memory = "30Mi" }', "oom_kills == 0", 4096, "pod web-plain cannot allocate"),
    ],
)
def test_an_unusable_experiment_is_rejected_before_a_node_boots(make_experiment, cases, expression, node_mib, message):
    with pytest.raises(UsageError, match=message):
        check(make_experiment(cases), CELLS, [expression], node_mib)
