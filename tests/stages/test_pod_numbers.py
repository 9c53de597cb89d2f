"""The computed cgroup settings of pods of every shape, compared with a real kubelet (v1.36.5)."""

import json

import pytest

from lab.experiment.loading import read_experiment
from lab.parsers.node import parse_snapshot
from lab.stages import kernel
from tests.helpers.captures import ROOT

FOLDER = ROOT / "tests" / "data" / "captures" / "shapes"
RAW = {path.name: path.read_text() for path in FOLDER.iterdir() if path.is_file()}
SNAPSHOT = parse_snapshot(RAW)
PODS = kernel.STAGE.view(SNAPSHOT)["pods"]


def test_every_number_matches_the_formulas():
    assert kernel.STAGE.view(SNAPSHOT)["mismatches"] == []
    assert not [note for note in kernel.notes(SNAPSHOT, {}) if "not explained" in note]


@pytest.mark.parametrize(
    ("name", "weight", "cpu_max", "memory_mib"),
    [
        # An explicit zero request is not defaulted to the limit.
        ("zero-request", 1, "100000 100000", 64),
        # 100m + 20m + sidecar 50m, but the init container requests 300m; limits 700m; 128 + 32 + 64 MiB.
        ("with-sidecar", 12, "70000 100000", 224),
        # The pod requests 400m; one container has no limit, so the pod has none.
        ("pod-requests-only", 16, "max 100000", None),
        # Memory is the pod's, CPU the containers': 300m, 800m.
        ("pod-memory-only", 12, "80000 100000", 500),
        ("overhead", 14, "75000 100000", 248),
    ],
)
def test_numbers_of_the_pod(name, weight, cpu_max, memory_mib):
    pod = PODS[name]["pod"]

    assert (pod["cpu_weight"], pod["cpu_max"]) == (weight, cpu_max)
    assert pod["memory_max"] == ("max" if memory_mib is None else str(memory_mib << 20))


def test_every_container_is_read_including_terminated_ones():
    containers = PODS["with-sidecar"]["containers"]

    weights = {name: (part["kind"], part["cpu_weight"]) for name, part in containers.items()}
    assert weights == {
        "web": ("container", 17),
        "log": ("container", 6),
        "setup": ("init", 40),
        "proxy": ("sidecar", 11),
    }
    assert all(part["oom_score_adj"] is not None for part in containers.values())


def test_the_pods_are_those_of_the_manifest(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "web.yaml").write_text(RAW["web.yaml"])
    stored = {item["metadata"]["name"] for item in json.loads(RAW["pods.json"])["items"]}

    assert set(read_experiment(tmp_path).pods) == set(PODS) == stored - {"critical"}
