"""An API server of upstream Kubernetes without a node, which starts in seconds and only judges requests."""

from __future__ import annotations

import shutil
import subprocess
import threading
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path

from lab.core.model import GATED_COMPONENTS, Cell, CommandError, NodeFault
from lab.core.signals import uninterrupted
from lab.kubernetes.binaries.releases import ETCD, KNOWN, Releases
from lab.kubernetes.client.api import Api
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.features.gates import format_gate_flags, select_known_gates
from lab.kubernetes.health.component_log import explain_exit
from lab.kubernetes.upstream.distribution import START_S, make_gate_lister
from lab.kubernetes.upstream.pki import Pki
from lab.kubernetes.upstream.upstream_config import CONTROL_PLANE_ENVIRONMENT, format_apiserver_flags, format_etcd_flags
from lab.nodes import folders
from lab.nodes.host import Deadline, LocalHost, find_free_ports, wait_until
from lab.nodes.local import processes
from lab.nodes.local.provider import LocalProvider

GATE_PROGRAMS = dict.fromkeys(GATED_COMPONENTS, "kube-apiserver")
"""The API server also lists the feature gates of the other components."""


class ApiServer:
    """etcd and an API server on loopback. Their processes and files belong to ``folder``, as those of a node do."""

    def __init__(self, folder: Path, releases: Releases, cell: Cell) -> None:
        self._node_folder = folder
        self._folder = folder / folders.KUBECONFIG.parent
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        binaries = releases.get_api_server(cell.version)
        (port,) = find_free_ports(1)
        url = f"https://127.0.0.1:{port}"
        keys = Pki.make()
        self._folder.mkdir(mode=0o700)
        for name, text in {**keys.texts, folders.KUBECONFIG.name: keys.kubeconfig(url, "admin")}.items():
            (self._folder / name).write_text(text)
        gates = select_known_gates(cell, "apiserver", make_gate_lister(binaries, cell, GATE_PROGRAMS))
        flags = format_apiserver_flags(self._folder, port, user_access=False, isolated=False)
        self._start("etcd", releases.get(ETCD, KNOWN["etcd"])["etcd"], format_etcd_flags(self._folder))
        self._start(
            "apiserver", binaries["kube-apiserver"], [*flags, *format_gate_flags(gates, "apiserver", cell.minor)]
        )
        threading.Thread(target=self._stop_with_etcd, daemon=True).start()
        self._api = Api(url, self._folder)
        argv = (str(binaries["kubectl"]), f"--cache-dir={self._folder}/cache")
        self.kubectl = Kubectl(host=LocalHost(), argv=argv, kubeconfig=str(folder / folders.KUBECONFIG), api=self._api)

    def _start(self, name: str, binary: Path, flags: Sequence[str]) -> None:
        log = self._folder / f"{name}.log"
        argv = [str(binary), *flags]
        # etcd 3.4, which Debian 12 has, does not start on arm64 without this.
        env = {**CONTROL_PLANE_ENVIRONMENT, "ETCD_UNSUPPORTED_ARCH": "arm64"}
        self._processes[name] = processes.start(argv, folder=self._node_folder, log=log, env=env, outlives=False)

    def _stop_with_etcd(self) -> None:
        """Kill the API server once etcd has exited. It would let every request wait for its time limit."""
        self._processes["etcd"].wait()
        self._processes["apiserver"].kill()

    def wait_ready(self) -> None:
        """Wait until it serves requests. Raise NodeFault with the cause if one of its processes exits."""

        def probe() -> tuple[str | None, str]:
            self.check_alive()
            try:
                return self._api.get("readyz", timeout_s=5), ""
            except CommandError as error:
                return None, str(error)

        wait_until("the API server", probe, Deadline.after(START_S), interval_s=0.1)

    def check_alive(self) -> None:
        """Raise NodeFault with the cause if one of its processes has exited."""
        for name, process in self._processes.items():
            if process.poll() is not None:
                log = self._folder / f"{name}.log"
                text = log.read_text(errors="replace") if log.exists() else ""
                raise NodeFault(explain_exit(name, text, process.returncode))


@contextmanager
def start(cache: Path, releases: Releases, cell: Cell) -> Iterator[ApiServer]:
    """Provide a starting API server for the block. After a kill, `lab gc` deletes its files."""
    with folders.create_locked(cache / LocalProvider.subfolder, folders.generate_id(cell.version)) as folder:
        try:
            yield ApiServer(folder, releases, cell)
        finally:
            with uninterrupted(lambda text: None):
                processes.kill_children(folder)
                shutil.rmtree(folder, ignore_errors=True)
