from hypothesis import given, settings

from lab.rules.cgroups import GUARANTEED
from lab.rules.qos import Behaviour, classify
from tests.helpers.pod_strategies import SHAPES, pods
from tests.helpers.selection import scale_examples
from tests.labtools.scan.helper import findings

BOTH = {"cpu": "2", "memory": "1Gi"}
SMALL = {"resources": {}, "containers": [{"name": "a", "resources": {"requests": {"cpu": "1"}}}]}
WHOLE = {"resources": {}, "containers": [{"name": "a", "resources": {"limits": BOTH}}]}


def find(spec, *, stored=None, **metadata):
    value = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "p", **metadata}, "spec": spec}
    if stored is not None:
        value["status"] = {"qosClass": stored}
    [finding] = findings(value, live=stored is not None)
    return finding


def test_only_a_burstable_pod_is_advised_to_set_values_at_pod_level():
    """A Guaranteed pod would lose its exclusive CPUs. A block of only requests over limited containers is affected."""
    assert any("set real" in text for text in find(SMALL).fixes)
    assert not any("set real" in text for text in find(WHOLE).fixes)
    assert any("exclusive CPUs" in text for text in find(WHOLE).no_help)
    assert find({**WHOLE, "resources": {"requests": BOTH}}).affected
    assert not find({**WHOLE, "resources": {"requests": BOTH, "limits": BOTH}}).affected


def test_a_running_pod_keeps_its_class_until_it_is_recreated():
    assert "recreate the pod" in find(SMALL, stored="BestEffort").fixes[0]
    assert any("running pod" in text for text in find(SMALL, stored="BestEffort").no_help)


def test_a_static_pod_is_fixed_in_its_file():
    finding = find(SMALL, stored="BestEffort", annotations={"kubernetes.io/config.mirror": "x"})

    assert "file on its node" in finding.fixes[0]


@settings(max_examples=scale_examples(200), deadline=None)
@given(pods(SHAPES))
def test_every_affected_pod_gets_a_fix_that_keeps_its_exclusive_cpus(drawn):
    if drawn.spec.get("resources") is None:
        return
    finding = find(drawn.spec)

    assert bool(finding.fixes) == (finding.affected is True)
    if classify(drawn.spec, Behaviour.FIXED) == GUARANTEED and any("manager" in text for text in finding.effects):
        assert not any("set real" in text for text in finding.fixes)
