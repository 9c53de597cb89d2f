"""The reason for a pod's QoS class, and the advice for reaching the next class."""

import pytest
from hypothesis import given

from lab.rules.defaults import apply_defaults
from lab.rules.qos import Behaviour, classify
from labtools.admission.resource_errors import find_resource_errors
from labtools.why.advice import apply_changes
from labtools.why.reasons import CLASSES, explain_class
from tests.helpers.pod_strategies import LIMIT_RANGES, SHAPES, limit_range, pods

SHADOWS = Behaviour.EMPTY_BLOCK_SHADOWS
FIXED = Behaviour.FIXED
FULL = {"requests": {"cpu": "200m", "memory": "256Mi"}, "limits": {"cpu": "200m", "memory": "256Mi"}}


@pytest.mark.parametrize(
    ("spec", "behaviour", "parts", "written"),
    [
        (
            {"initContainers": [{"name": "prepare"}], "containers": [{"name": "build", "resources": FULL}]},
            FIXED,
            ("init container `prepare`", "no CPU and memory limits"),
            {"limits": {"cpu": "100m", "memory": "128Mi"}},
        ),
        (
            {"containers": [{"name": "web", "resources": {**FULL, "requests": {"cpu": "0.1", "memory": "256Mi"}}}]},
            FIXED,
            ("container `web`", "CPU 0.1 < 200m"),
            FULL,
        ),
        (
            {"resources": {}, "containers": [{"name": "web", "resources": FULL}]},
            SHADOWS,
            ("empty `resources`", "hides"),
            {},
        ),
        (
            {"resources": {"limits": {"cpu": "1", "memory": "1Gi"}}, "containers": [{"name": "a", "resources": FULL}]},
            SHADOWS,
            ("pod-level", "higher limits than its containers request", "CPU 200m < 1"),
            {"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "1", "memory": "1Gi"}},
        ),
    ],
)
def test_the_reason_names_the_deciding_container_and_resource(spec, behaviour, parts, written):
    explanation = explain_class(spec, behaviour)

    assert all(part in "; ".join(explanation.because) for part in parts), explanation.because
    assert explanation.changes[0].whole == written


def test_the_suggested_block_keeps_existing_values():
    """The suggested block replaces the old one."""
    existing = {"limits": {"cpu": "1", "memory": "1Gi"}, "requests": {"cpu": "0.5"}, "claims": [{"name": "gpu"}]}
    [change] = explain_class({"containers": [{"name": "web", "resources": existing}]}, FIXED).changes

    assert change.whole == {**existing, "requests": {"cpu": "1"}}


@given(pods(SHAPES))
def test_the_advice_for_a_valid_pod_raises_its_class(drawn):
    ranges = [limit_range(LIMIT_RANGES[drawn.ranges])]
    for behaviour in Behaviour:
        explanation = explain_class(drawn.spec, behaviour, ranges)
        assert explanation.qos == classify(drawn.spec, behaviour, ranges)
        assert explanation.because
        pod = apply_defaults(drawn.spec, behaviour.defaults, ranges)
        if explanation.higher and not any(find_resource_errors(drawn.spec, pod, behaviour, ranges)):
            after = classify(apply_changes(drawn.spec, explanation.changes), behaviour, ranges)
            assert after == explanation.higher, explanation
            assert CLASSES.index(after) > CLASSES.index(explanation.qos), explanation


@pytest.mark.parametrize(
    ("resources", "brief"),
    [
        ({}, "`web` has no requests or limits"),
        ({"requests": {"cpu": 1}}, "`web` has no limits"),
        ({"requests": {"cpu": 1}, "limits": {"cpu": 2}}, "`web` has no memory limit and requests < limit"),
        ({"limits": {"cpu": 1, "memory": "1Gi"}}, "requests equal limits"),
    ],
)
def test_a_clause_has_a_brief_form_and_one_without_quantities(resources, brief):
    [clause] = explain_class({"containers": [{"name": "web", "resources": resources}]}, FIXED).clauses
    general = clause.drop_quantities()
    assert clause.brief == general.brief == brief
    assert general.text == clause.text.removesuffix(" (CPU 1 < 2)")
