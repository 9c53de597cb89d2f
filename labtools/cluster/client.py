"""The client for the user's cluster. It runs the user's kubectl, which handles authentication."""

import json
import os
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass
from typing import Any, NamedTuple
from urllib.parse import quote, urlencode

from lab.core.model import ParseError, UsageError
from lab.core.version import parse_minor
from lab.manifest.read import Item
from lab.manifest.workloads import ContextObject, ObjectKeys, get_controller, get_mapping, get_namespace
from lab.rules.quantities import parse_memory_bytes, parse_quantity
from labtools.unjudged.gaps import Gap, Unjudged

TOKEN_FILE = "/var/run/secrets/kubernetes.io/serviceaccount/token"
PAGE = 500
TIMEOUT_S = 120
"""Applies to the process, because --request-timeout disables the in-cluster configuration (kubernetes#93474)."""
# Owners come before their dependents.
API_RESOURCES = (
    ("apis/apps/v1", "deployments", "Deployment"),
    ("apis/apps/v1", "statefulsets", "StatefulSet"),
    ("apis/apps/v1", "daemonsets", "DaemonSet"),
    ("apis/apps/v1", "replicasets", "ReplicaSet"),
    ("apis/batch/v1", "cronjobs", "CronJob"),
    ("apis/batch/v1", "jobs", "Job"),
    ("api/v1", "replicationcontrollers", "ReplicationController"),
    ("api/v1", "configmaps", "ConfigMap"),
    ("api/v1", "pods", "Pod"),
)


class NoClusterError(UsageError):
    """kubectl has no cluster to connect to. It would fall back to localhost:8080."""


class KubectlError(Exception):
    """A kubectl request failed."""


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeInfo:
    """A node's capacity, kubelet version and container runtime."""

    name: str
    memory_bytes: int
    cpus: float
    version: str
    minor: int
    runtime: str


class _Owner(NamedTuple):
    """A listed object, named as in ``Deployment/web``, and the UID of its own controller."""

    name: str
    controller_uid: str | None


class ClusterReader:
    """Read-only access to a cluster. ``flags`` are additional kubectl flags, as ``--key=value``."""

    def __init__(
        self, context: str | None, kubeconfig: str | None, namespace: str | None = None, flags: Sequence[str] = ()
    ) -> None:
        self.flags: list[str] = []
        if context:
            self.flags.append(f"--context={context}")
        if kubeconfig:
            self.flags.append(f"--kubeconfig={kubeconfig}")
        self.flags += flags
        self._require_cluster()
        self._namespace = namespace
        self._owners: dict[str, _Owner] = {}

    def get_version(self) -> str:
        """Return the API server's version, such as ``v1.36.3``, or raise KubectlError."""
        return str(self._get("version").get("gitVersion"))

    def get_default_namespace(self) -> str:
        result = self._view_config(".contexts[0].context.namespace")
        return result.stdout.decode(errors="replace").strip() or "default"

    def get_pod(self, name: str) -> dict[str, Any]:
        """Return a pod of the reader's namespace, or else of the default one. Raise KubectlError on failure."""
        namespace = self._namespace or self.get_default_namespace()
        return self._get(f"api/v1/namespaces/{quote(namespace, safe='')}/pods/{quote(name, safe='')}")

    def list_pods(self, selector: str = "", node: str = "", *, finished: bool = False) -> Iterator[dict[str, Any]]:
        """Yield the pods that match a label selector and a node name, or raise KubectlError.

        Pods that have succeeded or failed are included only with ``finished``.
        """
        field_selector = f"spec.nodeName={node}" if node else ""
        for pod in self._list("api/v1", "pods", labelSelector=selector, fieldSelector=field_selector):
            if finished or not _is_finished(pod):
                yield {"apiVersion": "v1", "kind": "Pod", **pod}

    def get_node(self, name: str) -> NodeInfo:
        """Return a node's size and version, or raise KubectlError."""
        node = self._get(f"api/v1/nodes/{name}")
        status = get_mapping(node, "status")
        capacity = get_mapping(status, "capacity")
        info = get_mapping(status, "nodeInfo")
        with suppress(KeyError, ParseError, UsageError):
            if memory := parse_memory_bytes(capacity["memory"]):
                return NodeInfo(
                    name=name,
                    memory_bytes=memory,
                    cpus=float(parse_quantity(capacity["cpu"])),
                    version=info["kubeletVersion"],
                    minor=parse_minor(info["kubeletVersion"]),
                    runtime=info.get("containerRuntimeVersion", ""),
                )
        raise KubectlError(f"node {name} does not report its capacity and version")

    def list_system_ooms(self, node: str) -> list[str]:
        """Return the times of a node's SystemOOM events, or raise KubectlError. Events expire, by default in 1 hour."""
        selector = f"reason=SystemOOM,involvedObject.kind=Node,involvedObject.name={node}"
        times = []
        for event in self._list("api/v1", "events", fieldSelector=selector):
            for key in ("firstTimestamp", "lastTimestamp"):
                if event.get(key):
                    times.append(str(event[key]))
        return times

    def list_warnings(self, namespace: str, uid: str) -> list[dict[str, Any]]:
        """Return the Warning events of an object, the newest last, or raise KubectlError."""
        selector = f"type=Warning,involvedObject.uid={uid}"
        response = self._get(f"api/v1/namespaces/{quote(namespace, safe='')}/events?fieldSelector={quote(selector)}")
        return sorted(response.get("items") or (), key=lambda event: event.get("lastTimestamp") or "")

    def query_kubelet(self, node: str, path: str) -> str:
        """Get a kubelet endpoint, which requires ``get nodes/proxy``. Raise KubectlError on failure."""
        return self._request(f"api/v1/nodes/{node}/proxy/{path}").decode(errors="replace")

    def has_policy(self, name: str, minor: int) -> bool:
        """Return whether a MutatingAdmissionPolicy is bound; False if access is denied."""
        version = "v1" if minor >= 36 else "v1beta1"
        path = f"apis/admissionregistration.k8s.io/{version}/mutatingadmissionpolicybindings/{name}"
        with suppress(KubectlError):
            return bool(self._get(path).get("metadata"))
        return False

    def list_limit_ranges(self) -> dict[str, list[ContextObject]]:
        """Return the LimitRanges by namespace, or raise KubectlError."""
        ranges: dict[str, list[ContextObject]] = {}
        keys = ObjectKeys()
        for value in self._list("api/v1", "limitranges"):
            namespace = str(get_namespace(value))
            limit_range = ContextObject(Item(value=value, file="cluster"), "LimitRange", keys)
            ranges.setdefault(namespace, []).append(limit_range)
        return ranges

    def list_items(self) -> Iterator[Item | Unjudged]:
        """Yield workloads, ConfigMaps and unfinished pods, and an error for each resource that cannot be listed.

        A workload is skipped if its controller, which has the same template, was listed.
        """
        for api, resource, kind in API_RESOURCES:
            try:
                yield from self._list_resource(api, resource, kind)
            except KubectlError as error:
                yield Unjudged(Gap.UNREADABLE, "cluster", error=str(error))

    def _list_resource(self, api: str, resource: str, kind: str) -> Iterator[Item]:
        _, _, api_version = api.partition("/")
        for value in self._list(api, resource):
            if kind == "Pod":
                is_skipped = _is_finished(value)
            else:
                owner = self._record_owner(kind, value)
                is_skipped = owner.controller_uid in self._owners
            if not is_skipped:
                obj = {"apiVersion": api_version, "kind": kind, **value}
                yield Item(value=obj, file="cluster", kind=kind)

    def _record_owner(self, kind: str, value: Mapping[str, Any]) -> _Owner:
        metadata = get_mapping(value, "metadata")
        controller = get_controller(value)
        controller_uid = None if controller is None else str(controller.get("uid"))
        owner = _Owner(f"{kind}/{metadata.get('name')}", controller_uid)
        self._owners[str(metadata.get("uid"))] = owner
        return owner

    def get_owners(self, value: Mapping[str, Any]) -> tuple[str, ...]:
        """Return an object's owner chain among the listed objects, nearest first."""
        owner = get_controller(value)
        if owner is None:
            return ()
        chain = [f"{owner.get('kind')}/{owner.get('name')}"]
        entry = self._owners.get(str(owner.get("uid")))
        while entry is not None and entry.controller_uid is not None:
            entry = self._owners.get(entry.controller_uid)
            if entry is not None:
                chain.append(entry.name)
        return tuple(chain)

    def dry_run(self, pod: Mapping[str, Any]) -> subprocess.CompletedProcess[bytes]:
        """Create a pod in a server-side dry run, which stores nothing. Raise KubectlError if there is no response."""
        args = ("create", "--dry-run=server", "-o", "json", "-f", "-")
        return self._run("the dry run", *args, stdin=json.dumps(pod).encode())

    def lacks(self, kind: str, name: str, namespace: str) -> bool:
        """Return whether the API server says that an object does not exist; False if access is denied."""
        result = self._run(kind, "get", "--ignore-not-found", f"--namespace={namespace}", "-oname", "--", kind, name)
        return result.returncode == 0 and not result.stdout

    def _require_cluster(self) -> None:
        """Raise UsageError unless kubectl exists and has a server. Opens no connection."""
        if shutil.which("kubectl") is None:
            raise UsageError("--live reads the cluster through kubectl, which is not on PATH")
        if os.environ.get("KUBERNETES_MASTER"):
            return
        # kubectl ignores the in-cluster configuration if a flag overrides any client setting.
        if all(flag.startswith("--kubeconfig=") for flag in self.flags) and _is_in_cluster():
            return
        result = self._view_config(".clusters[0].cluster.server")
        if result.returncode != 0 or not result.stdout.strip():
            reason = read_error(result).removeprefix("error: ") or "its context has no server"
            if "current-context must exist" in reason:
                reason = "none was found, or it has no current context"
            raise NoClusterError(f"no usable kubeconfig: {reason}; set KUBECONFIG, or pass --kubeconfig or --context")

    def _view_config(self, field: str) -> subprocess.CompletedProcess[bytes]:
        """Read a field of the selected context. Only kubectl knows its files: that of k3s has its own default."""
        return self._run("", "config", "view", "--minify", "-o", f"jsonpath={{{field}}}")

    def _list(self, api: str, resource: str, **selectors: str) -> Iterator[dict[str, Any]]:
        where = f"namespaces/{self._namespace}/{resource}" if self._namespace else resource
        given = {key: value for key, value in selectors.items() if value}
        query = urlencode({"limit": PAGE, **given})
        token = ""
        while True:
            page = self._get(f"{api}/{where}?{query}{token}")
            yield from page.get("items") or []
            more = get_mapping(page, "metadata").get("continue")
            if not more:
                return
            token = f"&continue={more}"

    def _get(self, path: str) -> dict[str, Any]:
        with suppress(ValueError):
            response = json.loads(self._request(path))
            if isinstance(response, dict):
                return response
        raise KubectlError(f"the response to /{path} is not a JSON object")

    def _request(self, path: str) -> bytes:
        result = self._run(f"/{path}", "get", "--raw", f"/{path}")
        if result.returncode != 0:
            raise KubectlError(read_error(result))
        return result.stdout

    def _run(self, request: str, *args: str, stdin: bytes = b"") -> subprocess.CompletedProcess[bytes]:
        """Run kubectl. ``request`` names what it sends to the API server, if anything."""
        argv = ["kubectl", *self.flags, *args]
        timeout_s = TIMEOUT_S if request else None
        try:
            return subprocess.run(argv, input=stdin, capture_output=True, check=False, timeout=timeout_s)
        except subprocess.TimeoutExpired:
            raise KubectlError(f"no response to {request} within {TIMEOUT_S} s") from None


def read_error(result: subprocess.CompletedProcess[bytes]) -> str:
    """Return the last line of kubectl's error output, which follows any warnings."""
    output = result.stderr.decode(errors="replace").strip()
    _, _, last_line = output.rpartition("\n")
    return last_line


def _is_finished(pod: Mapping[str, Any]) -> bool:
    return get_mapping(pod, "status").get("phase") in ("Succeeded", "Failed")


def _is_in_cluster() -> bool:
    has_address = all(os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    return has_address and os.path.isfile(TOKEN_FILE)
