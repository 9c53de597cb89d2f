"""The kernel stage explains values from the kubelet's settings, and still marks those that are wrong."""

import json

import pytest

from lab.results.store import Store
from lab.rules.cgroups import compute_cpu_max
from lab.stages import kernel
from tests.helpers.captures import ROOT, edit_json, edit_text
from tests.helpers.raw import ABSENT, edit_pod, read_capture
from tests.helpers.stored_files import find_files, read_stored_raw

RESULTS = [
    path.with_name("results")
    for path in find_files(ROOT, "experiments/*/CLAIM.md")
    if "stage: kernel" in path.read_text()
]


def load_exclusive(**settings):
    raw = read_stored_raw(ROOT / "experiments/exclusive-cpus", "v1.37.1", "kernel")
    edit_json(raw, "configz.json", lambda data: data["kubeletconfig"].update(settings))
    return raw


def list_unexplained(raw):
    notes = kernel.notes(kernel.STAGE.parse(raw), {})
    return [note.split(": ")[1] for note in notes if note.startswith("not explained")]


@pytest.mark.parametrize("results", RESULTS, ids=lambda path: path.parent.name)
def test_every_value_of_a_stored_experiment_is_explained(results):
    attempts = [attempt for attempt in Store(results).attempts() if attempt.stage == "kernel"]

    assert attempts
    for attempt in attempts:
        assert list_unexplained(attempt.raw()) == []


def test_a_missing_quota_needs_the_static_policy_and_the_gate():
    raw = load_exclusive()
    edit_text(raw, "gates-kubelet.txt", 'CPUs",stage="DEPRECATED"} 1', 'CPUs",stage="DEPRECATED"} 0')

    assert "whole container cpu_max" in list_unexplained(raw)
    assert "whole container cpu_max" in list_unexplained(load_exclusive(cpuManagerPolicy="none"))


def test_pod_level_resources_get_no_exclusive_cpu():
    raw = load_exclusive()
    amounts = {"cpu": "1", "memory": "64Mi"}
    edit_pod(raw, "pods.json", "whole", {"spec.resources": {"requests": amounts, "limits": amounts}})

    assert list_unexplained(raw) == ["whole pod cpu_max", "whole container cpu_max"]


@pytest.mark.parametrize(
    ("settings", "cpu_max", "is_explained"),
    [
        ({}, "max 100000", False),
        ({"cpuCFSQuota": False}, "max 100000", True),
        ({"cpuCFSQuota": False}, "50000 100000", False),
        ({"cpuCFSQuotaPeriod": "50ms"}, "25000 50000", True),
        ({"cpuCFSQuotaPeriod": "50ms"}, "50000 100000", False),
        ({"cpuCFSQuotaPeriod": "20ms"}, "20000 40000", True),
        ({"cpuCFSQuotaPeriod": "1s"}, "500000 1000000", True),
    ],
)
def test_the_quota_of_half_a_cpu(settings, cpu_max, is_explained):
    raw = load_exclusive(**settings)
    raw["cgroups.jsonl"] = raw["cgroups.jsonl"].replace("50000 100000", cpu_max)

    assert list_unexplained(raw) == ([] if is_explained else ["with-sibling container fraction cpu_max"])


def test_a_quota_is_at_least_a_millisecond():
    assert compute_cpu_max(40, 20_000) == "1000 20000"


@pytest.mark.parametrize(
    ("settings", "weight"),
    [
        ({"reservedSystemCPUs": "0,2-4", "kubeReserved": {"cpu": "1"}}, 79),
        ({"reservedSystemCPUs": "", "kubeReserved": {"cpu": "4"}, "systemReserved": {"cpu": "200m"}}, 71),
        ({"enforceNodeAllocatable": ["none"]}, 235),
    ],
)
def test_reserved_cpus_lower_the_weight_of_kubepods(settings, weight):
    notes = kernel.notes(kernel.STAGE.parse(load_exclusive(**settings)), {})

    assert notes[-1] == f"not explained: kubepods.slice cpu_weight: 196, formula gives {weight}"


@pytest.mark.parametrize("fields", [{"status.phase": "Failed"}, {"spec.nodeName": ABSENT}])
def test_a_pod_that_the_kubelet_does_not_run_adds_no_weight(fields):
    raw = load_exclusive()
    edit_pod(raw, "pods.json", "no-limit", fields)

    assert list_unexplained(raw) == ["kubepods-burstable.slice cpu_weight"]


def test_reserved_memory_shows_the_limit_of_all_pods():
    raw = read_capture("kernel")
    assert kernel.notes(kernel.STAGE.parse(raw), {}) == []
    config = {"kubeletconfig": {"systemReserved": {"memory": "1Gi"}}}

    (note,) = kernel.notes(kernel.STAGE.parse(raw | {"configz.json": json.dumps(config)}), {})

    assert note.endswith(" MiB (memory.max of kubepods.slice)")
