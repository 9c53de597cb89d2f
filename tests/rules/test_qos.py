"""Classes by example, worked out from ComputePodQOS in pkg/apis/core/helper/qos/qos.go, v1.34.4 to v1.37.2."""

import pytest

from lab.core.model import ParseError
from lab.rules.defaults import read_pod
from lab.rules.qos import (
    DEFAULTING_GATE,
    FIX_GATE,
    POD_LEVEL_GATE,
    Behaviour,
    classify,
    select_behaviour,
    select_stored_behaviour,
)

BEFORE = Behaviour.BEFORE_1_34
SHADOWS = Behaviour.EMPTY_BLOCK_SHADOWS
FIXED = Behaviour.FIXED
FIX_OFF = Behaviour.FIX_OFF
EARLY = Behaviour.FIXED_EARLY_DEFAULTS
ABSENT = object()


def resources(requests=None, limits=None):
    result = {}
    for key, text in (("requests", requests), ("limits", limits)):
        if text is not None:
            cpu, memory = text.split("/")
            result[key] = {"cpu": cpu, "memory": memory}
    return result


def pod(*containers, block=ABSENT, **more):
    spec = {"containers": [{"name": f"c{i}", "resources": r} for i, r in enumerate(containers)], **more}
    if block is not ABSENT:
        spec["resources"] = block
    return spec


BURST = resources("100m/256Mi", "500m/512Mi")
GUARD = resources("200m/256Mi", "200m/256Mi")
ARTICLE = {
    "ctl-burstable": (pod(BURST), ("Burstable", "Burstable", "Burstable")),
    "emp-burstable": (pod(BURST, block={}), ("Burstable", "BestEffort", "Burstable")),
    "ctl-guaranteed": (pod(GUARD), ("Guaranteed", "Guaranteed", "Guaranteed")),
    "emp-guaranteed": (pod(GUARD, block={}), ("Guaranteed", "BestEffort", "Guaranteed")),
    "plr-burstable": (pod({}, block=BURST), ("BestEffort", "Burstable", "Burstable")),
    "be": (pod({}), ("BestEffort", "BestEffort", "BestEffort")),
}


@pytest.mark.parametrize("name", ARTICLE)
def test_the_six_pods_of_the_article(name):
    spec, expected = ARTICLE[name]
    assert tuple(classify(spec, behaviour) for behaviour in (BEFORE, SHADOWS, FIXED)) == expected


@pytest.mark.parametrize(
    ("minor", "pod_level", "fix", "behaviour"),
    [
        (31, True, True, BEFORE),
        (32, False, False, BEFORE),
        (33, True, False, SHADOWS),
        (34, True, True, SHADOWS),
        (36, True, True, SHADOWS),
        (36, False, True, BEFORE),
        (37, True, True, FIXED),
        (37, True, False, SHADOWS),
        (37, False, True, BEFORE),
        (38, True, True, FIXED),
    ],
)
def test_behaviour_for_pods_that_were_read_back(minor, pod_level, fix, behaviour):
    assert select_stored_behaviour(minor, pod_level, fix) is behaviour


@pytest.mark.parametrize(
    ("minor", "gates", "behaviour"),
    [
        (31, {POD_LEVEL_GATE: True}, BEFORE),
        (33, {}, BEFORE),
        (33, {POD_LEVEL_GATE: True}, SHADOWS),
        (34, {}, SHADOWS),
        (36, {}, SHADOWS),
        (36, {FIX_GATE: True, DEFAULTING_GATE: True}, SHADOWS),
        (36, {POD_LEVEL_GATE: False}, BEFORE),
        (37, {}, FIXED),
        (37, {"AnotherGate": False}, FIXED),
        (37, {FIX_GATE: False}, FIX_OFF),
        (37, {DEFAULTING_GATE: False}, EARLY),
        (37, {FIX_GATE: False, DEFAULTING_GATE: False}, SHADOWS),
        (37, {POD_LEVEL_GATE: False, FIX_GATE: True}, BEFORE),
        (38, {}, Behaviour.SINCE_1_38),
        (40, {}, Behaviour.SINCE_1_38),
    ],
)
def test_behaviour_by_version_and_gates(minor, gates, behaviour):
    assert select_behaviour(minor, gates) is behaviour


def test_labels_are_those_of_the_tables():
    labels = [behaviour.label for behaviour in (BEFORE, SHADOWS, FIXED, FIX_OFF)]
    assert labels == ["<= 1.33", "1.34-1.36", "1.37+", "1.37+ with the fix off"]
    assert len({behaviour.label for behaviour in Behaviour}) == len(Behaviour)


EMPTY_SHAPES = [
    {},
    {"requests": {}},
    {"limits": {}},
    {"requests": {}, "limits": {}},
    {"requests": None},
    {"claims": []},
]


@pytest.mark.parametrize("block", EMPTY_SHAPES)
def test_every_empty_shape_shadows_before_the_fix_only(block):
    assert classify(pod(GUARD, block=block), SHADOWS) == "BestEffort"
    assert classify(pod(GUARD, block=block), FIX_OFF) == "BestEffort"
    assert classify(pod(GUARD, block=block), FIXED) == "Guaranteed"
    assert classify(pod(GUARD, block=block), EARLY) == "Guaranteed"
    assert classify(pod(GUARD, block=block), BEFORE) == "Guaranteed"


def test_a_null_block_counts_as_absent():
    assert classify(pod(GUARD, block=None), SHADOWS) == "Guaranteed"
    assert classify(pod(BURST, block=None), FIXED) == "Burstable"


@pytest.mark.parametrize("block", [{"requests": {"cpu": "0"}}, resources("0/0", "0/0"), {"requests": {"memory": 0}}])
def test_zero_quantities_set_the_pod_level_block_but_do_not_count_for_the_class(block):
    assert read_pod(pod({}, block=block)).filled_block is not None
    assert classify(pod({}, block=block), SHADOWS) == "BestEffort"
    assert classify(pod({}, block=block), FIXED) == "BestEffort"
    assert classify(pod({}, block=block), FIX_OFF) == "BestEffort"


def test_huge_pages_set_the_block_but_have_no_class():
    block = {"requests": {"hugepages-2Mi": "4Mi"}, "limits": {"hugepages-2Mi": "4Mi"}}
    assert read_pod(pod({}, block=block)).filled_block is not None
    assert classify(pod({}, block=block), FIXED) == "BestEffort"


def test_other_pod_level_names_do_not_set_the_block():
    block = {"requests": {"ephemeral-storage": "1Gi"}}
    assert read_pod(pod(GUARD, block=block)).filled_block is None
    assert classify(pod(GUARD, block=block), SHADOWS) == "BestEffort"
    assert classify(pod(GUARD, block=block), FIXED) == "Guaranteed"


@pytest.mark.parametrize(
    ("block", "expected"),
    [
        (resources("1/1Gi", "1/1Gi"), "Guaranteed"),
        (resources(None, "1/1Gi"), "Guaranteed"),
        (resources("1/1Gi"), "Burstable"),
        (resources("500m/1Gi", "1/1Gi"), "Burstable"),
        ({"limits": {"cpu": "1"}}, "Burstable"),
        ({"limits": {"memory": "1Gi"}}, "Burstable"),
        (resources("1000m/1024Mi", "1/1Gi"), "Guaranteed"),
    ],
)
@pytest.mark.parametrize("behaviour", [SHADOWS, FIXED])
def test_real_pod_level_blocks(block, expected, behaviour):
    assert classify(pod({}, block=block), behaviour) == expected


@pytest.mark.parametrize(
    ("container", "expected"),
    [
        ({}, "BestEffort"),
        ({"requests": {"cpu": "0", "memory": "0"}}, "BestEffort"),
        ({"limits": {"cpu": "0"}}, "BestEffort"),
        ({"requests": {"ephemeral-storage": "1Gi"}}, "BestEffort"),
        ({"limits": {"hugepages-2Mi": "4Mi"}}, "BestEffort"),
        ({"requests": {"cpu": "1"}}, "Burstable"),
        ({"limits": {"cpu": "1"}}, "Burstable"),
        ({"limits": {"memory": "1Gi"}}, "Burstable"),
        (resources("1/1Gi"), "Burstable"),
        (resources(None, "1/1Gi"), "Guaranteed"),
        (resources("1/1Gi", "1/1Gi"), "Guaranteed"),
        (resources("0.1/1Gi", "100m/1024Mi"), "Guaranteed"),
        (resources("1/1Gi", "1/2Gi"), "Burstable"),
        (resources("1/1Gi", "2/1Gi"), "Burstable"),
        (resources("0/1Gi", "1/1Gi"), "Burstable"),
        ({"requests": {"cpu": None}, "limits": {"cpu": 1, "memory": "1Gi"}}, "Guaranteed"),
        (
            {"requests": {"cpu": 0.5, "memory": 1048576}, "limits": {"cpu": "500m", "memory": "1Mi"}},
            "Guaranteed",
        ),
        (resources("999u/1Gi", "1m/1Gi"), "Guaranteed"),
        ({**GUARD, "limits": {**GUARD["limits"], "ephemeral-storage": "1Gi"}}, "Guaranteed"),
    ],
)
@pytest.mark.parametrize("behaviour", list(Behaviour))
def test_one_container(container, expected, behaviour):
    assert classify(pod(container), behaviour) == expected


def test_containers_are_combined():
    assert classify(pod(GUARD, resources(None, "1/1Gi")), FIXED) == "Guaranteed"
    assert classify(pod(GUARD, {}), FIXED) == "Burstable"
    assert classify(pod({}, {}), FIXED) == "BestEffort"
    assert classify(pod({}, BURST), FIXED) == "Burstable"


def test_sums_that_cancel_are_still_burstable():
    first = resources("1/1Gi", "2/1Gi")
    second = resources("2/1Gi", "2/1Gi")
    assert classify(pod(first, second), FIXED) == "Burstable"


def test_init_containers_and_sidecars_count_and_ephemeral_containers_do_not():
    init = [{"name": "i", "resources": {}}]
    sidecar = [{"name": "s", "restartPolicy": "Always", "resources": {"requests": {"cpu": "1m"}}}]
    assert classify(pod(GUARD, initContainers=init), FIXED) == "Burstable"
    assert classify(pod({}, initContainers=sidecar), FIXED) == "Burstable"
    assert classify(pod({}, initContainers=[{"name": "i", "resources": GUARD}]), FIXED) == "Burstable"
    assert classify(pod(GUARD, initContainers=[{"name": "i", "resources": GUARD}]), FIXED) == "Guaranteed"
    assert classify(pod(GUARD, ephemeralContainers=[{"name": "e"}]), FIXED) == "Guaranteed"
    assert classify(pod({}, ephemeralContainers=[{"name": "e", "resources": GUARD}]), FIXED) == "BestEffort"


def test_no_containers():
    assert classify({}, FIXED) == "BestEffort"
    assert classify({"containers": [{"name": "c"}]}, BEFORE) == "BestEffort"


def test_a_block_with_only_requests_is_defaulted_since_1_37():
    # defaultPodLevelLimits, pkg/api/pod/util.go: every container has the limit.
    spec = pod(resources(None, "1/1Gi"), resources(None, "1/1Gi"), block=resources("2/2Gi"))
    classes = [classify(spec, behaviour) for behaviour in (BEFORE, SHADOWS, EARLY)]
    assert classes == ["Guaranteed", "Burstable", "Burstable"]
    assert [classify(spec, behaviour) for behaviour in (FIXED, FIX_OFF)] == ["Guaranteed", "Guaranteed"]


def test_a_block_with_only_a_zero_request_is_defaulted_since_1_37():
    # defaultPodLevelRequests: memory from the container. Up to 1.36 defaultPodRequests needs a limit to begin.
    spec = pod({"requests": {"memory": "64Mi"}}, block={"requests": {"cpu": "0"}})
    assert [classify(spec, behaviour) for behaviour in (SHADOWS, FIXED)] == ["BestEffort", "Burstable"]
    # ... and huge pages of a container are such a limit (defaultHugePagePodLimits runs first).
    spec["containers"][0]["resources"]["limits"] = {"hugepages-2Mi": "2Mi"}
    assert [classify(spec, behaviour) for behaviour in (SHADOWS, FIXED)] == ["Burstable", "Burstable"]


def test_container_below_its_own_limit_in_sum_only():
    # An API server rejects it. Up to 1.36 the rule compares sums, since 1.37 container by container.
    spec = pod(resources("2/1Gi", "1/1Gi"), resources("1/1Gi", "2/1Gi"))
    assert classify(spec, SHADOWS) == "Guaranteed"
    assert classify(spec, FIXED) == "Burstable"


def test_limit_range_defaults_the_containers_but_not_an_empty_block():
    limit_ranges = [{"spec": {"limits": [{"type": "Container", "default": {"cpu": "1", "memory": "1Gi"}}]}}]
    assert {classify(pod({}), behaviour, limit_ranges) for behaviour in Behaviour} == {"Guaranteed"}
    classes = [classify(pod({}, block={}), behaviour, limit_ranges) for behaviour in (BEFORE, SHADOWS, FIXED, FIX_OFF)]
    assert classes == ["Guaranteed", "BestEffort", "Guaranteed", "BestEffort"]


def test_limit_range_affects_the_block_only_since_1_37():
    limit_ranges = [{"spec": {"limits": [{"type": "Container", "defaultRequest": {"cpu": "1"}}]}}]
    spec = pod({}, block=resources(None, "2/2Gi"))
    classes = [classify(spec, behaviour, limit_ranges) for behaviour in (SHADOWS, EARLY, FIXED)]
    assert classes == ["Guaranteed", "Guaranteed", "Burstable"]


@pytest.mark.parametrize(
    "spec",
    [
        {"containers": {}},
        {"containers": ["c"]},
        {"containers": [{"resources": []}]},
        {"containers": [{"resources": {"limits": ["cpu"]}}]},
        {"containers": [{"resources": {"requests": {"cpu": "lots"}}}]},
        {"containers": [], "resources": []},
        {"containers": [], "resources": "{}"},
        {"containers": [], "resources": {"limits": {"cpu": "lots"}}},
    ],
)
def test_malformed_specs_are_rejected(spec):
    with pytest.raises(ParseError):
        classify(spec, SHADOWS)
