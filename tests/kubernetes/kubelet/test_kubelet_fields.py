"""An unknown field of the kubelet configuration is an error, whatever its value."""

import json
from unittest.mock import MagicMock

import pytest

from lab.core.model import Cell, CommandError, NodeError, NodeFault
from lab.kubernetes.binaries.releases import KNOWN
from lab.kubernetes.k3s import K3s
from lab.kubernetes.kubelet.kubelet_fields import LAST_LISTED_MINOR, explain_unknown_fields, find_unlisted_fields
from lab.kubernetes.upstream.distribution import Installation
from lab.nodes.host import Completed
from tests.conftest import ROOT

START = "Starting lab-kubelet.service - /opt/lab/bin/kubelet...\n"
LENIENT = (
    'I1226 09:40:01.000000     412 codec.go:99] "Using lenient decoding as strict decoding failed" '
    'err="strict decoding error: unknown field \\"cpuCfsQuota\\", unknown field \\"reservedMemory[0].numanode\\""\n'
)
FAILURE = (
    'E1226 09:40:02.000000     412 run.go:72] "command failed" err="invalid configuration"\n'
    "lab-kubelet.service: Main process exited, code=exited, status=1/FAILURE\n"
)


def start_kubelet(folder, log, *, exits=False):
    def run(command):
        if exits and "kubelet_start.sh" in command.format():
            raise CommandError("exit 1")
        result = "success" if "containerd" in command.argv else "exit-code"
        output = {"journalctl": log, "systemctl": result}.get(command.argv[0], "")
        return Completed(exit_status=0, stdout=output, stderr="", seconds=0)

    node = MagicMock(folder=folder, local_address="192.0.2.1")
    node.host.run = run
    installation = Installation(node, MagicMock(), Cell(distro="upstream", version="v1.37.1"), {"cpuCfsQuota": False})
    installation.apply_kubelet_settings()


def test_the_fields_in_the_kubelets_log_are_an_error_with_suggestions(tmp_path):
    with pytest.raises(NodeError) as caught:
        start_kubelet(tmp_path, START + LENIENT)
    assert caught.type is NodeError
    assert "cpuCfsQuota (did you mean cpuCFSQuota?)" in str(caught.value)
    assert "reservedMemory[0].numanode (did you mean reservedMemory.numaNode?)" in str(caught.value)


def test_a_kubelet_that_exits_with_an_unknown_field_has_not_refused_its_configuration(tmp_path):
    with pytest.raises(NodeFault, match="no configuration field cpuCfsQuota") as caught:
        start_kubelet(tmp_path, START + LENIENT + FAILURE, exits=True)
    assert caught.type is NodeFault


def test_the_fields_of_an_earlier_start_are_not_reported_again(tmp_path):
    with pytest.raises(NodeFault, match=r"^kubelet exited: .*invalid configuration"):
        start_kubelet(tmp_path, START + LENIENT + START + FAILURE, exits=True)


@pytest.mark.parametrize(
    ("settings", "minor", "unknown"),
    [
        ({"cpuCFSQuota": False, "podsPerCore": 0, "reservedSystemCPUs": "", "tracing": {}}, 34, []),
        ({"evictionSoft": {"memory.available": "1Gi"}, "reservedMemory": [{"limits": {"memory": "1Gi"}}]}, 34, []),
        ({"cpuCfsQuota": False, "nothing": {"nested": 0}}, 37, ["cpuCfsQuota", "nothing"]),
        ({"memorySwap": {"swapBehaviour": ""}}, 37, ["memorySwap.swapBehaviour"]),
        ({"reservedMemory": [{"numanode": 0}, {"numanode": 1}]}, 37, ["reservedMemory.numanode"]),
        ({"memoryReservationPolicy": ""}, 35, ["memoryReservationPolicy"]),
        ({"memoryReservationPolicy": ""}, 36, []),
    ],
)
def test_fields_are_looked_up_by_version(settings, minor, unknown):
    assert find_unlisted_fields(settings, minor) == unknown


def test_a_field_of_a_later_version_is_known_if_its_kubelet_reports_it():
    settings = {"future": False, "futur": False}
    assert find_unlisted_fields(settings, LAST_LISTED_MINOR + 1, {"future": False}) == ["futur"]


def test_a_field_that_resembles_no_other_gets_no_suggestion():
    assert "field nothing; correct" in explain_unknown_fields(["nothing"], "v1.37.1", 37)


@pytest.mark.parametrize("version", KNOWN["upstream"])
def test_the_list_has_every_field_that_a_real_kubelet_reported(version):
    minor = Cell(distro="upstream", version=version).minor
    path = min(ROOT.glob(f"results/_reference/upstream-v1.{minor}.*/class/*/raw/configz.json"))
    assert minor <= LAST_LISTED_MINOR
    assert find_unlisted_fields(json.loads(path.read_text())["kubeletconfig"], minor) == []


def test_k3s_is_not_started_with_an_unknown_field(scripts):
    node = MagicMock()
    node.host.run.side_effect = AssertionError("a command was sent")
    with pytest.raises(NodeError, match=r"cpuCfsQuota \(did you mean cpuCFSQuota\?\)"):
        K3s(MagicMock(), scripts, lambda: "amd64").install(
            node, Cell(distro="k3s", version="v1.37.1+k3s1"), {"cpuCfsQuota": False}
        )
