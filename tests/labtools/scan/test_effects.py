import re

import pytest

from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from labtools.scan.effects import list_effects, read_priority
from tests.labtools.scan.helper import findings

CLASSES = (BEST_EFFORT, BURSTABLE, GUARANTEED)
SMALL = {"name": "a", "resources": {"requests": {"cpu": "100m", "memory": "64Mi"}}}
WHOLE = {"name": "a", "resources": {"limits": {"cpu": "2", "memory": "1Gi"}}}
PRESSURE = "node.kubernetes.io/memory-pressure"


def describe_effects(spec, kind="Pod", **more):
    """Return the effects of an object's only finding, keyed by the word before the colon."""
    body = {"spec": spec, **more} if kind == "Pod" else {"spec": {"template": {"spec": spec}}, **more}
    version = {"Pod": "v1", "Rollout": "argoproj.io/v1alpha1"}.get(kind, "apps/v1")
    value = {"apiVersion": version, "kind": kind, "metadata": {"name": "p", **more.pop("metadata", {})}, **body}
    [finding] = findings(value)
    return dict(text.split(": ", 1) for text in finding.effects)


def numbers(text):
    return [int(number) for number in re.findall(r"(?<![\w.])-?\d+", text)]


def burstable(**more):
    return {"resources": {}, "containers": [SMALL], **more}


# --- cgroup -----------------------------------------------------------------------------------------------------------


def test_a_guaranteed_pod():
    text = describe_effects({"resources": {}, "containers": [WHOLE]})

    assert numbers(text["weight"]) == [1, 79]
    assert numbers(text["OOM score"]) == [1000, -997]
    assert {"slice", "limits at pod level", "CPU manager"} <= text.keys()
    assert not {"eviction", "swap"} & text.keys()


def test_sidecars_and_init_containers_count():
    def container(cpu, **more):
        return {"name": "c", "resources": {"requests": {"cpu": cpu}}, **more}

    text = describe_effects(
        {
            "resources": {},
            "containers": [container("100m")],
            "initContainers": [container("200m", restartPolicy="Always"), container("500m"), container("50m")],
        }
    )

    # max(100 + 200, 200 + 500) = 700m -> 716 shares -> weight 28
    assert numbers(text["weight"]) == [1, 28]
    assert "limits at pod level" not in text


def test_a_pod_that_requests_no_cpu_loses_no_weight():
    text = describe_effects(
        {"resources": {}, "containers": [{"name": "a", "resources": {"requests": {"memory": "64Mi"}}}]}
    )

    assert "weight" not in text
    assert "slice" in text


def test_values_at_pod_level_count():
    both = {"cpu": 2, "memory": "1Gi"}
    spec = {"resources": {"requests": both, "limits": both}, "containers": [{"name": "a"}]}
    text = describe_effects(spec, status={"qosClass": BEST_EFFORT})

    assert numbers(text["weight"]) == [1, 79]
    assert [file in text["limits at pod level"] for file in ("cpu.max", "memory.max")] == [True, True]
    assert not {"CPU manager", "memory manager"} & text.keys()


def test_a_defaulted_block_changes_the_limits():
    spec = {
        "resources": {"requests": {"cpu": 2, "memory": "1Gi"}},
        "containers": [{"name": "a", "resources": {"limits": {"cpu": 1, "memory": "1Gi"}}}],
    }
    text = describe_effects(spec)

    assert numbers(text["limits at pod level"]) == [100000, 100000, 200000, 100000]
    assert "preemption" in text
    assert not {"CPU manager", "memory manager", "weight"} & text.keys()


def test_the_overhead_of_a_runtime_class_counts():
    assert numbers(describe_effects(burstable(overhead={"cpu": "400m"}))["weight"]) == [1, 20]


# --- priority and tolerations -----------------------------------------------------------------------------------------

TREATED = {"OOM score", "memory pressure", "preemption", "swap"}


@pytest.mark.parametrize(
    ("spec", "left"),
    [
        ({}, TREATED),
        # Custom and default PriorityClasses are never critical, whatever their value.
        ({"priorityClassName": "my-highest"}, TREATED),
        ({"priority": 1_000_000_000}, TREATED),
        ({"priorityClassName": "system-cluster-critical"}, {"OOM score", "preemption"}),
        ({"priorityClassName": "system-node-critical"}, set()),
        ({"priority": 2_000_000_000}, {"OOM score", "preemption"}),
        ({"priority": 2_000_001_000}, {"OOM score"}),
        ({"priority": 0, "priorityClassName": "system-node-critical"}, TREATED),
        ({"priority": True, "priorityClassName": ["system-node-critical"]}, TREATED),
    ],
)
def test_critical_pods_are_exempt_from_some_effects(spec, left):
    assert TREATED & describe_effects(burstable(**spec)).keys() == left


def test_a_cluster_critical_pod_makes_room_for_a_node_critical_one():
    text = describe_effects(burstable(priorityClassName="system-cluster-critical"))

    assert "system-node-critical" in text["preemption"]


def test_a_mirror_pod_is_critical():
    metadata = {"annotations": {"kubernetes.io/config.mirror": "x"}}

    assert TREATED & describe_effects(burstable(), metadata=metadata).keys() == {"OOM score"}
    assert TREATED & describe_effects(burstable(priority=0), metadata=metadata).keys() == {"OOM score", "preemption"}


@pytest.mark.parametrize(
    ("toleration", "tolerated"),
    [
        ({"operator": "Exists"}, True),
        ({"key": PRESSURE, "operator": "Exists"}, True),
        ({"key": PRESSURE}, True),
        ({"key": PRESSURE, "operator": "Exists", "effect": "NoSchedule"}, True),
        ({"key": PRESSURE, "operator": "Exists", "effect": "NoExecute"}, False),
        ({"key": PRESSURE, "value": "true"}, False),
        ({"key": "other", "operator": "Exists"}, False),
        ({"key": PRESSURE, "operator": "Gt", "value": "1"}, False),
        ("text", False),
    ],
)
def test_a_pod_that_tolerates_memory_pressure_is_not_rejected(toleration, tolerated):
    assert ("memory pressure" not in describe_effects(burstable(tolerations=[toleration]))) is tolerated


def test_the_pods_of_a_daemon_set_tolerate_memory_pressure():
    assert "memory pressure" not in describe_effects(burstable(), kind="DaemonSet")
    assert "memory pressure" in describe_effects(burstable(), kind="Deployment")


def test_a_node_critical_daemon_set():
    text = describe_effects(burstable(priorityClassName="system-node-critical"), kind="DaemonSet")

    assert set(text) == {"weight", "slice", "quota", "resize"}


# --- managers and swap ------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cpus", "whole"), [(["2"], True), (["500m", "500m"], False), (["1500m"], False), (["1", "500m"], True)]
)
def test_the_static_policy_looks_at_each_container(cpus, whole):
    containers = [{"name": f"c{n}", "resources": {"limits": {"cpu": c, "memory": "1Gi"}}} for n, c in enumerate(cpus)]
    text = describe_effects({"resources": {}, "containers": containers})

    assert ("CPU manager" in text, "memory manager" in text) == (whole, not whole)


@pytest.mark.parametrize(
    ("resources", "swaps"),
    [
        ({"requests": {"memory": "1Gi"}}, True),
        ({"requests": {"memory": "1Gi"}, "limits": {"memory": "2Gi"}}, True),
        ({"limits": {"memory": "1Gi"}}, False),
        ({"requests": {"cpu": "1"}}, False),
        ({"requests": {"memory": 0}, "limits": {"memory": "1Gi"}}, False),
    ],
)
def test_swap_is_for_containers_below_their_memory_limit(resources, swaps):
    assert (
        "swap" in describe_effects({"resources": {}, "containers": [{"name": "a", "resources": resources}]})
    ) is swaps


@pytest.mark.parametrize("wrong", [BURSTABLE, BEST_EFFORT, "nonsense"])
def test_an_invalid_class_has_no_effects(wrong):
    assert bool(list_effects(burstable(), wrong, GUARANTEED)) == (wrong in CLASSES)


def test_standing_survives_any_spec():
    assert read_priority({"tolerations": {"a": 1}, "priority": "9", "priorityClassName": 3}).preempted_by


@pytest.mark.parametrize(
    ("source", "container", "size"),
    [
        ({"medium": "Memory"}, WHOLE, "the node's allocatable memory"),
        ({"medium": "Memory", "sizeLimit": "2Gi"}, WHOLE, "2048 MiB"),
        ({"medium": "Memory", "sizeLimit": "1Gi"}, WHOLE, None),
        ({"medium": "Memory", "sizeLimit": "large"}, WHOLE, None),
        ({"medium": "Memory", "sizeLimit": [1]}, WHOLE, None),
        ({"medium": "Memory"}, SMALL, None),
        ({}, WHOLE, None),
    ],
)
def test_the_size_of_a_memory_volume(source, container, size):
    effects = describe_effects(
        {"resources": {}, "containers": [container], "volumes": [{"name": "shm", "emptyDir": source}]}
    )

    assert effects.get("memory volume") == (size and f"emptyDir shm is sized to {size} instead of 1024 MiB")
