"""A local node has the CPUs that were asked for."""

from unittest.mock import Mock

import pytest

from lab.core.model import NodeFault, UsageError
from lab.nodes.contract import NodeOptions
from lab.nodes.local import kernel
from lab.nodes.local import provider as local


def test_a_node_with_another_number_of_cpus_is_an_error():
    host = Mock()
    host.run.return_value.stdout = "8\n"
    local._set_up(host, NodeOptions(vcpus=8))
    with pytest.raises(NodeFault, match="booted with 8 CPUs instead of 12"):
        local._set_up(host, NodeOptions(vcpus=12))


def test_a_prebuilt_kernel_is_asked_for_its_own_limit(tmp_path, monkeypatch):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    linux = tmp_path / "linux"
    linux.write_text("#!/bin/sh\necho CONFIG_NR_CPUS=16\n")
    linux.chmod(0o755)
    monkeypatch.setattr(kernel, "find", lambda cache, artifacts: (linux, tmp_path / "uml.xz"))
    monkeypatch.setattr(local.LocalProvider, "_ensure_kernel", lambda self: linux)

    local.LocalProvider(tmp_path, tmp_path, NodeOptions(vcpus=16), print).check_cpus()
    with pytest.raises(UsageError, match="16 CPUs at most, not 17"):
        local.LocalProvider(tmp_path, tmp_path, NodeOptions(vcpus=17), print).check_cpus()
