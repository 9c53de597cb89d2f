"""Real API servers without a node, with namespaces for LimitRanges and a BestEffort-scoped quota."""

import time
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

import pytest
import requests
import yaml

from lab.core.model import Cell, Gate
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.features.gates import resolve_gates
from lab.kubernetes.upstream.distribution import Installation
from lab.manifest.workloads import drop_nulls
from lab.nodes.contract import Node
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local import processes
from lab.rules import qos
from tests.conftest import NEWEST, has_version, require_version
from tests.helpers.pod_strategies import LIMIT_RANGES, limit_range

SHARE = 200
ALL = 500
"""Pods that are sent to each server."""
ALL_SEEDS = 1500
LEAST_ADMITTED = 0.6
CELLS = (
    ("v1.34.12",),
    ("v1.35.12",),
    ("v1.36.5",),
    ("v1.37.1",),
    ("v1.38.0-rc.0",),
    ("v1.37.1", f"{qos.FIX_GATE}=false"),
    ("v1.37.1", f"{qos.DEFAULTING_GATE}=false"),
    ("v1.36.5", f"{qos.POD_LEVEL_GATE}=false"),
    ("v1.37.1", f"{qos.POD_LEVEL_GATE}=false"),
)
PATIENCE_S = 180
"""How long a control plane on a busy machine may take to make what follows from an object, or to be able to answer."""
QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "no-best-effort"},
    "spec": {"hard": {"pods": "0"}, "scopes": ["BestEffort"]},
}


@dataclass(frozen=True)
class Server:
    """An API server with administrator credentials. ``pods`` is the number of pods to send."""

    cell: Cell
    gates: Mapping[str, bool]
    pods: int
    url: str
    session: requests.Session
    kubectl: Kubectl

    @property
    def behaviour(self) -> qos.Behaviour:
        return qos.select_behaviour(self.cell.minor, self.gates)

    def post(self, path: str, body: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        """Return the status and body. Retry on server errors, such as an etcd timeout."""
        deadline = Deadline.after(PATIENCE_S)
        while True:
            answer = self.session.post(self.url + path, json=body, timeout=PATIENCE_S)
            if (answer.status_code < 500 and answer.status_code != 429) or deadline.remaining_s() <= 0:
                return answer.status_code, answer.json()
            time.sleep(1)

    def make(self, path: str, body: dict[str, Any]) -> None:
        status, answer = self.post(path, body)
        # A request that failed may still have created the object, which the retry then finds.
        assert status in (201, 409), answer

    def make_namespace(self, name: str) -> None:
        """Pods can be created in it once it has its service account."""
        self.make("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        self.wait_for(f"/api/v1/namespaces/{name}/serviceaccounts/default", "metadata")

    def wait_for(self, path: str, *keys: str) -> None:
        def probe() -> tuple[bool | None, str]:
            body = self.session.get(self.url + path, timeout=PATIENCE_S).json()
            if body.get("kind") == "Status":
                return None, str(body)
            for key in keys:
                body = body.get(key, {})
                if not body:
                    return None, str(body)
            return True, str(body)

        wait_until(path, probe, Deadline.after(PATIENCE_S), interval_s=0.2)

    def dry_run(self, namespace: str, pod: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        return self.post(f"/api/v1/namespaces/{namespace}/pods?dryRun=All&fieldValidation=Strict", pod)


def manifest(spec: dict[str, Any]) -> dict[str, Any]:
    # No pod runs, so no service account token is needed.
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "generated"},
        "spec": {**drop_nulls(spec), "automountServiceAccountToken": False},
    }


def make_namespaces(server: Server) -> None:
    """Create two namespaces for every LimitRange, without and with the quota, and wait until they accept pods."""
    for name, items in LIMIT_RANGES.items():
        for namespace in (name, f"{name}-quota"):
            server.make_namespace(namespace)
            if items:
                server.make(f"/api/v1/namespaces/{namespace}/limitranges", limit_range(items))
        server.make(f"/api/v1/namespaces/{name}-quota/resourcequotas", QUOTA)
    for name in LIMIT_RANGES:
        server.wait_for(f"/api/v1/namespaces/{name}-quota/resourcequotas/no-best-effort", "status", "hard")
        wait_for_quota_admission(server, f"{name}-quota")


def wait_for_quota_admission(server: Server, namespace: str) -> None:
    """Wait until the admission plugin's cache has the quota's status, which it gets later than the API does."""
    pod = manifest({"containers": [{"name": "c", "image": "registry.invalid/none"}]})

    def probe() -> tuple[bool, str]:
        message = server.dry_run(namespace, pod)[1].get("message", "")
        return "status unknown for quota" not in message, message

    wait_until(f"the quota of {namespace}", probe, Deadline.after(PATIENCE_S), interval_s=0.2)


def select_servers(cells):
    """Return the parameters of ``server``: one version for every run, and these cells for `make e2e`."""
    share = pytest.param((SHARE, "v1.36.5" if has_version("v1.36.5") else NEWEST), id="share")
    return [share, *(pytest.param((ALL, *cell), id="+".join(cell), marks=pytest.mark.e2e) for cell in cells)]


@pytest.fixture(scope="module", params=select_servers(CELLS))
def server(request, cache, artifacts, tmp_path_factory):
    """A control plane without a node."""
    number, version, *gates = request.param
    require_version(version)
    cell = Cell(distro="upstream", version=version, gates=tuple(Gate.parse(gate) for gate in gates))
    folder = tmp_path_factory.mktemp("server")
    try:
        node = Node(id="none", provider="local", host=None, folder=folder, facts={}, local_address="127.0.0.1")
        plane = Installation(node, Releases(cache=cache, artifacts=artifacts, progress=print), cell, {})
        plane.start_etcd()
        plane.start_apiserver()
        plane.start_controllers()
        plane_folder = folder / "control-plane"
        config = yaml.safe_load((plane_folder / "admin.kubeconfig").read_text())
        with requests.Session() as session:
            session.trust_env = False
            session.verify = f"{plane_folder}/ca.crt"
            session.cert = (f"{plane_folder}/admin.crt", f"{plane_folder}/admin.key")
            url = config["clusters"][0]["cluster"]["server"]
            kubectl = plane._build_kubectl(plane._binaries)
            api_server = Server(cell, resolve_gates(cell, "apiserver"), number, url, session, kubectl)
            make_namespaces(api_server)
            yield api_server
    finally:
        processes.kill_all(folder)
