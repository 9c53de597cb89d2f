"""An API server of upstream Kubernetes without a node, which starts in seconds and only judges requests."""

import shutil
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.model import GATED_COMPONENTS, Cell
from lab.core.signals import uninterrupted
from lab.kubernetes.binaries.releases import ETCD, KNOWN, Releases
from lab.kubernetes.features.gates import format_gate_flags, select_known_gates
from lab.kubernetes.upstream.distribution import ControlPlane, make_gate_lister
from lab.kubernetes.upstream.pki import Pki
from lab.kubernetes.upstream.upstream_config import CONTROL_PLANE_ENVIRONMENT, format_apiserver_flags, format_etcd_flags
from lab.nodes import folders
from lab.nodes.local import processes
from lab.nodes.local.provider import LocalProvider

GATE_PROGRAMS = dict.fromkeys(GATED_COMPONENTS, "kube-apiserver")
"""The API server also lists the feature gates of the other components."""


class ApiServer(ControlPlane):
    """etcd and an API server, which end with the thread that starts them."""

    # etcd 3.4, which Debian 12 has, does not start on arm64 without this.
    _environment = CONTROL_PLANE_ENVIRONMENT | {"ETCD_UNSUPPORTED_ARCH": "arm64"}
    _outlives = False

    def __init__(self, folder: Path, releases: Releases, cell: Cell) -> None:
        binaries = releases.get_api_server(cell.version)
        super().__init__(folder, Pki.make(), ("admin",))
        gates = select_known_gates(cell, "apiserver", make_gate_lister(binaries, cell, GATE_PROGRAMS))
        flags = format_apiserver_flags(self._folder, self._port, user_access=False, isolated=False)
        self._start("etcd", releases.get(ETCD, KNOWN["etcd"])["etcd"], format_etcd_flags(self._folder))
        self._start("apiserver", binaries["kube-apiserver"], [*flags, *format_gate_flags(gates, "apiserver")])
        threading.Thread(target=self._stop_with_etcd, daemon=True).start()
        self.kubectl = self._build_kubectl(binaries)

    def _stop_with_etcd(self) -> None:
        """Kill the API server once etcd has exited. It would let every request wait for its time limit."""
        self._processes["etcd"].wait()
        self._processes["apiserver"].kill()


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
