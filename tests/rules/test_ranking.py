import dataclasses
import itertools

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import Missing, UsageError
from lab.rules.ranking import (
    MODELS,
    RankedPod,
    are_separable,
    check_sizes,
    is_consistent,
    rank_as_kubelet,
    rank_by_class,
    rank_by_priority,
    rank_by_usage,
    select_applicable_models,
)

MIB = 2**20
TOLERANCE = 16 * MIB


def pod(name, qos, request, usage, priority=0):
    return RankedPod(name=name, qos=qos, memory_request_bytes=request * MIB, usage_bytes=usage * MIB, priority=priority)


def article(emp, gua_emp):
    return [
        pod("be", "BestEffort", 0, 54),
        pod("ctl", "Burstable", 256, 204),
        pod("gua-ctl", "Guaranteed", 256, 154),
        pod("emp", emp, 256, 104),
        pod("gua-emp", gua_emp, 256, 54),
    ]


ON_1_36 = article("BestEffort", "BestEffort")
ON_1_37 = article("Burstable", "Guaranteed")
LOW = pod("low", "Burstable", 256, 24, priority=-10)
OBSERVED = ["be", "ctl", "gua-ctl", "emp", "gua-emp"]


def groups(text):
    return tuple(frozenset(group.split()) for group in text.split("|"))


@pytest.mark.parametrize("pods", [ON_1_36, ON_1_37])
def test_source_gives_the_order_of_the_article_on_every_version(pods):
    assert rank_as_kubelet(pods) == groups("be|ctl|gua-ctl|emp|gua-emp")
    assert is_consistent(OBSERVED, rank_as_kubelet(pods))


def test_class_tiers_follow_the_stored_class():
    assert rank_by_class(ON_1_36) == groups("be emp gua-emp|ctl|gua-ctl")
    assert rank_by_class(ON_1_37) == groups("be|ctl emp|gua-ctl gua-emp")
    assert not is_consistent(OBSERVED, rank_by_class(ON_1_36))
    assert not is_consistent(OBSERVED, rank_by_class(ON_1_37))


def test_usage_only_ignores_requests():
    assert rank_by_usage(ON_1_36) == groups("ctl|gua-ctl|emp|be gua-emp")
    assert not is_consistent(OBSERVED, rank_by_usage(ON_1_36))


@pytest.mark.parametrize("pods", [ON_1_36, ON_1_37])
def test_five_pods_separate_the_models_that_apply(pods):
    assert list(select_applicable_models(pods)) == ["class_tiers", "kubelet_source", "usage_only"]
    check_sizes(pods, TOLERANCE)
    assert are_separable(rank_by_class(pods), rank_as_kubelet(pods))


@pytest.mark.parametrize("pods", [ON_1_36, ON_1_37])
def test_a_lower_priority_pod_adds_the_fourth_model(pods):
    six = [*pods, LOW]
    assert list(select_applicable_models(six)) == list(MODELS)
    check_sizes(six, TOLERANCE)
    assert rank_as_kubelet(six) == groups("be|low|ctl|gua-ctl|emp|gua-emp")
    assert rank_by_priority(six) == groups("low|be|ctl|gua-ctl|emp|gua-emp")
    assert is_consistent(["be", "low", *OBSERVED[1:]], rank_as_kubelet(six))
    assert not is_consistent(["be", "low", *OBSERVED[1:]], rank_by_priority(six))


def test_with_one_priority_the_source_and_priority_first_agree():
    assert rank_by_priority(ON_1_36) == rank_as_kubelet(ON_1_36)
    assert not are_separable(rank_by_priority(ON_1_36), rank_as_kubelet(ON_1_36))


def test_exceeding_comes_before_priority_and_priority_before_size():
    over = pod("over", "Burstable", 10, 11, 5)
    low = pod("low", "Burstable", 90, 10, 1)
    high = pod("high", "Burstable", 90, 80, 2)
    assert rank_as_kubelet([high, low, over]) == groups("over|low|high")
    assert rank_by_priority([high, low, over]) == groups("low|high|over")


def test_usage_equal_to_the_request_does_not_exceed_it():
    equal = pod("equal", "Burstable", 50, 50, 1)
    below = pod("below", "Burstable", 50, 49, 0)
    above = pod("above", "Burstable", 50, 51, 9)
    assert rank_as_kubelet([equal, below, above]) == groups("above|below|equal")


def test_equal_pods_form_one_group():
    twins = [pod("a", "Burstable", 10, 5), pod("b", "Guaranteed", 20, 15)]
    assert rank_as_kubelet(twins) == groups("a b")
    assert rank_by_class(twins) == groups("a|b")


@pytest.mark.parametrize("order", [["be", "ctl"], [*OBSERVED, "coredns"], []])
def test_an_order_of_other_pods_is_not_judged(order):
    with pytest.raises(Missing):
        is_consistent(order, rank_as_kubelet(ON_1_36))


def test_an_order_with_a_duplicate_pod_is_rejected():
    with pytest.raises(UsageError, match="twice"):
        is_consistent([*OBSERVED, "be"], rank_as_kubelet(ON_1_36))


def test_separable_needs_the_same_pods():
    with pytest.raises(UsageError, match="different pods"):
        are_separable(groups("a|b"), groups("a|c"))


def test_models_that_the_sizes_cannot_distinguish_are_named():
    pods = [pod("be", "BestEffort", 0, 300), pod("bu", "Burstable", 256, 200), pod("gu", "Guaranteed", 256, 100)]
    with pytest.raises(UsageError, match="class_tiers and kubelet_source"):
        check_sizes(pods, TOLERANCE)


def test_priority_that_agrees_with_size_is_indistinguishable():
    pods = [dataclasses.replace(p, priority=-1 if p.name == "be" else 0) for p in ON_1_36]
    with pytest.raises(UsageError, match="kubelet_source and priority_first"):
        check_sizes(pods, TOLERANCE)


def test_pods_closer_than_the_tolerance_are_named():
    near = [*ON_1_36[:3], pod("emp", "BestEffort", 256, 150), ON_1_36[4]]
    with pytest.raises(UsageError, match=r"gua-ctl and emp .* 4 MiB"):
        check_sizes(near, TOLERANCE)
    check_sizes(near, 4 * MIB)


def test_gap_of_exactly_the_tolerance_is_enough():
    check_sizes(ON_1_36, 50 * MIB)
    with pytest.raises(UsageError, match="differ by 50 MiB"):
        check_sizes(ON_1_36, 50 * MIB + 1)


def test_pod_too_close_to_its_request_is_named():
    near = [pod("ctl", "Burstable", 256, 250), ON_1_36[0], ON_1_36[2]]
    with pytest.raises(UsageError, match="pod ctl uses 6 MiB"):
        check_sizes(near, TOLERANCE)


def test_equal_distance_is_rejected_without_any_tolerance():
    with pytest.raises(UsageError, match="a and b"):
        check_sizes([pod("a", "Burstable", 10, 5), pod("b", "Guaranteed", 20, 15)], 0)


@pytest.mark.parametrize("pods", [[], [LOW], [LOW, LOW]])
def test_too_few_or_unnamed_pods(pods):
    with pytest.raises(UsageError, match="unique names"):
        check_sizes(pods, TOLERANCE)


def test_unknown_class_is_rejected():
    with pytest.raises(UsageError, match="besteffort"):
        rank_by_class([pod("a", "besteffort", 0, 1)])


PODS = st.lists(
    st.tuples(
        st.sampled_from(["BestEffort", "Burstable", "Guaranteed"]),
        st.integers(0, 3),
        st.integers(0, 3),
        st.integers(-1, 1),
    ),
    min_size=2,
    max_size=5,
).map(lambda rows: [pod(f"p{i}", *row) for i, row in enumerate(rows)])


@given(PODS, st.sampled_from(list(MODELS)), st.sampled_from(list(MODELS)))
def test_separable_means_that_no_order_fits_both(pods, first_model, second_model):
    first = MODELS[first_model].rank(pods)
    second = MODELS[second_model].rank(pods)
    orders = itertools.permutations([p.name for p in pods])
    fits_both = any(is_consistent(order, first) and is_consistent(order, second) for order in orders)
    assert are_separable(first, second) == (not fits_both)


@given(PODS, st.sampled_from(list(MODELS)), st.randoms(use_true_random=False))
def test_the_order_of_the_input_does_not_matter(pods, name, rng):
    shuffled = list(pods)
    rng.shuffle(shuffled)
    ranked = MODELS[name].rank(pods)
    assert MODELS[name].rank(shuffled) == ranked
    assert sorted(itertools.chain(*ranked)) == sorted(p.name for p in pods)


def less(first, second):
    """The comparison as the kubelet writes it: three comparators, the first that differs decides."""
    is_first_over = first.usage_bytes > first.memory_request_bytes
    is_second_over = second.usage_bytes > second.memory_request_bytes
    if is_first_over != is_second_over:
        return is_first_over
    if first.priority != second.priority:
        return first.priority < second.priority
    return first.usage_bytes - first.memory_request_bytes > second.usage_bytes - second.memory_request_bytes


@given(PODS)
def test_source_model_agrees_with_the_comparators(pods):
    position = {}
    for index, group in enumerate(rank_as_kubelet(pods)):
        for name in group:
            position[name] = index
    for one, other in itertools.permutations(pods, 2):
        assert (position[one.name] < position[other.name]) == less(one, other)
