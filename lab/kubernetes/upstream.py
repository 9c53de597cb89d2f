"""Upstream Kubernetes for local nodes.

The control plane runs on this machine's loopback, so that it uses none of the node's resources. It stops with the node.
"""

from __future__ import annotations

import json
import subprocess
import sys
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import cache
from pathlib import Path
from typing import Any

from lab.core.model import GATED_COMPONENTS, Cell, CommandError, NodeError, NodeFault, TransportError
from lab.experiment.services import DOMAIN
from lab.kubernetes import pod_network, services, tunnel
from lab.kubernetes.api import Api
from lab.kubernetes.component_log import explain_exit, select_last_start
from lab.kubernetes.contract import (
    DISK_THRESHOLDS,
    KUBELET_VERBOSITY,
    PROJECT_FOLDER,
    SANDBOX_IMAGE,
    Cluster,
    Distro,
    place_scripts,
)
from lab.kubernetes.gates import ListKnown, check_gates_exist, format_gate_flags, read_known_gates, select_known_gates
from lab.kubernetes.kubectl import Kubectl
from lab.kubernetes.kubelet_fields import explain_unknown_fields, find_logged_fields
from lab.kubernetes.node_check import NodeCheck, read_log, start_units
from lab.kubernetes.pki import Pki
from lab.kubernetes.readback import collect_facts, query_kubelet, read_back
from lab.kubernetes.releases import ETCD, KNOWN, KUBERNETES, Binaries, Product, Releases
from lab.kubernetes.settings import build_kubelet_config
from lab.nodes.contract import Node
from lab.nodes.folders import KUBECONFIG
from lab.nodes.host import Command, Deadline, LocalHost, find_free_ports, put_texts, wait_until
from lab.nodes.local import network, processes

KUBELET_UNIT = "lab-kubelet"
CREDENTIALS = "/etc/lab"
START_S = 300.0
BINARIES = {
    "apiserver": "kube-apiserver",
    "kubelet": "kubelet",
    "scheduler": "kube-scheduler",
    "controller-manager": "kube-controller-manager",
}
CONTROL_PLANE = ("apiserver", "scheduler", "controller-manager")

CONTAINERD = f"""\
version = 3
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "{SANDBOX_IMAGE}"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
    SystemdCgroup = true
"""

KUBELET: Mapping[str, Any] = {
    # Every authenticated client is authorized, so only the lab's certificates may authenticate, and no tokens.
    "authentication": {
        "anonymous": {"enabled": False},
        "webhook": {"enabled": False},
        "x509": {"clientCAFile": f"{CREDENTIALS}/ca.crt"},
    },
    "authorization": {"mode": "AlwaysAllow"},
    "tlsCertFile": f"{CREDENTIALS}/reader.crt",
    "tlsPrivateKeyFile": f"{CREDENTIALS}/reader.key",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "failSwapOn": False,
    "logging": {"verbosity": KUBELET_VERBOSITY},
}

CONTROLLERS = (
    "resourcequota-controller", "namespace-controller", "node-lifecycle-controller", "taint-eviction-controller",
    "pod-garbage-collector-controller", "serviceaccount-controller", "root-ca-certificate-publisher-controller",
    "resourceclaim-controller",
)  # fmt: skip
"""Those that measurements need."""
API_NAMES = ("kubernetes", "kubernetes.default", "kubernetes.default.svc", f"kubernetes.default.svc.{DOMAIN}")


class Upstream(Distro):
    """Installs upstream Kubernetes on local nodes."""

    needs_local_node = True

    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        """See :class:`lab.kubernetes.contract.Distro`."""
        return [(KUBERNETES, cell.version), (ETCD, KNOWN["etcd"])]

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """See :class:`lab.kubernetes.contract.Distro`."""
        binaries = self._releases.get(KUBERNETES, cell.version)
        self._releases.get(ETCD, KNOWN["etcd"])
        check_gates_exist(cell, _make_gate_lister(binaries))
        return {locate_kubelet(cell): binaries["kubelet"].resolve()}

    def install(
        self, node: Node, cell: Cell, kubelet: Mapping[str, Any], *, user_access: bool = False, isolated: bool = False
    ) -> Cluster:
        """See :class:`lab.kubernetes.contract.Distro`."""
        user_access = user_access or isolated
        installation = Installation(node, self._releases, cell, kubelet, user_access=user_access, isolated=isolated)
        installation.start_etcd()
        if user_access:
            installation.start_tunnel()
        installation.start_apiserver()
        # Set up the node while the API server starts.
        if isolated:
            pod_network.install_firewall(node.host)
        installation.apply_kubelet_settings({**place_scripts(self._scripts), **installation.render_node_files()})
        installation.start_controllers()
        return installation.cluster()


def locate_kubelet(cell: Cell) -> str:
    """Return the kubelet's path on the node. It includes the version because an upgrade needs several."""
    return f"{PROJECT_FOLDER}/kubelets/{cell.version}"


def _make_gate_lister(binaries: Binaries) -> ListKnown:
    """Return a function that asks each component at most once for its feature gates."""
    return cache(lambda component: read_known_gates(binaries[BINARIES[component]]))


class Installation:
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
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._folder = node.folder / KUBECONFIG.parent
        self._folder.mkdir(mode=0o700)
        self._since = ""
        self._kubelet_flags: Sequence[str] = ()
        self._stopped_units: set[str] = set()
        self._is_extended = False
        self._has_services = False
        self._has_disk_thresholds = False
        assert node.controller_address is not None
        self._keys = Pki.make(node.controller_address, pod_network.API_ADDRESS, *API_NAMES)
        (self._port,) = find_free_ports(1)
        texts = dict(self._keys.texts)
        for subject in ("admin", "scheduler", "controller-manager"):
            texts[f"{subject}.kubeconfig"] = self._keys.kubeconfig(f"https://127.0.0.1:{self._port}", subject)
        for name, text in texts.items():
            (self._folder / name).write_text(text)

    def _configure(self, components: Sequence[str], cell: Cell) -> None:
        """Choose the version and the feature gates with which these components start next."""
        list_known = _make_gate_lister(self._releases.get(KUBERNETES, cell.version))
        # Steps can combine a version and a gate that were only validated separately.
        check_gates_exist(cell, list_known)
        for component in components:
            self.cells[component] = cell
            self._gates[component] = select_known_gates(cell, component, list_known)

    def _format_gate_flags(self, component: str) -> list[str]:
        return format_gate_flags(self._gates[component], component)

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
        """Return the credentials of a component that runs on the node."""
        return self._keys.kubeconfig(f"https://{self.node.controller_address}:{self._port}", subject)

    def start_etcd(self) -> None:
        """Start etcd on a Unix socket in the node's folder, the working directory of all its processes."""
        self._start(
            "etcd", self._releases.get(ETCD, KNOWN["etcd"])["etcd"], "--name=lab", f"--data-dir={self._folder}/etcd",
            # The data is deleted with the node, so fsync would only slow down the API server.
            "--unsafe-no-fsync", "--log-level=error", "--listen-client-urls=unix://etcd:0",
            "--listen-peer-urls=unix://peer:0", "--advertise-client-urls=http://localhost:1",
            "--initial-advertise-peer-urls=http://localhost:2", "--initial-cluster=lab=http://localhost:2",
        )  # fmt: skip

    def start_tunnel(self) -> None:
        """Start the API server's route to the kubelet, pods and Services."""
        (self._folder / "egress.yaml").write_text(tunnel.EGRESS_CONFIG)
        argv, env = [sys.executable, "-m", tunnel.__name__], {"PYTHONPATH": str(Path(__file__).parents[2])}
        processes.start(argv, folder=self.node.folder, log=self._folder / "tunnel.log", env=env)

    def start_apiserver(self) -> None:
        """Stop the control plane, except etcd, and start the API server."""
        for name in [name for name in self._processes if name != "etcd"]:
            self._stop(name)
        folder = self._folder
        access = ["--authorization-mode=AlwaysAllow"]
        if self._user_access:
            access = [
                "--authorization-mode=Node,RBAC",
                "--kubelet-preferred-address-types=InternalIP",
                f"--egress-selector-config-file={folder}/egress.yaml",
            ]
        self._start(
            "apiserver", self._binaries["kube-apiserver"], "--bind-address=127.0.0.1", f"--secure-port={self._port}",
            # By default, the API server needs a default route to find its address.
            f"--advertise-address={network.CONTROLLER_ADDRESS}",
            "--etcd-servers=unix://etcd:0", f"--client-ca-file={folder}/ca.crt",
            f"--tls-cert-file={folder}/apiserver.crt", f"--tls-private-key-file={folder}/apiserver.key",
            f"--kubelet-client-certificate={folder}/admin.crt", f"--kubelet-client-key={folder}/admin.key",
            f"--service-account-key-file={folder}/sa.key", f"--service-account-signing-key-file={folder}/sa.key",
            "--service-account-issuer=https://kubernetes.default.svc",
            f"--service-cluster-ip-range={pod_network.SERVICE_SUBNET}",
            f"--allow-privileged={not self._isolated}", "--anonymous-auth=false", *access, "--profiling=false",
            *self._format_gate_flags("apiserver"),
        )  # fmt: skip

    def start_controllers(self) -> None:
        """Wait for the API server, then start the components that would exit without it."""
        self._wait_for_response("the API server", self._port, "readyz")
        gated = [component for component in ("scheduler", "controller-manager") if self._gates[component]]
        self._metrics_ports = dict(zip(gated, find_free_ports(len(gated)), strict=True))
        self._start(
            "scheduler", self._binaries["kube-scheduler"], f"--kubeconfig={self._folder}/scheduler.kubeconfig",
            "--leader-elect=false", *self._format_serving_flags("scheduler"), *self._format_gate_flags("scheduler"),
        )  # fmt: skip
        self._start_controller_manager()

    def _start_controller_manager(self) -> None:
        name = "controller-manager"
        folder = self._folder
        self._start(
            name, self._binaries["kube-controller-manager"], "--leader-elect=false", *self._format_serving_flags(name),
            f"--kubeconfig={folder}/controller-manager.kubeconfig", *self._format_controller_flags(),
            f"--root-ca-file={folder}/ca.crt", f"--service-account-private-key-file={folder}/sa.key",
            *self._format_gate_flags(name),
        )  # fmt: skip

    def _format_controller_flags(self) -> list[str]:
        if self._is_extended:
            return [
                "--controllers=*",
                f"--cluster-signing-cert-file={self._folder}/ca.crt",
                f"--cluster-signing-key-file={self._folder}/ca.key",
                # It creates this folder, by default under /usr/libexec.
                f"--flex-volume-plugin-dir={self._folder}/volume-plugins",
            ]
        controllers = list(CONTROLLERS)
        if self._user_access:
            # The roles view, edit and admin are empty without aggregation.
            controllers.append("clusterrole-aggregation-controller")
        return [f"--controllers={','.join(controllers)}"]

    def extend(self, *, with_services: bool, disk_thresholds: bool) -> None:
        """See :class:`lab.kubernetes.contract.Extend`."""
        config = self._build_config()
        if not self._is_extended:
            self._is_extended = True
            self._stop("controller-manager")
            self._start_controller_manager()
            pod_network.install_routes(self.node.host)
        if with_services and not self._has_services:
            self._start_services()
        self._has_disk_thresholds |= disk_thresholds
        if self._build_config() != config and KUBELET_UNIT not in self._stopped_units:
            self.start_kubelet()
            self._wait_for_kubelet()
        if with_services:
            services.wait_ready(self.node.host, self._build_check(self._build_kubectl()).check_processes)

    def _wait_for_kubelet(self) -> None:
        """Wait until the kubelet responds. The node need not become healthy: a pod may keep it under pressure."""
        check = self._build_check(self._build_kubectl())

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
        kubeconfigs = {component: self._render_kubeconfig(component) for component in services.COMPONENTS}
        services.start(self.node.host, self._build_kubectl(), kubeconfigs, isolated=self._isolated)

    def _format_serving_flags(self, name: str) -> list[str]:
        """A component listens only if its gates have to be verified. Only the group system:masters may read them."""
        if name not in self._metrics_ports:
            return ["--secure-port=0"]
        return [
            "--bind-address=127.0.0.1",
            f"--secure-port={self._metrics_ports[name]}",
            f"--client-ca-file={self._folder}/ca.crt",
            f"--tls-cert-file={self._folder}/{name}.crt",
            f"--tls-private-key-file={self._folder}/{name}.key",
            "--profiling=false",
        ]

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

    @property
    def _binaries(self) -> Binaries:
        return self._releases.get(KUBERNETES, self.cells["apiserver"].version)

    def _start(self, name: str, binary: Path, *args: str) -> None:
        log = self._folder / f"{name}.log"
        # These processes are short-lived: trading memory for CPU time saves a fifth of the startup cost.
        env = {"GOGC": "400"}
        # They only connect to each other and to the node.
        env["NO_PROXY"] = "*"
        self._processes[name] = processes.start([str(binary), *args], folder=self.node.folder, log=log, env=env)

    def _stop(self, name: str) -> None:
        process = self._processes.pop(name)
        process.kill()
        process.wait()

    def apply_kubelet_settings(self, texts: Mapping[str, tuple[str, int]] = {}) -> None:
        """Start the kubelet as :meth:`start_kubelet` does, and raise NodeError if it ignored an unknown field."""
        try:
            self.start_kubelet(texts)
        except NodeFault as fault:
            # The ignored field may be why the kubelet exited, which says nothing about the intended configuration.
            if not isinstance(fault, TransportError) and (problem := self._explain_unknown_fields()):
                raise NodeFault(problem) from fault
            raise
        if problem := self._explain_unknown_fields():
            raise NodeError(problem)

    def _explain_unknown_fields(self) -> str:
        """Return an error message if the kubelet logged unknown fields at its last start."""
        if not self._settings:
            return ""
        fields = find_logged_fields(select_last_start(read_log(self.node.host, KUBELET_UNIT)))
        cell = self.cells["kubelet"]
        return explain_unknown_fields(fields, cell.version, cell.minor) if fields else ""

    def start_kubelet(self, texts: Mapping[str, tuple[str, int]] = {}) -> None:
        """Write the kubelet configuration and the files in ``texts``, then start or restart the kubelet."""
        put_texts(self.node.host, {**texts, f"{CREDENTIALS}/kubelet.json": (json.dumps(self._build_config()), 0o600)})
        argv = ("sh", f"{PROJECT_FOLDER}/node-scripts/kubelet_start.sh", locate_kubelet(self.cells["kubelet"]))
        command = Command(argv=(*argv, *self._kubelet_flags), timeout_s=START_S)
        self._stopped_units.discard(KUBELET_UNIT)
        self._since = start_units(self.node.host, command, ("containerd", KUBELET_UNIT)).strip()

    def restart_kubelet(self, check: NodeCheck, flags: Sequence[str]) -> None:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        self._kubelet_flags = flags
        self.start_kubelet()
        check.wait_ready(self._since, Deadline.after(START_S))

    def _build_config(self) -> dict[str, Any]:
        dns = services.KUBELET if self._has_services else {}
        config = build_kubelet_config(self._gates["kubelet"], KUBELET, dns, self._settings)
        if self._has_disk_thresholds:
            config["evictionHard"] = {**DISK_THRESHOLDS, **config["evictionHard"]}
        return config

    def swap(self, component: str, change: str, kubelet: Mapping[str, Any]) -> Cluster:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        cell = self.cells[component]
        if change:
            cell = cell.with_change(change)
            self._configure(CONTROL_PLANE if component == "apiserver" else (component,), cell)
        if component == "apiserver":
            self.start_apiserver()
            self.start_controllers()
        else:
            self._settings = {**self._settings, **kubelet}
            binary = self._releases.get(KUBERNETES, cell.version)["kubelet"].resolve()
            self.node.host.put({locate_kubelet(cell): binary}, mode=0o755)
            self.apply_kubelet_settings()
        return self.cluster()

    def _build_kubectl(self) -> Kubectl:
        return Kubectl(
            host=LocalHost(),
            argv=(str(self._binaries["kubectl"]), f"--cache-dir={self._folder}/cache"),
            kubeconfig=f"{self._folder}/{KUBECONFIG.name}",
            api=Api(f"https://127.0.0.1:{self._port}", self._folder),
        )

    def _build_check(self, kubectl: Kubectl) -> NodeCheck:
        units = [KUBELET_UNIT, "containerd"]
        if self._has_services:
            units += services.UNITS
        return NodeCheck(self.node.host, kubectl, units, self.check_alive, self._stopped_units)

    def cluster(self) -> Cluster:
        """Wait until pods can be created and return the cluster."""
        binaries = self._binaries
        kubectl = self._build_kubectl()
        check = self._build_check(kubectl)
        with ThreadPoolExecutor() as pool:
            # Collecting facts takes two seconds, so overlap it with the wait.
            future = pool.submit(collect_facts, self.node, "node_facts.sh")
            check.wait_ready(self._since, Deadline.after(START_S))
            facts = future.result()
        kubelet = self._releases.get(KUBERNETES, self.cells["kubelet"].version)
        environment, texts = read_back(
            self.node,
            kubectl,
            self.cells,
            self._build_config(),
            gates=self._gates,
            other_metrics=self._read_metrics(),
            facts=facts,
            credentials=CREDENTIALS,
            control_plane="controller",
            binaries=replace(binaries, sha256={**binaries.sha256, "kubelet": kubelet.sha256["kubelet"]}),
        )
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
            restore_kubelet=lambda: self.restart_kubelet(check, ()) if self._kubelet_flags else None,
            extend=self.extend,
            read_again=self.cluster,
            has_services=self._has_services,
            read_clock_s=check.read_clock_s,
            has_stopped_process=lambda: processes.is_any_stopped(self.node.folder),
            check_node=check.check_node,
            check_processes=check.check_processes,
            stopped_units=self._stopped_units,
        )

    def _read_metrics(self) -> dict[str, str]:
        """Return the metrics of the scheduler and the controller manager, if they were given feature gates."""
        metrics = {}
        for component, port in self._metrics_ports.items():
            metrics[component] = self._wait_for_response(f"the {component}", port, "metrics")
        return metrics

    def check_alive(self) -> None:
        """Raise NodeFault with the cause if a control plane component has exited."""
        for name, process in self._processes.items():
            if process.poll() is not None:
                log = (self._folder / f"{name}.log").read_text(errors="replace")
                raise NodeFault(explain_exit(name, log, process.returncode))

    def cpu_s(self) -> dict[str, float]:
        """Return the user and system CPU seconds used by each running component."""
        # Reading results does not need it.
        import psutil

        used = {}
        for name, process in self._processes.items():
            if process.poll() is not None:
                continue
            times = psutil.Process(process.pid).cpu_times()
            used[name] = round(times.user + times.system, 2)
        return used


DISTRO = Upstream
