"""The validation of the eviction stage before a node boots."""

import pytest

from lab.core.model import Cell, UsageError
from lab.experiment.loading import read_experiment
from lab.experiment.model import Experiment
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
        return read_experiment(tmp_path)

    return make


def test_any_pods_are_accepted_if_no_claim_reads_the_models(make_experiment):
    check(make_experiment(), CELLS, ["all([order[0] == 'asks' for order in orders])"], 4096)


def test_pods_that_cannot_tell_two_models_apart_are_accepted(make_experiment):
    check(make_experiment(), CELLS, ["'kubelet_source' in models"], 4096)


def test_the_bundled_experiment_distinguishes_the_models():
    check(EXPERIMENT, CELLS, [claim.predict for claim in claims() if claim.stage == "eviction"], 4096)


@pytest.mark.parametrize(
    ("cases", "expression", "node_mib", "message"),
    [
        (PODS.replace("400", "94"), "'kubelet_source' in models", 4096, "cases.toml: chance .* eviction stage"),
        (PODS.replace("400", "63"), "'kubelet_source' in models", 4096, "move its allocation away from the request"),
        (PODS, "oom_kills == 0", 2500, r"`\[node\] memory_mib`"),
        (PODS + 'limits = { memory = "30Mi" }', "oom_kills == 0", 4096, "pod web-plain cannot allocate"),
    ],
)
def test_an_unusable_experiment_is_rejected_before_a_node_boots(make_experiment, cases, expression, node_mib, message):
    with pytest.raises(UsageError, match=message):
        check(make_experiment(cases), CELLS, [expression], node_mib)


def set_hard(threshold):
    return f'kubelet.evictionHard."memory.available" = "{threshold}"\n'


@pytest.mark.parametrize("stage", ["eviction", "eviction-priority"])
@pytest.mark.parametrize(
    ("settings", "message"),
    [
        (set_hard("100Mi"), 'press = { available = "80Mi", once = true }'),
        (set_hard("2.5%"), "evicts below 102 MiB"),
        (set_hard("100%"), "sets no eviction threshold"),
        (set_hard("much%"), "use a quantity or a percentage"),
        (set_hard("90%"), "needs at least 4387 MiB"),
        ('kubelet.evictionHard."nodefs.available" = "10%"', "sets no eviction threshold"),
        ('kubelet.evictionSoft."memory.available" = "4Gi"', "a lower evictionSoft"),
        ('kubelet.kubeReserved.memory = "1800Mi"', "reserves 1800 MiB"),
        ('kubelet.systemReserved.memory = "1GB"', "not a Kubernetes quantity"),
    ],
)
def test_settings_with_which_the_hog_cannot_cause_the_evictions_are_refused(make_experiment, stage, settings, message):
    experiment = make_experiment(f'stages.{stage}.pods = ["web-asks"]\n{settings}{PODS}')

    with pytest.raises(UsageError, match=message):
        by_name[stage].validate(Setup(experiment=experiment, cells=CELLS, node=NodeSettings(memory_mib=4096)))


def test_a_lower_threshold_allows_a_smaller_node(make_experiment):
    check(make_experiment(set_hard("500Mi") + PODS), CELLS, [], 2048)


def test_a_percentage_of_a_remote_node_is_left_to_that_node(make_experiment):
    by_name["eviction"].validate(Setup(experiment=make_experiment(set_hard("2%") + PODS), cells=CELLS))


def test_a_stage_without_pods_is_refused(make_experiment):
    with pytest.raises(UsageError, match="the eviction-priority stage has no pods"):
        by_name["eviction-priority"].validate(Setup(experiment=make_experiment(), cells=CELLS))


def test_the_models_need_two_pods_that_can_be_evicted(make_experiment):
    experiment = make_experiment(PODS + 'priority_class = "system-node-critical"')

    check(experiment, CELLS, ["orders == [['asks']]"], 4096)
    with pytest.raises(UsageError, match="two or more pods without a system priority class"):
        check(experiment, CELLS, ["'kubelet_source' in models"], 4096)
