"""Upstream Kubernetes for local nodes.

The control plane runs on this machine's loopback, so that it uses none of the node's resources. It stops with the node.
"""

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

lazy import psutil

from lab.core.model import (
    GATED_COMPONENTS,
    Cell,
    CommandError,
    Environment,
    NodeError,
    NodeFault,
    TransportError,
)
from lab.experiment.services import DOMAIN
from lab.kubernetes.binaries.releases import ETCD, KNOWN, KUBERNETES, Binaries, Product, Releases
from lab.kubernetes.client.api import Api
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.contract import DISK_THRESHOLDS, PROJECT_FOLDER, Cluster, Distro, place_scripts
from lab.kubernetes.features.gates import (
    ListKnown,
    accepts_unlisted_gate,
    check_gates_exist,
    format_gate_flags,
    read_known_gates,
    select_known_gates,
)
from lab.kubernetes.health.component_log import build_exit_error, select_last_start
from lab.kubernetes.health.node_check import NodeCheck, read_log, start_units
from lab.kubernetes.kubelet import pressure
from lab.kubernetes.kubelet.kubelet_fields import explain_unknown_fields, find_logged_fields
from lab.kubernetes.kubelet.readback import collect_facts, query_kubelet, read_back
from lab.kubernetes.kubelet.settings import build_kubelet_config
from lab.kubernetes.node_facts import NodeFacts
from lab.kubernetes.upstream import pod_network, services, tunnel
from lab.kubernetes.upstream.pki import Pki
from lab.kubernetes.upstream.upstream_config import (
    CONTAINERD,
    CONTROL_PLANE_ENVIRONMENT,
    CREDENTIALS,
    KUBELET_WITH_TOKENS,
    READER_BINDING,
    UPSTREAM_KUBELET,
    format_apiserver_flags,
    format_controller_manager_flags,
    format_etcd_flags,
    format_scheduler_flags,
)
from lab.nodes.contract import Node
from lab.nodes.folders import KUBECONFIG
from lab.nodes.host import Command, Deadline, LocalHost, find_free_ports, put_texts, wait_until
from lab.nodes.local import network, processes

KUBELET_UNIT = "lab-kubelet"
START_S = 300.0
BINARIES = {
    "apiserver": "kube-apiserver",
    "kubelet": "kubelet",
    "scheduler": "kube-scheduler",
    "controller-manager": "kube-controller-manager",
}
CONTROL_PLANE = ("apiserver", "scheduler", "controller-manager")
API_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", f"kubernetes.default.svc.{DOMAIN}")


class Upstream(Distro):
    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        return [(KUBERNETES, cell.version), (ETCD, KNOWN["etcd"])]

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        binaries = self._releases.get(KUBERNETES, cell.version)
        self._releases.get(ETCD, KNOWN["etcd"])
        check_gates_exist(cell, make_gate_lister(binaries, cell))
        return {locate_kubelet(cell): binaries["kubelet"].resolve()}

    def install(
        self, node: Node, cell: Cell, kubelet: Mapping[str, Any], *, user_access: bool = False, isolated: bool = False
    ) -> Cluster:
        user_access = user_access or isolated
        installation = Installation(node, self._releases, cell, kubelet, user_access=user_access, isolated=isolated)
        installation.start_etcd()
        if user_access:
            installation.start_tunnel()
        installation.start_apiserver()
        # Set up the node while the API server starts.
        if isolated:
            pod_network.install_firewall(node.host)
        files = place_scripts(self._scripts) | installation.render_node_files()
        installation.apply_kubelet_settings(files)
        installation.start_controllers()
        return installation.cluster()


def locate_kubelet(cell: Cell) -> str:
    """Return the kubelet's path on the node. It includes the version because an upgrade needs several."""
    return f"{PROJECT_FOLDER}/kubelets/{cell.version}"


def make_gate_lister(binaries: Binaries, cell: Cell, programs: Mapping[str, str] = BINARIES) -> ListKnown:
    """Return a function that lists a component's feature gates. Raise UsageError if the cell changes a locked one.

    ``programs`` has the executable that answers for each component.
    """
    read_once = cache(read_known_gates)

    def read_help(component: str) -> frozenset[str]:
        return read_once(binaries[programs[component]])

    unlisted = set()
    for gate in cell.gates:
        is_listed = any(gate.name in read_help(component) for component in GATED_COMPONENTS)
        if not is_listed and accepts_unlisted_gate(binaries["kube-apiserver"], gate, cell.version):
            unlisted.add(gate.name)
    if not unlisted:
        return read_help
    return lambda component: read_help(component) | unlisted


class ControlPlane:
    """Components on this machine's loopback, whose processes and files belong to ``node_folder``.

    Each of ``subjects`` gets a kubeconfig.
    """

    _environment = CONTROL_PLANE_ENVIRONMENT
    _outlives = True

    def __init__(self, node_folder: Path, keys: Pki, subjects: Sequence[str]) -> None:
        self._node_folder = node_folder
        self._keys = keys
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        (self._port,) = find_free_ports(1)
        self._url = f"https://127.0.0.1:{self._port}"
        self._folder = node_folder / KUBECONFIG.parent
        self._folder.mkdir(mode=0o700)
        texts = dict(keys.texts)
        for subject in subjects:
            texts[f"{subject}.kubeconfig"] = keys.kubeconfig(self._url, subject)
        for name, text in texts.items():
            (self._folder / name).write_text(text)

    def _start(self, name: str, binary: Path, flags: Sequence[str]) -> None:
        log = self._folder / f"{name}.log"
        self._processes[name] = processes.start(
            [str(binary), *flags], folder=self._node_folder, log=log, env=self._environment, outlives=self._outlives
        )

    def _stop(self, name: str) -> None:
        process = self._processes.pop(name)
        process.kill()
        process.wait()

    def wait_ready(self) -> None:
        """Wait until the API server serves requests. Raise NodeFault with the cause if a component exits."""
        self._wait_for_response("the API server", self._port, "readyz")

    def _wait_for_response(self, description: str, port: int, path: str) -> str:
        """Return the first successful response of a control plane component, unless one of them exits."""

        def probe() -> tuple[str | None, str]:
            self.check_alive()
            try:
                with Api(f"https://127.0.0.1:{port}", self._folder) as api:
                    return api.get(path, timeout_s=5), ""
            except CommandError as error:
                return None, str(error)

        return wait_until(description, probe, Deadline.after(START_S), interval_s=0.1)

    def check_alive(self) -> None:
        """Raise ComponentExit with the cause if a component has exited."""
        for name, process in self._processes.items():
            if process.poll() is not None:
                log = self._folder / f"{name}.log"
                text = log.read_text(errors="replace") if log.exists() else ""
                raise build_exit_error(name, text, process.returncode)

    def _build_kubectl(self, binaries: Binaries) -> Kubectl:
        return Kubectl(
            host=LocalHost(),
            argv=(str(binaries["kubectl"]), f"--cache-dir={self._folder}/cache"),
            kubeconfig=f"{self._folder}/{KUBECONFIG.name}",
            api=Api(self._url, self._folder),
        )

    def cpu_s(self) -> dict[str, float]:
        """Return the user and system CPU seconds used by each running component."""
        used = {}
        # The monitor's thread calls this while a step stops and starts components.
        for name, process in self._processes.copy().items():
            if process.poll() is not None:
                continue
            with suppress(psutil.NoSuchProcess):
                times = psutil.Process(process.pid).cpu_times()
                used[name] = round(times.user + times.system, 2)
        return used


class Installation(ControlPlane):
    """A control plane and its node. ``cells`` tracks the current configuration of each component."""

    def __init__(
        self,
        node: Node,
        releases: Releases,
        cell: Cell,
        kubelet: Mapping[str, Any],
        *,
        user_access: bool = False,
        isolated: bool = False,
    ) -> None:
        self.node = node
        self.cell = cell
        self.cells: dict[str, Cell] = {}
        self._gates: dict[str, dict[str, bool]] = {}
        self._metrics_ports: dict[str, int] = {}
        self._releases = releases
        self._configure(GATED_COMPONENTS, cell)
        self._settings = kubelet
        self._user_access = user_access
        self._isolated = isolated
        self._since = ""
        self._kubelet_flags: Sequence[str] = ()
        self._stopped_units: set[str] = set()
        self._is_extended = False
        self._has_services = False
        self._is_for_work = False
        assert node.local_address is not None
        keys = Pki.make(node.local_address, network.NODE_ADDRESS, pod_network.API_ADDRESS, *API_NAMES)
        super().__init__(node.folder, keys, ("admin", "scheduler", "controller-manager"))

    def _configure(self, components: Sequence[str], cell: Cell) -> None:
        """Choose the version and the feature gates with which these components start next."""
        list_known = make_gate_lister(self._releases.get(KUBERNETES, cell.version), cell)
        # Steps can combine a version and a gate that were only validated separately.
        check_gates_exist(cell, list_known)
        for component in components:
            self.cells[component] = cell
            self._gates[component] = select_known_gates(cell, component, list_known)

    def render_node_files(self) -> dict[str, tuple[str, int]]:
        """Return the node's configuration files and credentials, as (content, mode) by path."""
        keys = self._keys
        return {
            "/etc/containerd/config.toml": (CONTAINERD, 0o644),
            "/etc/cni/net.d/10-lab.conflist": (pod_network.CNI, 0o644),
            f"{CREDENTIALS}/ca.crt": (keys.texts["ca.crt"], 0o644),
            f"{CREDENTIALS}/reader.crt": (keys.texts["kubelet.crt"], 0o644),
            f"{CREDENTIALS}/reader.key": (keys.texts["kubelet.key"], 0o600),
            f"{CREDENTIALS}/kubelet.kubeconfig": (self._render_kubeconfig("kubelet"), 0o600),
        }

    def _render_kubeconfig(self, subject: str) -> str:
        return self._keys.kubeconfig(f"https://{self.node.local_address}:{self._port}", subject)

    def start_etcd(self) -> None:
        """Start etcd on a Unix socket in the node's folder, the working directory of all its processes."""
        binary = self._releases.get(ETCD, KNOWN["etcd"])["etcd"]
        self._start("etcd", binary, format_etcd_flags(self._folder))

    def start_tunnel(self) -> None:
        """Start the API server's route to the kubelet, pods and Services."""
        (self._folder / "egress.yaml").write_text(tunnel.EGRESS_CONFIG)
        argv = [sys.executable, "-m", tunnel.__name__]
        env = {"PYTHONPATH": str(Path(__file__).parents[3])}
        processes.start(argv, folder=self.node.folder, log=self._folder / "tunnel.log", env=env)

    def start_apiserver(self) -> None:
        """Stop the control plane, except etcd, and start the API server."""
        for name in list(self._processes):
            if name != "etcd":
                self._stop(name)
        flags = format_apiserver_flags(self._folder, self._port, user_access=self._user_access, isolated=self._isolated)
        self._start_component("apiserver", flags)

    def start_controllers(self) -> None:
        """Wait for the API server, then start the components that would exit without it."""
        self.wait_ready()
        gated = [component for component in ("scheduler", "controller-manager") if self._gates[component]]
        ports = find_free_ports(len(gated))
        self._metrics_ports = dict(zip(gated, ports, strict=True))
        self._start_component("scheduler", format_scheduler_flags(self._folder, self._metrics_ports.get("scheduler")))
        self._start_controller_manager()

    def _start_controller_manager(self) -> None:
        flags = format_controller_manager_flags(
            self._folder,
            self._metrics_ports.get("controller-manager"),
            user_access=self._user_access,
            all_controllers=self._is_extended,
        )
        self._start_component("controller-manager", flags)

    def extend(self, *, with_services: bool, is_for_work: bool) -> None:
        """See :class:`lab.kubernetes.contract.Extend`."""
        old_config = self._build_config()
        if not self._is_extended:
            self._is_extended = True
            self._stop("controller-manager")
            self._start_controller_manager()
            pod_network.install_routes(self.node.host)
        if with_services and not self._has_services:
            self._start_services()
        if is_for_work:
            self._is_for_work = True
            self._build_kubectl(self._binaries).apply(READER_BINDING)
        if self._build_config() != old_config and KUBELET_UNIT not in self._stopped_units:
            self.start_kubelet()
            self._wait_for_kubelet()
        if with_services:
            check = self._build_check(self._build_kubectl(self._binaries))
            services.wait_ready(self.node.host, check.check_processes)

    def _wait_for_kubelet(self) -> None:
        """Wait until the kubelet responds. The node need not become healthy: a pod may keep it under pressure."""
        check = self._build_check(self._build_kubectl(self._binaries))

        def probe() -> tuple[bool, str]:
            check.check_processes()
            try:
                query_kubelet(self.node.host, CREDENTIALS, "healthz")
            except CommandError as error:
                return False, str(error)
            return True, ""

        wait_until("the kubelet", probe, Deadline.after(START_S), interval_s=0.5)

    def _start_services(self) -> None:
        self._has_services = True
        kubeconfigs = {component: self._render_kubeconfig(component) for component in services.SERVICE_COMPONENTS}
        services.start(self.node.host, self._build_kubectl(self._binaries), kubeconfigs, isolated=self._isolated)

    @property
    def _binaries(self) -> Binaries:
        return self._releases.get(KUBERNETES, self.cells["apiserver"].version)

    def _start_component(self, component: str, flags: Sequence[str]) -> None:
        binary = self._binaries[BINARIES[component]]
        gate_flags = format_gate_flags(self._gates[component], component)
        self._start(component, binary, [*flags, *gate_flags])

    def apply_kubelet_settings(self, texts: Mapping[str, tuple[str, int]] = {}) -> None:
        """Start the kubelet as :meth:`start_kubelet` does, and raise NodeError if it ignored an unknown field."""
        try:
            self.start_kubelet(texts)
        except TransportError:
            raise
        except NodeFault as fault:
            # The ignored field may be why the kubelet exited, which says nothing about the intended configuration.
            if problem := self._explain_unknown_fields():
                raise NodeFault(problem) from fault
            raise
        if problem := self._explain_unknown_fields():
            raise NodeError(problem)

    def _explain_unknown_fields(self) -> str:
        """Return an error message if the kubelet logged unknown fields at its last start."""
        if not self._settings:
            return ""
        log = read_log(self.node.host, KUBELET_UNIT)
        fields = find_logged_fields(select_last_start(log))
        if not fields:
            return ""
        cell = self.cells["kubelet"]
        return explain_unknown_fields(fields, cell.version, cell.minor)

    def start_kubelet(self, texts: Mapping[str, tuple[str, int]] = {}) -> None:
        """Write the kubelet configuration and the files in ``texts``, then start or restart the kubelet."""
        config = json.dumps(self._build_config())
        put_texts(self.node.host, {**texts, f"{CREDENTIALS}/kubelet.json": (config, 0o600)})
        script = f"{PROJECT_FOLDER}/node-scripts/kubelet_start.sh"
        binary = locate_kubelet(self.cells["kubelet"])
        command = Command(argv=("sh", script, binary, *self._kubelet_flags), timeout_s=START_S)
        self._stopped_units.discard(KUBELET_UNIT)
        self._since = start_units(self.node.host, command, ("containerd", KUBELET_UNIT)).strip()

    def restart_kubelet(self, check: NodeCheck, flags: Sequence[str]) -> None:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        self._kubelet_flags = flags
        self.start_kubelet()
        self._wait_for_node(check, is_measuring=False)

    def _wait_for_node(self, check: NodeCheck, *, is_measuring: bool) -> None:
        deadline = Deadline.after(START_S)
        if is_measuring:
            check.wait_ready(self._since, deadline)
        else:
            check.wait_ready(self._since, deadline, pressure.Relief(self.node, CREDENTIALS).observe)

    def _restore_kubelet(self, check: NodeCheck) -> None:
        if self._kubelet_flags:
            self.restart_kubelet(check, ())

    def _build_config(self) -> dict[str, Any]:
        dns = services.KUBELET_DNS if self._has_services else {}
        config = build_kubelet_config(self._gates["kubelet"], UPSTREAM_KUBELET, dns, self._settings)
        if self._is_for_work:
            config["evictionHard"] = {**DISK_THRESHOLDS, **config["evictionHard"]}
            # With only one of the experiment's settings, any token might be authorized.
            if self._settings.keys().isdisjoint(KUBELET_WITH_TOKENS):
                config |= KUBELET_WITH_TOKENS
        return config

    def swap(self, component: str, change: str, kubelet: Mapping[str, Any]) -> Cluster:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        cell = self.cells[component]
        if change:
            cell = cell.with_change(change)
            components = CONTROL_PLANE if component == "apiserver" else (component,)
            self._configure(components, cell)
        if component == "apiserver":
            self.start_apiserver()
            self.start_controllers()
        else:
            self._settings = {**self._settings, **kubelet}
            binary = self._releases.get(KUBERNETES, cell.version)["kubelet"].resolve()
            self.node.host.put({locate_kubelet(cell): binary}, mode=0o755)
            self.apply_kubelet_settings()
        return self.cluster(is_measuring=True)

    def _build_check(self, kubectl: Kubectl) -> NodeCheck:
        units = [KUBELET_UNIT, "containerd"]
        if self._has_services:
            units += services.UNITS
        return NodeCheck(self.node.host, kubectl, units, self.check_alive, self._stopped_units)

    def cluster(self, *, is_measuring: bool = False) -> Cluster:
        """Wait until pods can be created and return the cluster. A measurement keeps its page cache and pressure."""
        kubectl = self._build_kubectl(self._binaries)
        check = self._build_check(kubectl)
        with ThreadPoolExecutor() as pool:
            # Collecting facts takes two seconds, so overlap it with the wait.
            future = pool.submit(collect_facts, self.node, "node_facts.sh")
            self._wait_for_node(check, is_measuring=is_measuring)
            facts = future.result()
        environment, texts = self._read_back(kubectl, facts)
        return Cluster(
            node=self.node,
            cell=self.cell,
            kubectl=kubectl,
            kubelet_unit=KUBELET_UNIT,
            credentials_folder=CREDENTIALS,
            environment=environment,
            texts=texts,
            swap=self.swap,
            plane_cpu_s=self.cpu_s,
            restart_kubelet=lambda flags: self.restart_kubelet(check, flags),
            restore_kubelet=lambda: self._restore_kubelet(check),
            extend=self.extend,
            read_again=self.cluster,
            has_services=self._has_services,
            read_clock_s=check.read_clock_s,
            check_node=check.check_node,
            check_processes=check.check_processes,
            stopped_units=self._stopped_units,
        )

    def _read_back(self, kubectl: Kubectl, facts: NodeFacts) -> tuple[Environment, dict[str, str]]:
        binaries = self._binaries
        # The kubelet can have another version than the control plane.
        kubelet_binaries = self._releases.get(KUBERNETES, self.cells["kubelet"].version)
        sha256 = {**binaries.sha256, "kubelet": kubelet_binaries.sha256["kubelet"]}
        return read_back(
            self.node,
            kubectl,
            self.cells,
            self._build_config(),
            gates=self._gates,
            other_metrics=self._read_metrics(),
            facts=facts,
            credentials=CREDENTIALS,
            control_plane="controller",
            binaries=replace(binaries, sha256=sha256),
        )

    def _read_metrics(self) -> dict[str, str]:
        """Return the metrics of the scheduler and the controller manager, if they were given feature gates."""
        metrics = {}
        for component, port in self._metrics_ports.items():
            metrics[component] = self._wait_for_response(f"the {component}", port, "metrics")
        return metrics

    def check_alive(self) -> None:
        """Also raise NodeFault if the disk of the control plane ran full."""
        self.node.check_disks()
        super().check_alive()


DISTRO = Upstream
