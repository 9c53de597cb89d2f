"""Properties of every generated pod. test_api_servers.py sends the same pods to real API servers."""

import itertools
from collections import Counter
from fractions import Fraction

import hypothesis
import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.rules.defaults import PodLevelDefaults, apply_defaults
from lab.rules.qos import Behaviour, classify
from lab.rules.quantities import parse_quantity
from tests.helpers.pod_strategies import (
    EMPTY_BLOCKS,
    LIMIT_RANGES,
    NO_BLOCK,
    SHAPES,
    format_quantity,
    limit_range,
    pods,
)

CLASSES = {"BestEffort", "Burstable", "Guaranteed"}
LENIENT = (Behaviour.BEFORE_1_34, Behaviour.FIXED, Behaviour.FIXED_EARLY_DEFAULTS, Behaviour.SINCE_1_38)
"""Behaviours to which an empty block is no block."""


def ranges_of(drawn):
    return [limit_range(LIMIT_RANGES[drawn.ranges])]


def every_class(spec, limit_ranges=()):
    return [classify(spec, behaviour, limit_ranges) for behaviour in Behaviour]


@given(pods(NO_BLOCK), st.sampled_from(list(EMPTY_BLOCKS.values())))
def test_empty_block_changes_no_class_where_it_is_ignored(drawn, block):
    with_block = {**drawn.spec, "resources": block}
    for behaviour in LENIENT:
        assert classify(with_block, behaviour, ranges_of(drawn)) == classify(drawn.spec, behaviour, ranges_of(drawn))


@given(pods(tuple(EMPTY_BLOCKS)))
def test_empty_block_is_best_effort_elsewhere(drawn):
    for behaviour in (Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIX_OFF):
        assert classify(drawn.spec, behaviour, ranges_of(drawn)) == "BestEffort"


@given(pods(NO_BLOCK))
def test_versions_agree_without_a_block(drawn):
    # Up to 1.36 by sums over all containers, since 1.37 container by container.
    assert len(set(every_class(drawn.spec, ranges_of(drawn)))) == 1


@given(pods(NO_BLOCK), st.data())
def test_empty_resources_of_a_container_are_harmless(drawn, data):
    spec = {**drawn.spec, "containers": [dict(container) for container in drawn.spec["containers"]]}
    chosen = data.draw(st.sampled_from(spec["containers"]))
    chosen["resources"] = {}
    classes = every_class(spec, ranges_of(drawn))
    del chosen["resources"]
    assert classes == every_class(spec, ranges_of(drawn))


@given(pods())
def test_ephemeral_containers_never_matter(drawn):
    resources = {"limits": {"cpu": "1", "memory": "1Gi"}}
    spec = {**drawn.spec, "ephemeralContainers": [{"name": "e"}, {"name": "f", "resources": resources}]}
    assert every_class(spec, ranges_of(drawn)) == every_class(drawn.spec, ranges_of(drawn))


@given(pods(), st.randoms(use_true_random=False))
def test_order_of_containers_never_matters(drawn, random):
    containers = list(drawn.spec["containers"])
    random.shuffle(containers)
    shuffled = {**drawn.spec, "containers": containers}
    assert every_class(shuffled, ranges_of(drawn)) == every_class(drawn.spec, ranges_of(drawn))


def respell_quantity(amount):
    return None if amount is None else format_quantity(parse_quantity(amount))


def respelled(value):
    """Return the same pod with every quantity in one plain notation."""
    if isinstance(value, list):
        return [respelled(item) for item in value]
    if not isinstance(value, dict):
        return value
    result = {}
    for key, item in value.items():
        if key in ("requests", "limits") and isinstance(item, dict):
            result[key] = {name: respell_quantity(amount) for name, amount in item.items()}
        else:
            result[key] = respelled(item)
    return result


@given(pods())
def test_spelling_of_quantities_never_matters(drawn):
    assert every_class(respelled(drawn.spec), ranges_of(drawn)) == every_class(drawn.spec, ranges_of(drawn))


@given(pods())
def test_non_qos_resources_never_matter_without_a_pod_level_block(drawn):
    spec = {key: value for key, value in drawn.spec.items() if key != "resources"}
    first, *others = spec["containers"]
    resources = dict(first.get("resources") or {})
    resources["limits"] = {**(resources.get("limits") or {}), "example.com/gadget": "1", "ephemeral-storage": "1Gi"}
    more = {**spec, "containers": [{**first, "resources": resources}, *others]}
    assert every_class(more) == every_class(spec)


@given(pods())
def test_every_pod_has_one_of_the_three_classes(drawn):
    assert set(every_class(drawn.spec, ranges_of(drawn))) <= CLASSES


def written(defaulted):
    """Return the defaulted resources as the spec that an API server would return."""

    def format_amounts(amounts):
        return {name: format_quantity(Fraction(amount)) for name, amount in amounts.items()}

    def texts(requirements):
        return {"requests": format_amounts(requirements.requests), "limits": format_amounts(requirements.limits)}

    init = [{"resources": texts(requirements)} for requirements in defaulted.init_containers]
    for index in defaulted.sidecars:
        init[index]["restartPolicy"] = "Always"
    return {
        "containers": [{"resources": texts(requirements)} for requirements in defaulted.containers],
        "initContainers": init,
        "resources": None if defaulted.block is None else texts(defaulted.block),
    }


@given(pods(), st.sampled_from(list(PodLevelDefaults)))
def test_defaulting_twice_changes_nothing(drawn, pod_level):
    # A pod that was read back and is recreated on the same version.
    # Up to 1.36, a LimitRange applies after the pod-level defaults, so only a second pass adds up its requests.
    ranges = () if pod_level is PodLevelDefaults.AT_DECODING else ranges_of(drawn)
    once = apply_defaults(drawn.spec, pod_level, ranges)
    twice = apply_defaults(written(once), pod_level, ranges)
    assert twice == once


@pytest.mark.exhaustive
def test_generated_pods_cover_every_shape_and_class_and_distinguish_all_behaviours():
    counted: Counter[object] = Counter()

    @hypothesis.settings(max_examples=1000, database=None)
    @given(pods())
    def count(drawn):
        classes = dict(zip(Behaviour, every_class(drawn.spec, ranges_of(drawn)), strict=True))
        counted.update([drawn.shape, *classes.items()])
        counted.update(pair for pair in itertools.combinations(Behaviour, 2) if classes[pair[0]] != classes[pair[1]])

    count()
    expected = {*SHAPES, *itertools.product(Behaviour, CLASSES), *itertools.combinations(Behaviour, 2)}
    assert expected - set(counted) == set()
