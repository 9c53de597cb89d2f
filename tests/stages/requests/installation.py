"""Run the real installation of a distribution against the fake cluster, with fixed ports, keys and binaries."""

import json
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field, replace
from pathlib import Path
from unittest.mock import MagicMock, Mock, patch

from lab.core.model import Cell, Environment
from lab.experiment.model import Experiment
from lab.kubernetes import distro
from lab.kubernetes.contract import Cluster
from lab.kubernetes.upstream.pki import CERTIFICATE_SUBJECTS, Pki
from lab.nodes.contract import Node
from lab.stages.eviction.threshold import EVICTION_STAGES, build_kubelet_settings
from tests.conftest import ROOT
from tests.stages.requests.host import RecordingHost

PORT = 20000
SCRIPTS = {path.name: path.read_text() for path in (ROOT / "node-scripts").iterdir() if path.is_file()}
START_SCRIPTS = {
    "upstream": ("kubelet_start.sh", "uml_topology.sh"),
    "k3s": ("k3s_start.sh", "uml_topology.sh", "k3s_busybox.sh"),
}
"""The node scripts that no stamp covers. The transcript of the installation has their digests instead."""


@dataclass(frozen=True)
class FakeBinaries:
    version: str
    sha256: Mapping[str, str] = field(default_factory=lambda: {"kubelet": ""})

    def __getitem__(self, name: str) -> Path:
        return Path("/binaries", self.version, name)


class EveryGate:
    def __contains__(self, name: str) -> bool:
        return True


@contextmanager
def redirect_to(host: RecordingHost) -> Iterator[None]:
    """Replace the clock, and whatever reaches this machine without passing through a node's Host."""
    replacements = {
        "time.sleep": host.sleep,
        "time.monotonic": lambda: host.cluster.clock.now_s,
        "lab.nodes.local.processes.start": host.start_process,
        "lab.kubernetes.upstream.distribution.LocalHost": lambda: host,
        "lab.kubernetes.upstream.distribution.Api": _build_api,
        "lab.kubernetes.upstream.distribution.find_free_ports": lambda count: range(PORT, PORT + count),
        "lab.kubernetes.upstream.distribution.Pki.make": _make_keys,
        # These only read and verify; tests/kubernetes/ covers them.
        "lab.kubernetes.upstream.distribution.read_known_gates": lambda binary: EveryGate(),
        "lab.kubernetes.upstream.distribution.read_log": lambda host, unit: "",
        "lab.kubernetes.upstream.distribution.query_kubelet": Mock(),
        "lab.kubernetes.upstream.distribution.collect_facts": Mock(),
        "lab.kubernetes.upstream.distribution.read_back": _read_back,
        "lab.kubernetes.upstream.distribution.Installation.cpu_s": lambda self: {},
        "lab.kubernetes.k3s.collect_facts": Mock(),
        "lab.kubernetes.k3s.read_back": _read_back,
        "lab.kubernetes.health.node_check.NodeCheck.check_processes": Mock(),
    }
    with ExitStack() as stack:
        for target, replacement in replacements.items():
            stack.enter_context(patch(target, replacement))
        yield


def install(host: RecordingHost, cell: Cell, experiment: Experiment, folder: Path, *, user_access: bool) -> Cluster:
    """Install a cell on the fake node. Call this within :func:`redirect_to`."""
    facts = {"engine": "kvm", "vcpus": "2", "memory_mib": "4096"}
    node = Node(id="node", provider="local", host=host, folder=folder, facts=facts, local_address="192.0.2.1")
    releases = Mock(get=lambda product, version: FakeBinaries(version))
    scripts = {name: SCRIPTS[name] for name in START_SCRIPTS[cell.distro]}
    installer = distro(cell.distro)(releases, scripts, lambda: "amd64")
    isolated = experiment.node.real_images
    # One threshold serves all scenarios, because attempts with different ones never share a table.
    kubelet = build_kubelet_settings(experiment, EVICTION_STAGES)
    cluster = installer.install(node, cell, kubelet, user_access=user_access, isolated=isolated)
    if experiment.uses_services:
        cluster.extend(with_services=True, is_for_work=False)
        cluster = cluster.read_again()
    return _record_calls(cluster, host)


def _record_calls(cluster: Cluster, host: RecordingHost) -> Cluster:
    def wrap(name: str) -> Callable:
        def call(*args):
            host.lines.append(f"cluster.{name}({', '.join(map(json.dumps, args))})")
            host.cluster.journal.mark(name)
            result = getattr(cluster, name)(*args)
            return _record_calls(result, host) if isinstance(result, Cluster) else result

        return call

    return replace(cluster, **{name: wrap(name) for name in ("swap", "restart_kubelet", "restore_kubelet")})


def _build_api(url: str, folder: Path) -> MagicMock:
    """Return a client that is ready at once, and is false so that Kubectl sends every request through kubectl."""
    api = MagicMock()
    api.__bool__.return_value = False
    return api


def _make_keys(*addresses: str) -> Pki:
    names = ["ca.crt", "sa.key"]
    for subject in CERTIFICATE_SUBJECTS:
        names += [f"{subject}.crt", f"{subject}.key"]
    return Pki({name: f"the content of {name}" for name in names})


def _read_back(node, kubectl, cells, config, **options) -> tuple[Environment, dict[str, str]]:
    texts = {
        "configz.json": json.dumps({"kubeletconfig": config}),
        "node-facts.txt": "lab node-facts 1\n== k3s\nk3s version fake\n== end\n",
    }
    return Environment(), texts
