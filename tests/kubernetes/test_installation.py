"""An installation runs its checks, applies its restrictions and stops what it replaces. The machine is a fake."""

import itertools
import json
import stat

import pytest

from lab.core.model import (
    GATED_COMPONENTS,
    Cell,
    DiskFull,
    Gate,
    NodeError,
    NodeFault,
    UsageError,
    WaitTimeout,
    mask_secrets,
)
from lab.experiment.program import Program
from lab.kubernetes import Kubernetes
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.kubelet.kubelet_fields import LAST_LISTED_MINOR, LENIENT_DECODING
from lab.kubernetes.upstream import distribution, pod_network
from lab.kubernetes.upstream.program import start_program
from lab.nodes.contract import Node
from lab.nodes.local import processes
from tests.helpers.captures import EXPERIMENT
from tests.kubernetes.fake_machine import FakeApi, FakeMachine, get_binaries

UPSTREAM = Cell(distro="upstream", version="v1.37.1")
K3S = Cell(distro="k3s", version="v1.37.1+k3s1")
UNKNOWN_FIELD = f'"{LENIENT_DECODING}" err="unknown field \\"podsPerCor\\""\n'

each_distro = pytest.mark.parametrize("cell", [UPSTREAM, K3S], ids=["upstream", "k3s"])


@pytest.fixture
def machine(monkeypatch):
    machine = FakeMachine()
    ports = itertools.count(20000)
    monkeypatch.setattr("time.sleep", machine.sleep)
    monkeypatch.setattr("time.monotonic", lambda: machine.now_s)
    monkeypatch.setattr(processes, "start", machine.start_process)
    monkeypatch.setattr(Releases, "get", get_binaries)
    monkeypatch.setattr(distribution, "LocalHost", lambda: machine)
    monkeypatch.setattr(distribution, "Api", lambda url, folder: FakeApi(machine, url))
    monkeypatch.setattr(distribution, "find_free_ports", lambda count: [next(ports) for _ in range(count)])
    monkeypatch.setattr(distribution, "read_known_gates", lambda binary: {"MemoryQoS"})
    monkeypatch.setattr(distribution, "accepts_unlisted_gate", lambda binary, gate, version: False)
    return machine


@pytest.fixture
def installer(machine, tmp_path):
    return Kubernetes(cache=tmp_path, artifacts=None, node_scripts={}, progress=print)


@pytest.fixture
def install(installer, machine, tmp_path):
    node = Node(id="node", provider="local", host=machine, folder=tmp_path, facts={}, local_address="192.0.2.1")

    def install(cell=UPSTREAM, kubelet=None, **options):
        return installer.install(node, cell, kubelet or {}, **options)

    return install


def test_a_gate_is_checked_before_a_node_starts(installer):
    with pytest.raises(UsageError, match="did you mean MemoryQoS"):
        installer.prepare(UPSTREAM.with_change("MemoryQos=true"))


def test_the_gate_of_a_step_is_checked(install):
    cluster = install()
    with pytest.raises(UsageError, match="did you mean MemoryQoS"):
        cluster.swap("kubelet", "MemoryQos=true", {})


@each_distro
def test_a_setting_that_the_kubelet_did_not_apply_is_an_error(install, machine, cell):
    machine.ignored_settings.add("maxPods")
    with pytest.raises(NodeError, match=r"not applied .*maxPods is None, not 20"):
        install(cell, {"maxPods": 20})


@each_distro
@pytest.mark.parametrize("component", ["apiserver", "kubelet"])
def test_a_component_of_another_version_is_an_error(install, machine, cell, component):
    machine.versions[component] = "v1.36.5"
    with pytest.raises(NodeError, match=rf"the {component} reports version v1\.36\.5, expected v1\.37\.1"):
        install(cell)


@each_distro
def test_another_build_of_the_kubelet_is_an_error(install, machine, cell):
    machine.kubelet_checksum = "0" * 64
    with pytest.raises(NodeError, match="differs from the node's"):
        install(cell)


def test_an_upgraded_kubelet_is_compared_with_its_own_release(install):
    cluster = install().swap("kubelet", "v1.37.2", {})
    assert cluster.environment.shown["kubelet"] == "v1.37.2"


@pytest.mark.parametrize("component", GATED_COMPONENTS)
def test_a_gate_that_a_component_did_not_apply_is_an_error(install, machine, component):
    machine.ignoring_gates.add(component)
    cell = Cell(distro="upstream", version="v1.37.1", gates=(Gate.parse("MemoryQoS=true"),))
    with pytest.raises(NodeError, match=f"the {component} was given MemoryQoS=True"):
        install(cell)


def test_an_unknown_field_stops_the_installation(install, machine):
    machine.journal = UNKNOWN_FIELD
    with pytest.raises(NodeError, match="no configuration field podsPerCor"):
        install(UPSTREAM, {"podsPerCor": 0})


def test_an_unknown_field_stops_a_step(install, machine):
    cluster = install()
    machine.journal = UNKNOWN_FIELD
    with pytest.raises(NodeError, match="no configuration field podsPerCor"):
        cluster.swap("kubelet", "", {"podsPerCor": 0})


def test_a_later_k3s_must_report_a_field_that_is_not_listed(install, machine):
    version = f"v1.{LAST_LISTED_MINOR + 1}.0"
    machine.versions = {"apiserver": version, "kubelet": version}
    machine.ignored_settings.add("futur")
    with pytest.raises(NodeError, match="no configuration field futur;"):
        install(Cell(distro="k3s", version=f"{version}+k3s1"), {"future": False, "futur": False})


def test_k3s_refuses_real_images(install):
    with pytest.raises(AssertionError, match="real images"):
        install(K3S, isolated=True)


def test_k3s_refuses_to_change_one_component(install):
    with pytest.raises(UsageError, match="one process"):
        install(K3S).swap("kubelet", "v1.37.2", {})


@each_distro
def test_a_node_that_never_becomes_ready_is_an_error(install, machine, cell):
    machine.is_ready = False
    with pytest.raises(WaitTimeout, match="did not become ready"):
        install(cell)


def test_an_exit_ends_the_wait_for_the_node(install, machine):
    machine.is_ready = False
    machine.unit_states["lab-kubelet"] = "failed"
    with pytest.raises(NodeFault, match=r"^kubelet exited"):
        install()


def test_an_exit_ends_the_wait_for_the_api_server(install, machine):
    machine.crashing.add("kube-apiserver")
    with pytest.raises(NodeFault, match=r"^apiserver exited: panic: crashed"):
        install()


@pytest.mark.matrix
@pytest.mark.parametrize("state", ["failed", "inactive", "activating"])
@pytest.mark.parametrize(("cell", "unit"), [(UPSTREAM, "lab-kubelet"), (UPSTREAM, "containerd"), (K3S, "k3s")])
def test_a_unit_that_is_not_active_fails_both_checks(install, machine, cell, unit, state):
    cluster = install(cell)
    cluster.check_node(EXPERIMENT)
    machine.unit_states[unit] = state
    message = f"^{unit.removeprefix('lab-')} exited"
    with pytest.raises(NodeFault, match=message):
        cluster.check_node(EXPERIMENT)
    with pytest.raises(NodeFault, match=message):
        cluster.check_processes()


def test_a_stopped_kubelet_is_accepted_only_until_it_is_started_again(install, machine):
    cluster = install()
    machine.unit_states["lab-kubelet"] = "failed"
    cluster.stopped_units.add("lab-kubelet")
    cluster.check_node(EXPERIMENT)
    cluster = cluster.swap("kubelet", "", {})
    with pytest.raises(NodeFault, match=r"^kubelet exited"):
        cluster.check_node(EXPERIMENT)


def test_an_exit_of_the_control_plane_fails_the_check(install, machine):
    cluster = install()
    (scheduler,) = machine.list_running("kube-scheduler")
    scheduler.returncode = -9
    with pytest.raises(NodeFault, match=r"^scheduler was killed by SIGKILL"):
        cluster.check_processes()


def test_an_unreadable_journal_fails_the_check(install, machine):
    cluster = install()
    machine.journal = ""
    with pytest.raises(NodeFault, match="no readable log of lab-kubelet"):
        cluster.check_node(EXPERIMENT)


def test_a_foreign_pod_fails_the_check(install, machine):
    cluster = install()
    machine.pods.append({"metadata": {"namespace": "default", "name": "other"}})
    with pytest.raises(NodeFault, match="did not create: default/other"):
        cluster.check_node(EXPERIMENT)


def test_real_images_get_rbac_a_firewall_and_no_privileges(install, machine):
    install(isolated=True)
    (apiserver,) = machine.list_running("kube-apiserver")
    assert apiserver.read_flag("authorization-mode") == "Node,RBAC"
    assert apiserver.read_flag("allow-privileged") == "False"
    assert ("sh", "-c", pod_network.FIREWALL_SCRIPT) in [command.argv for command in machine.commands]


def test_user_access_gets_rbac(install, machine):
    install(user_access=True)
    (apiserver,) = machine.list_running("kube-apiserver")
    assert apiserver.read_flag("authorization-mode") == "Node,RBAC"


@pytest.mark.parametrize(("isolated", "forwards"), [(True, False), (False, True)])
def test_the_dns_server_of_real_images_forwards_no_query(install, machine, isolated, forwards):
    install(isolated=isolated).extend(with_services=True, is_for_work=False)
    corefile, _mode = machine.files["/etc/lab/Corefile"]
    assert ("forward" in corefile) == forwards


def test_private_keys_are_unreadable_for_others_and_masked(install, tmp_path):
    install()
    folder = tmp_path / "control-plane"
    assert stat.S_IMODE(folder.stat().st_mode) == 0o700
    assert {mask_secrets(path.read_text()) for path in folder.glob("*.key")} == {"***"}


def test_a_restart_of_the_control_plane_replaces_every_process_except_etcd(install, machine):
    cluster = install()
    etcd, *components = machine.processes
    cluster.swap("apiserver", "", {})
    assert etcd.returncode is None
    assert [process.returncode for process in components] == [-9, -9, -9]


def test_all_controllers_replace_the_first_controller_manager(install, machine):
    install().extend(with_services=False, is_for_work=False)
    (manager,) = machine.list_running("kube-controller-manager")
    assert manager.read_flag("controllers") == "*"


def test_the_extra_flags_of_the_kubelet_are_removed_again(install, machine):
    cluster = install()
    cluster.restart_kubelet(["--housekeeping-interval=3s"])
    assert machine.kubelet_flags == ("--housekeeping-interval=3s",)
    cluster.restore_kubelet()
    assert machine.kubelet_flags == ()


def test_a_restarted_kubelet_must_become_ready(install, machine):
    cluster = install()
    machine.is_ready = False
    with pytest.raises(WaitTimeout, match="kubelet did not become ready"):
        cluster.restart_kubelet([])


def read_kubelet_access(machine):
    text, _mode = machine.files["/etc/lab/kubelet.json"]
    config = json.loads(text)
    return config["authentication"]["webhook"]["enabled"], config["authorization"]["mode"]


def test_only_a_cluster_for_work_accepts_tokens(install, machine):
    cluster = install(user_access=True)
    cluster.extend(with_services=True, is_for_work=False)
    assert read_kubelet_access(machine) == (False, "AlwaysAllow")
    cluster.extend(with_services=True, is_for_work=True)
    assert read_kubelet_access(machine) == (True, "Webhook")


def test_an_exit_ends_the_wait_for_a_kubelet_with_disk_thresholds(install, machine):
    cluster = install()
    machine.failing_programs.add("curl")
    machine.unit_states["lab-kubelet"] = "failed"
    with pytest.raises(NodeFault, match=r"^kubelet exited"):
        cluster.extend(with_services=False, is_for_work=True)
    config, _mode = machine.files["/etc/lab/kubelet.json"]
    assert "nodefs.available" in json.loads(config)["evictionHard"]


@pytest.mark.parametrize("component", ["kube-proxy", "coredns"])
def test_an_exit_ends_the_wait_for_cluster_dns(install, machine, component):
    cluster = install()
    # The lookup runs under this program.
    machine.failing_programs.add("timeout")
    machine.unit_states[f"lab-{component}"] = "failed"
    with pytest.raises(NodeFault, match=f"^{component} exited"):
        cluster.extend(with_services=True, is_for_work=False)


def test_a_program_that_does_not_become_ready_is_an_error(install, machine, tmp_path):
    cluster = install()
    machine.failing_programs.add("systemd-run")
    machine.journal = "no device"
    with pytest.raises(NodeError, match=r"(?s)driver did not become ready.*no device"):
        start_program(Program(name="driver", path=tmp_path, digest=""), cluster)


@each_distro
def test_the_node_check_fails_once_the_disk_of_a_local_node_was_full(installer, machine, tmp_path, cell):
    causes = [""]
    node = Node(
        id="node",
        provider="local",
        host=machine,
        folder=tmp_path,
        facts={},
        local_address="192.0.2.1",
        explain_full_disk=lambda: causes[-1],
    )
    cluster = installer.install(node, cell, {})
    causes.append("the disk ran full")
    with pytest.raises(DiskFull):
        cluster.check_node(EXPERIMENT)
