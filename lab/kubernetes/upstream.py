"""Upstream Kubernetes for local nodes: the kubelet in the node, everything else on this machine's loopback.

There it costs the node nothing. All of it ends with the node, whose mark its processes carry.
"""

from __future__ import annotations

import json
import os
import subprocess
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path
from typing import Any

import requests

from lab.core.model import GATED, Cell, NodeError
from lab.kubernetes.api import Api
from lab.kubernetes.contract import KUBELET_VERBOSITY, PROJECT_FOLDER, Cluster, Distro, on_node
from lab.kubernetes.kubectl import Kubectl
from lab.kubernetes.pki import Pki
from lab.kubernetes.readback import ask_node, read_back
from lab.kubernetes.releases import ETCD, KNOWN, KUBERNETES, Product, Programs, Releases
from lab.kubernetes.settings import check_known, gates_flag, gates_of, kubelet_config
from lab.nodes.contract import Node
from lab.nodes.host import Command, Deadline, LocalHost, free_ports, put_texts, wait_until
from lab.nodes.local import processes

KUBELET_UNIT = "lab-kubelet"
CREDENTIALS = "/etc/lab"
START_S = 300.0

CONTAINERD = """\
version = 3
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "lab.local/busybox:1"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
    SystemdCgroup = true
"""
# Pods use the host's network, so containerd only needs to find some network plugin configured.
CNI = json.dumps({"cniVersion": "1.0.0", "name": "lab", "plugins": [{"type": "loopback"}]})

KUBELET: Mapping[str, Any] = {
    "authentication": {"anonymous": {"enabled": False}, "x509": {"clientCAFile": f"{CREDENTIALS}/ca.crt"}},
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


class Upstream(Distro):
    """Installs upstream Kubernetes on local nodes."""

    needs_local_node = True

    def products(self, cell: Cell) -> list[tuple[Product, str]]:
        """See :class:`lab.kubernetes.contract.Distro`."""
        return [(KUBERNETES, cell.version), (ETCD, KNOWN["etcd"])]

    def prepare(self, cell: Cell) -> Mapping[str, Path]:
        """See :class:`lab.kubernetes.contract.Distro`."""
        programs = self._releases.get(KUBERNETES, cell.version)
        self._releases.get(ETCD, KNOWN["etcd"])
        for component, program in (("apiserver", "kube-apiserver"), ("kubelet", "kubelet")):
            if gates_of(cell, component):
                check_known(cell, component, LocalHost().run(Command(argv=(str(programs[program]), "--help"))).stdout)
        return {kubelet_on_node(cell): programs["kubelet"].resolve()}

    def install(self, node: Node, cell: Cell, kubelet: Mapping[str, Any]) -> Cluster:
        """See :class:`lab.kubernetes.contract.Distro`."""
        running = Running(node, self._releases, cell, kubelet)
        running.start_store()
        running.start_plane()
        # The API server takes its seconds, in which the node gets on.
        running.start_kubelet({**on_node(self._scripts), **running.node_texts()})
        running.finish_plane()
        return running.cluster()


def kubelet_on_node(cell: Cell) -> str:
    """Where a version's kubelet is on a node; an upgrade needs several."""
    return f"{PROJECT_FOLDER}/kubelets/{cell.version}"


class Running:
    """One control plane with its node, for ``cell``. ``cells`` says what API server and kubelet are by now."""

    def __init__(self, node: Node, releases: Releases, cell: Cell, kubelet: Mapping[str, Any]) -> None:
        self.node = node
        self.cell = cell
        self.cells = dict.fromkeys(GATED, cell)
        self._releases = releases
        self._settings = kubelet
        self._parts: dict[str, subprocess.Popen[bytes]] = {}
        self._folder = node.folder / "control-plane"
        self._folder.mkdir(mode=0o700)
        self._since = ""
        self._kubelet_flags: Sequence[str] = ()
        assert node.controller_address is not None
        self._keys = Pki.make(node.controller_address)
        (self._port,) = free_ports(1)
        texts = {
            **self._keys.texts,
            **{
                f"{holder}.kubeconfig": self._keys.kubeconfig(f"https://127.0.0.1:{self._port}", holder)
                for holder in ("admin", "scheduler", "controller-manager")
            },
        }
        for name, text in texts.items():
            (self._folder / name).write_text(text)

    def node_texts(self) -> dict[str, tuple[str, int]]:
        """Settings and credentials of the node: path to (text, mode)."""
        keys = self._keys
        config = keys.kubeconfig(f"https://{self.node.controller_address}:{self._port}", "kubelet")
        return {
            "/etc/containerd/config.toml": (CONTAINERD, 0o644),
            "/etc/cni/net.d/10-lab.conflist": (CNI, 0o644),
            f"{CREDENTIALS}/ca.crt": (keys.texts["ca.crt"], 0o644),
            f"{CREDENTIALS}/reader.crt": (keys.texts["kubelet.crt"], 0o644),
            f"{CREDENTIALS}/reader.key": (keys.texts["kubelet.key"], 0o600),
            f"{CREDENTIALS}/kubelet.kubeconfig": (config, 0o600),
        }

    def start_store(self) -> None:
        """Start etcd, on a socket in the node's folder, where the processes of a node work."""
        self._start(
            "etcd", self._releases.get(ETCD, KNOWN["etcd"])["etcd"], "--name=lab", f"--data-dir={self._folder}/etcd",
            # The data live as long as the node; waiting for the disk would only slow the API server down.
            "--unsafe-no-fsync", "--log-level=error", "--listen-client-urls=unix://etcd:0",
            "--listen-peer-urls=unix://peer:0", "--advertise-client-urls=http://localhost:1",
            "--initial-advertise-peer-urls=http://localhost:2", "--initial-cluster=lab=http://localhost:2",
        )  # fmt: skip

    def start_plane(self) -> None:
        """Start the API server, in place of the control plane that runs."""
        for name in [name for name in self._parts if name != "etcd"]:
            part = self._parts.pop(name)
            part.kill()
            part.wait()
        here = self._folder
        self._start(
            "apiserver", self._programs["kube-apiserver"], "--bind-address=127.0.0.1", f"--secure-port={self._port}",
            "--etcd-servers=unix://etcd:0", f"--client-ca-file={here}/ca.crt",
            f"--tls-cert-file={here}/apiserver.crt", f"--tls-private-key-file={here}/apiserver.key",
            f"--kubelet-client-certificate={here}/admin.crt", f"--kubelet-client-key={here}/admin.key",
            f"--service-account-key-file={here}/sa.key", f"--service-account-signing-key-file={here}/sa.key",
            "--service-account-issuer=https://kubernetes.default.svc", "--service-cluster-ip-range=10.96.0.0/16",
            "--anonymous-auth=false", "--authorization-mode=AlwaysAllow", "--profiling=false",
            *gates_flag(self.cells["apiserver"], "apiserver"),
        )  # fmt: skip

    def finish_plane(self) -> None:
        """Wait for the API server, and start what gives up without it."""
        here = self._folder

        def probe() -> tuple[bool | None, str]:
            self.check_alive()
            try:
                answer = requests.get(
                    f"https://127.0.0.1:{self._port}/readyz",
                    verify=f"{here}/ca.crt",
                    cert=(f"{here}/admin.crt", f"{here}/admin.key"),
                    timeout=5,
                )
            except requests.RequestException as error:
                return None, str(error)
            return (True if answer.ok else None), answer.text

        wait_until("the API server", probe, Deadline.after(START_S), interval_s=0.1)
        self._start(
            "scheduler", self._programs["kube-scheduler"], f"--kubeconfig={here}/scheduler.kubeconfig",
            "--leader-elect=false", "--secure-port=0",
        )  # fmt: skip
        self._start(
            "controller-manager", self._programs["kube-controller-manager"], "--leader-elect=false", "--secure-port=0",
            f"--kubeconfig={here}/controller-manager.kubeconfig", f"--controllers={','.join(CONTROLLERS)}",
            f"--root-ca-file={here}/ca.crt", f"--service-account-private-key-file={here}/sa.key",
        )  # fmt: skip

    @property
    def _programs(self) -> Programs:
        return self._releases.get(KUBERNETES, self.cells["apiserver"].version)

    def _start(self, name: str, program: Path, *words: str) -> None:
        log = self._folder / f"{name}.log"
        # Memory for CPU time, a fifth of a start: these live for minutes.
        env = {"GOGC": "400"}
        self._parts[name] = processes.start([str(program), *words], folder=self.node.folder, log=log, env=env)

    def start_kubelet(self, texts: Mapping[str, tuple[str, int]] = {}) -> None:
        """Start the kubelet, in place of the one that runs. ``texts``: other files that the node needs for it."""
        put_texts(self.node.host, {**texts, f"{CREDENTIALS}/kubelet.json": (json.dumps(self._config()), 0o600)})
        argv = ("sh", f"{PROJECT_FOLDER}/node-scripts/kubelet_start.sh", kubelet_on_node(self.cells["kubelet"]))
        self._since = self.node.host.run(Command(argv=(*argv, *self._kubelet_flags), timeout_s=START_S)).stdout.strip()

    def restart_kubelet(self, kubectl: Kubectl, flags: Sequence[str]) -> None:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        self._kubelet_flags = flags
        self.start_kubelet()
        kubectl.wait_ready(self._since, Deadline.after(START_S))

    def _config(self) -> dict[str, Any]:
        return kubelet_config(self.cells["kubelet"], KUBELET, self._settings)

    def swap(self, component: str, change: str, kubelet: Mapping[str, Any]) -> Cluster:
        """See :class:`lab.kubernetes.contract.Cluster`."""
        cell = self.cells[component] = self.cells[component].with_change(change) if change else self.cells[component]
        if component == "apiserver":
            self.start_plane()
            self.finish_plane()
        else:
            self._settings = {**self._settings, **kubelet}
            program = self._releases.get(KUBERNETES, cell.version)["kubelet"].resolve()
            self.node.host.put({kubelet_on_node(cell): program}, mode=0o755)
            self.start_kubelet()
        return self.cluster()

    def cluster(self) -> Cluster:
        """What runs now, as soon as pods can be created."""
        programs = self._programs
        kubectl = Kubectl(
            host=LocalHost(),
            argv=(str(programs["kubectl"]), f"--cache-dir={self._folder}/cache"),
            kubeconfig=f"{self._folder}/admin.kubeconfig",
            api=Api(f"https://127.0.0.1:{self._port}", self._folder),
        )
        with ThreadPoolExecutor() as pool:
            # The node has time for its two seconds of facts while it is waited for.
            asked = pool.submit(ask_node, self.node, "node_facts.sh")
            kubectl.wait_ready(self._since, Deadline.after(START_S))
            facts = asked.result()
        kubelet = self._releases.get(KUBERNETES, self.cells["kubelet"].version)
        environment, texts = read_back(
            self.node,
            kubectl,
            self.cells,
            self._config(),
            facts=facts,
            credentials=CREDENTIALS,
            control_plane="controller",
            programs=replace(programs, sha256={**programs.sha256, "kubelet": kubelet.sha256["kubelet"]}),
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
            restart_kubelet=lambda flags: self.restart_kubelet(kubectl, flags),
            restore_kubelet=lambda: self.restart_kubelet(kubectl, ()) if self._kubelet_flags else None,
        )

    def check_alive(self) -> None:
        """NodeError with the log's end when a part of the control plane has ended."""
        for name, part in self._parts.items():
            if part.poll() is not None:
                text = (self._folder / f"{name}.log").read_text(errors="replace")
                raise NodeError(f"{name} has ended; its last lines:\n{text[-1500:]}")

    def cpu_s(self) -> dict[str, float]:
        """CPU seconds (user and system) used so far by each part, from /proc/PID/stat."""
        used = {}
        for name, part in self._parts.items():
            fields = Path(f"/proc/{part.pid}/stat").read_text().rpartition(")")[2].split()
            used[name] = (int(fields[11]) + int(fields[12])) / os.sysconf("SC_CLK_TCK")
        return used


DISTRO = Upstream
