"""Thin typed calls of kubectl, on whatever host the API server can be reached from."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.core.model import NodeError, ParseError
from lab.experiment import NAMESPACE, NODE
from lab.nodes.host import Command, Completed, Deadline, Host, wait_until

if TYPE_CHECKING:
    from lab.kubernetes.api import Api


@dataclass(frozen=True, slots=True, kw_only=True)
class Kubectl:
    """kubectl with one kubeconfig. ``argv`` is how it is started on ``host`` (``k3s kubectl`` is two words).

    ``api`` answers the frequent questions without a start of kubectl, where this machine reaches the API server itself.
    """

    host: Host
    argv: tuple[str, ...]
    kubeconfig: str
    api: Api | None = None

    def call(
        self, *words: str, stdin: str = "", timeout_s: float = 60.0, check: bool = True, repeatable: bool = False
    ) -> Completed:
        """One call with its own deadline; CommandError on failure unless ``check`` is False."""
        argv = (*self.argv, f"--kubeconfig={self.kubeconfig}", f"--request-timeout={timeout_s:g}s", *words)
        return self.host.run(
            Command(argv=argv, stdin=stdin, timeout_s=timeout_s + 10, check=check, repeatable=repeatable)
        )

    def get(self, *words: str) -> dict[str, Any]:
        """``kubectl get … -o json`` as a dict; ParseError when the answer is no JSON object."""
        found = self.api.listed(*words) if self.api else None
        return as_object(self.get_text(*words)) if found is None else found

    def get_text(self, *words: str) -> str:
        """``kubectl get … -o json`` as it came."""
        return self.call("get", *words, "-o", "json", repeatable=True).stdout

    def raw(self, path: str) -> str:
        """GET of an API path, such as ``/readyz`` or ``/metrics``."""
        return self.api.get(path) if self.api else self.call("get", "--raw", path, repeatable=True).stdout

    def apply(self, manifest: str) -> None:
        """Server-side apply, which is safe to repeat."""
        if self.api and self.api.apply(manifest):
            return
        self.call("apply", "--server-side", "--force-conflicts", "-f", "-", stdin=manifest, repeatable=True)

    def create(self, manifest: str, *, dry_run: bool = False, check: bool = True) -> Completed:
        """Create; ``dry_run`` goes through admission on the server and stores nothing, so only that may be repeated."""
        words = ["create", "-f", "-", *(["--dry-run=server"] if dry_run else []), "-o", "name"]
        return self.call(*words, stdin=manifest, check=check, repeatable=dry_run)

    def wait_ready(self, since: str, deadline: Deadline) -> None:
        """Wait until pods can be created: a node that said so after ``since`` (its own clock), and their accounts."""
        self.apply(f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: {NAMESPACE}}}\n")

        def probe() -> tuple[bool | None, str]:
            items = self.get("nodes,serviceaccounts", "-A")["items"]
            accounts = {item["metadata"]["namespace"] for item in items if item["kind"] == "ServiceAccount"}
            states = {
                entry["type"]: entry["status"]
                for item in items
                if item["metadata"]["name"] == NODE
                for entry in item["status"]["conditions"]
                if entry["lastHeartbeatTime"] >= since
            }
            ready = states.get("Ready") == "True" and states.get("MemoryPressure") == "False"
            return (True if ready and {NAMESPACE, "kube-system"} <= accounts else None), f"{states}, {accounts}"

        wait_until("the node to be Ready", probe, deadline, interval_s=0.3)

    def delete(self, namespace: str, names: Sequence[str], *, deadline: Deadline) -> None:
        """Delete pods and wait until the API server no longer lists them."""
        if names:
            self.request_deletion(namespace, names)
            self.wait_deleted(namespace, names, deadline)

    def request_deletion(self, namespace: str, names: Sequence[str]) -> None:
        """Delete pods gracefully, so that they stay listed until the kubelet has stopped their containers."""
        pods = [f"pod/{name}" for name in names]
        words = ("-n", namespace, "--ignore-not-found", "--grace-period=1", "--wait=false")
        # Those that are gone are passed over, so a second time does no harm.
        self.call("delete", *pods, *words, repeatable=True)

    def wait_deleted(self, namespace: str, names: Sequence[str], deadline: Deadline) -> None:
        """Wait until the API server no longer lists these pods."""

        def gone() -> tuple[bool | None, str]:
            left = [item["metadata"]["name"] for item in self.get("pods", "-n", namespace)["items"]]
            still = sorted(set(left) & set(names))
            return (None if still else True), f"still there: {', '.join(still)}"

        wait_until(f"pods to go: {', '.join(names)}", gone, deadline, interval_s=0.2)

    def wait_running(self, namespace: str, names: Sequence[str], deadline: Deadline) -> dict[str, Any]:
        """Wait until every pod runs with all its containers ready; returns the pod list as read."""

        def probe() -> tuple[dict[str, Any] | None, str]:
            found = self.get("pods", "-n", namespace)
            pods = {item["metadata"]["name"]: item for item in found["items"]}
            states = {name: pod_state(pods.get(name)) for name in names}
            dead = {name: state for name, state in states.items() if state.startswith(("Failed", "Succeeded"))}
            if dead:
                raise NodeError(f"pods ended instead of running: {dead}")
            if all(state == "Running" for state in states.values()):
                return found, ""
            late = [name for name, state in states.items() if state != "Running"]
            return None, ", ".join(f"{name} {states[name]}{_no_node(pods.get(name))}" for name in late)

        return wait_until(f"pods to run: {', '.join(names)}", probe, deadline, interval_s=0.2)


def as_object(text: str) -> dict[str, Any]:
    """JSON text to a dict; ParseError quoting the text otherwise."""
    try:
        value = json.loads(text)
    except ValueError as error:
        raise ParseError("not JSON", text) from error
    if not isinstance(value, dict):
        raise ParseError("not a JSON object", text)
    return value


def _no_node(pod: dict[str, Any] | None) -> str:
    """Why the scheduler has found no node for a pod, to follow its state."""
    conditions = (pod or {}).get("status", {}).get("conditions", [])
    return "".join(f" ({entry['message']})" for entry in conditions if entry.get("reason") == "Unschedulable")


def pod_state(pod: dict[str, Any] | None) -> str:
    """One word or a short reason: ``Running`` only when every container is ready."""
    if pod is None:
        return "absent"
    status = pod.get("status", {})
    phase = str(status.get("phase", "unknown"))
    containers = status.get("containerStatuses", [])
    if phase == "Running" and containers and all(entry.get("ready") for entry in containers):
        return "Running"
    if phase == "Failed":
        return f"Failed ({status.get('reason') or status.get('message') or 'no reason'})"
    states = [entry.get("state", {}) for entry in containers]
    waiting = [state["waiting"].get("reason", "") for state in states if "waiting" in state]
    if phase == "Running":
        return f"not ready {' '.join(waiting)}".strip()
    return f"{phase} {' '.join(waiting)}".strip()
