"""What k3s cannot do is refused before there is a node. tests/e2e/test_k3s_machines.py has whole runs."""

from __future__ import annotations

import pytest

from lab.core.model import Cell, Gate, UsageError
from lab.kubernetes import Kubernetes


def test_a_gate_for_one_half_of_the_process_is_refused(tmp_path, scripts):
    k3s = Kubernetes(cache=tmp_path, artifacts=None, node_scripts=scripts, progress=print)
    gate = Gate.parse("PodLevelResourcesFixKubeletQOSClass=false@kubelet")
    with pytest.raises(UsageError, match="one process"):
        k3s.prepare(Cell(distro="k3s", version="v1.37.1", gates=(gate,)), "digitalocean")
