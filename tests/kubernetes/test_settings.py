"""Feature gates and kubelet settings: the configured values, and those that the components report."""

from __future__ import annotations

import json

import pytest

from lab.core.model import Cell, Gate, NodeError
from lab.kubernetes.settings import build_kubelet_config, check_config_applied, check_gates_applied, resolve_gates


def cell(*gates, version="v1.37.1"):
    return Cell(distro="upstream", version=version, gates=tuple(Gate.parse(gate) for gate in gates))


def test_disabling_a_feature_gate_disables_its_dependents():
    both = cell("PodLevelResources=false", "PodLevelResourceManagers=true@kubelet")
    assert resolve_gates(both, "apiserver") == {
        "PodLevelResources": False,
        "InPlacePodLevelResourcesVerticalScaling": False,
        "PodLevelResourceManagers": False,
        "PodLevelResourcesFixKubeletQOSClass": False,
        "PodLevelResourcesFixDefaulting": False,
    }
    assert resolve_gates(both, "kubelet")["PodLevelResourceManagers"] is True, "an explicit feature gate is kept"
    assert list(resolve_gates(cell("PodLevelResources=false", version="v1.34.12"), "kubelet")) == ["PodLevelResources"]
    assert resolve_gates(cell("PodLevelResources=false@kubelet"), "apiserver") == {}


def test_a_feature_gate_that_was_not_applied_is_an_error():
    metrics = 'kubernetes_feature_enabled{name="MemoryQoS",stage="ALPHA"} 0\n'
    check_gates_applied(cell("MemoryQoS=false"), "kubelet", metrics)
    with pytest.raises(NodeError, match=r"MemoryQoS=True.* metrics .*False"):
        check_gates_applied(cell("MemoryQoS=true"), "kubelet", metrics)
    with pytest.raises(NodeError, match="metrics report None"):
        check_gates_applied(cell("Other=true"), "kubelet", metrics)


def test_the_kubelet_must_report_every_setting():
    config = build_kubelet_config(cell("MemoryQoS=true"), {"syncFrequency": "5m", "maxPods": 20}, {"maxPods": 30})
    reported = {name: value for name, value in config.items() if name not in ("apiVersion", "kind")}
    # As a kubelet reports it: normalized durations, and additional defaults.
    reported |= {
        "syncFrequency": "5m0s",
        "evictionHard": {"memory.available": "2Gi", "nodefs.available": "5%"},
        "port": 1,
    }
    check_config_applied("node", config, json.dumps({"kubeletconfig": reported}))
    reported["maxPods"] = 110
    with pytest.raises(NodeError, match="maxPods is 110, not 30"):
        check_config_applied("node", config, json.dumps({"kubeletconfig": reported}))
    # The kubelet ignores unknown fields.
    with pytest.raises(NodeError, match="maxPod is None, not 1"):
        check_config_applied("node", {"maxPod": 1}, json.dumps({"kubeletconfig": reported}))
