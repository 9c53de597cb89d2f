"""A kubectl wrapper for the lab's own cluster. It runs on any host with access to the API server."""

import json
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any

from lab.core.formatting import keep_end
from lab.core.model import JSON, CommandError, ParseError
from lab.experiment.schema import NAMESPACE, NODE
from lab.kubernetes.client.replies import Reply
from lab.kubernetes.client.responses import LOG_STATUS, Response, is_rejection, list_error_statuses
from lab.kubernetes.client.status import Status, read_status
from lab.manifest.documents import dump_request, load_documents
from lab.nodes.host import Command, Completed, Deadline, Host, wait_until

if TYPE_CHECKING:
    from lab.kubernetes.client.api import Api

EXEMPT = "lab-exempt"
"""The field manager for a request that none of the user's policies may change or refuse."""
CLEAN_ENVIRONMENT = ("env", "-i", "KUBERC=off", "/bin/sh", "-c", 'exec "$@"', "sh")
"""Hides the user's kuberc, kubectl variables and proxies. env alone misreads a path that contains ``=``."""
_NOT_IN_YAML = re.compile("[\x7f-\x9f\ufeff\ufffe\uffff]")
"""The characters that YAML must escape and kubectl's JSON does not, such as the byte order mark of an embedded file."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Kubectl:
    """Runs ``argv`` (such as ``k3s kubectl``) on ``host``. If ``api`` is set, common requests use it instead."""

    host: Host
    argv: tuple[str, ...]
    kubeconfig: str
    api: Api | None = None

    def call(
        self, *args: str, stdin: str = "", timeout_s: float = 60.0, check: bool = True, repeatable: bool = False
    ) -> Completed:
        """Run kubectl. Raise CommandError on failure unless ``check`` is False."""
        flags = (f"--kubeconfig={self.kubeconfig}", f"--request-timeout={timeout_s:g}s")
        argv = (*CLEAN_ENVIRONMENT, *self.argv, *flags, *args)
        command = Command(argv=argv, stdin=stdin, timeout_s=timeout_s + 10, check=check, repeatable=repeatable)
        return self.host.run(command)

    def get(self, *args: str) -> dict[str, Any]:
        """Return the parsed output of ``kubectl get … -o json``."""
        if self.api:
            listing = self.api.list_objects(*args)
            if listing is not None:
                return listing
        return parse_object(self.get_text(*args))

    def get_text(self, *args: str) -> str:
        """Return the raw output of ``kubectl get … -o json``."""
        return self.call("get", *args, "-o", "json", repeatable=True).stdout

    def raw(self, path: str) -> str:
        """Get an API path, such as ``/readyz`` or ``/metrics``."""
        if self.api:
            return self.api.get(path)
        return self.call("get", "--raw", path, repeatable=True).stdout

    def apply(self, manifest: str, *, field_manager: str = "") -> None:
        """Apply a manifest server-side, which is idempotent."""
        if self.api and self.api.apply(manifest, field_manager):
            return
        flags = (*choose_apply_flags(manifest), *_format_manager(field_manager))
        self.call("apply", *flags, "-f", "-", stdin=manifest, repeatable=True)

    def create(self, manifest: str, *, dry_run: bool = False, check: bool = True, field_manager: str = "") -> Completed:
        """Create objects. A dry run passes through admission but stores nothing, so only it may run twice."""
        args = ["create", "-f", "-", *_format_manager(field_manager)]
        if dry_run:
            args.append("--dry-run=server")
        return self.call(*args, "-o", "name", stdin=manifest, check=check, repeatable=dry_run)

    def post(self, path: str, obj: JSON) -> Response:
        """Send a request that may be repeated, such as a dry run, and return the response."""
        if self.api:
            return self.api.post(path, obj)
        args = ("create", "--raw", path, LOG_STATUS, "-f", "-")
        return Response.from_kubectl(self.call(*args, stdin=dump_request(obj), check=False, repeatable=True))

    def submit(self, path: str, obj: JSON) -> Reply:
        """Send a request as :meth:`post` does, and return the reply with its causes."""
        return self.api.submit(path, obj) if self.api else Reply.from_kubectl(self.post(path, obj))

    def wait_ready(self, since: str, deadline: Deadline, observe: Callable[[Status], None]) -> None:
        """Wait for the service accounts, and for a Ready heartbeat at or after ``since`` on the node's clock.

        ``observe`` receives every current status of the node.
        """
        self.apply(f"apiVersion: v1\nkind: Namespace\nmetadata: {{name: {NAMESPACE}}}\n", field_manager=EXEMPT)

        def probe() -> tuple[bool, str]:
            items = self.get("nodes,serviceaccounts", "-A")["items"]
            accounts = {item["metadata"]["namespace"] for item in items if item["kind"] == "ServiceAccount"}
            node = read_status(_find_named(items, NODE))
            problems = node.list_node_problems()
            if _has_heartbeat_since(node, since):
                observe(node)
            elif not problems:
                problems.append("the kubelet has reported no status since its start")
            for namespace in (NAMESPACE, "kube-system"):
                if namespace not in accounts:
                    problems.append(f"the namespace {namespace} has no ServiceAccount")
            return not problems, ", ".join(problems)

        wait_until("the node to be Ready", probe, deadline, interval_s=0.3)

    def request_deletion(self, namespace: str, names: Sequence[str], grace_s: int = 1) -> None:
        """Delete pods gracefully, so that they stay listed until the kubelet has stopped their containers."""
        pods = [f"pod/{name}" for name in names]
        args = ("-n", namespace, "--ignore-not-found", f"--grace-period={max(1, int(grace_s))}", "--wait=false")
        # --ignore-not-found makes a retry safe.
        self.call("delete", *pods, *args, repeatable=True)


def choose_apply_flags(manifest: str) -> tuple[str, ...]:
    """Return the flags of a server-side apply, unless only a client-side one keeps the manifest's text.

    The API server reads the JSON of a server-side apply as YAML. It refuses U+FEFF, and turns U+0085 into a space.
    """
    text = json.dumps(load_documents(manifest), ensure_ascii=False)
    return () if _NOT_IN_YAML.search(text) else ("--server-side", "--force-conflicts")


def _format_manager(field_manager: str) -> list[str]:
    return [f"--field-manager={field_manager}"] if field_manager else []


def _find_named(objects: Sequence[JSON], name: str) -> JSON | None:
    for obj in objects:
        if obj["metadata"]["name"] == name:
            return obj
    return None


def _has_heartbeat_since(node: Status, since: str) -> bool:
    for condition in ("Ready", "MemoryPressure"):
        heartbeat = node.find(condition).last_heartbeat_time or ""
        if heartbeat < since:
            return False
    return True


def require_response(result: Completed) -> Completed:
    """Raise CommandError unless kubectl succeeded or the API server rejected the request."""
    statuses = list_error_statuses(result.stderr)
    if result.exit_status != 0 and not any(map(is_rejection, statuses)):
        tail = keep_end(result.stderr.strip(), 400)
        raise CommandError(f"kubectl exited with status {result.exit_status}: {tail}")
    return result


def parse_object(text: str) -> dict[str, Any]:
    try:
        value = json.loads(text)
    except ValueError as error:
        raise ParseError("not JSON", text) from error
    if not isinstance(value, dict):
        raise ParseError("not a JSON object", text)
    return value
