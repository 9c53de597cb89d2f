"""Kubelet settings: the configured values, and those that the kubelet reports."""

import json

import pytest

from lab.core.model import NodeError
from lab.kubernetes.kubelet.settings import build_kubelet_config, check_config_applied


def test_the_kubelet_must_report_every_setting():
    config = build_kubelet_config({"MemoryQoS": True}, {"syncFrequency": "5m", "maxPods": 20}, {"maxPods": 30})
    reported = {name: value for name, value in config.items() if name not in ("apiVersion", "kind")}
    # As a kubelet reports it: normalized durations, and additional defaults.
    reported |= {
        "syncFrequency": "5m0s",
        "evictionHard": {"memory.available": "100Mi", "nodefs.available": "5%"},
        "port": 1,
    }
    check_config_applied("node", config, json.dumps({"kubeletconfig": reported}))
    reported["maxPods"] = 110
    with pytest.raises(NodeError, match="maxPods is 110, not 30"):
        check_config_applied("node", config, json.dumps({"kubeletconfig": reported}))
    # The kubelet ignores unknown fields.
    with pytest.raises(NodeError, match="maxPod is None, not 1"):
        check_config_applied("node", {"maxPod": 1}, json.dumps({"kubeletconfig": reported}))


def test_the_gates_of_a_cell_are_added_to_those_of_the_configuration():
    config = build_kubelet_config({"A": True}, {"featureGates": {"A": False, "B": True}})
    assert config["featureGates"] == {"A": True, "B": True}
