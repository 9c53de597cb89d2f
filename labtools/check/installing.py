"""Create what admission looks up, so that a dry run is judged as a part of an installation.

Each distinct scope gets a namespace of the lab. So two overlays can give one namespace different LimitRanges, and the
namespaces of the input stay free for the pods of `lab try`. Nothing that is created calls an address.
"""

import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from http import HTTPStatus

from lab.core.model import JSON, CommandError, UsageError
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.client.replies import Reply
from lab.manifest.workloads import Object, get_mapping, get_name
from lab.nodes.host import Deadline, wait_until
from labtools.check.definitions import Definition
from labtools.check.discovery import SERVED_S, Discovery
from labtools.check.planning import Submission
from labtools.check.preparing import build_object, build_request, list_stand_ins
from labtools.check.scopes import Scope
from labtools.check.threads import map_in_threads

LABEL = "lab/check"
_CLUSTER_RESOURCES = "namespaces,customresourcedefinitions,priorityclasses,runtimeclasses"
_DEFINITIONS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"


class Installation:
    """The objects that the lab creates on one server."""

    def __init__(self, kubectl: Kubectl, discovery: Discovery) -> None:
        self._kubectl = kubectl
        self._discovery = discovery
        self._created: set[tuple[str, str, str]] = set()

    def add_scopes(self, submissions: Iterable[Submission]) -> None:
        """Create the namespace of each scope, with its labels and LimitRanges."""
        for name, scope in {entry.scope.namespace: entry.scope for entry in submissions}.items():
            namespace = build_object("v1", "Namespace", name)
            # The Namespace of the input is rejected for such labels too. Its objects are still judged.
            if not self._create({**namespace, "metadata": {"name": name, "labels": scope.labels}}):
                self._create(namespace)
            for number, limit_range in enumerate(scope.limit_ranges):
                self._create(build_object("v1", "LimitRange", f"limits-{number}", spec=limit_range.get("spec")), name)

    def add_references(self, submissions: Iterable[Submission]) -> None:
        """Create the ServiceAccounts and classes that pods name: those of the input, or else stand-ins."""
        priority_classes = {}
        for entry in submissions:
            namespace = entry.scope.namespace
            for stand_in in list_stand_ins(entry.obj):
                is_created = any(self._create(obj, namespace) for obj in _list_choices(stand_in, entry.scope))
                if is_created and stand_in["kind"] == "PriorityClass":
                    priority_classes[get_name(stand_in)] = namespace
        for name, namespace in priority_classes.items():
            self._wait_for_priority_class(name, namespace)

    def add_definitions(self, definitions: Sequence[Definition]) -> set[Definition]:
        """Create the definitions, and return those that the server has accepted."""
        created = map_in_threads(lambda definition: self._create(definition.build()), definitions)
        return {definition for definition, is_created in zip(definitions, created, strict=True) if is_created}

    def is_established(self, definition: Definition) -> bool:
        """Return whether a definition gets established. It never does if another one has taken its names."""

        def probe() -> tuple[dict[str, str] | None, str]:
            stored = parse_object(self._kubectl.raw(f"{_DEFINITIONS}/{definition.name}"))
            conditions = {entry["type"]: entry["status"] for entry in stored.get("status", {}).get("conditions") or ()}
            is_decided = conditions.get("Established") == "True" or conditions.get("NamesAccepted") == "False"
            return conditions if is_decided else None, "it is not established"

        conditions = wait_until(f"the definition {definition.name}", probe, Deadline.after(SERVED_S), interval_s=0.1)
        return conditions.get("Established") == "True"

    def _create(self, written: Object, namespace: str = "") -> bool:
        """Create an object once. Return whether it exists; the dry run of an invalid one says what is wrong."""
        resource = self._discovery.find(written["apiVersion"], written["kind"])
        if resource is None:
            return False
        key = (written["kind"], namespace if resource.is_namespaced else "", get_name(written))
        if key in self._created:
            return True
        with suppress(UsageError):
            obj = build_request(written)
            obj["metadata"]["labels"] = {**get_mapping(obj["metadata"], "labels"), LABEL: "true"}
            reply = send(self._kubectl, resource.locate(namespace), obj)
            if not (reply.is_accepted or reply.is_rejection):
                raise CommandError(f"the API server could not create a {obj['kind']}: {reply.describe()}")
            if reply.is_accepted:
                self._created.add(key)
        return key in self._created

    def _wait_for_priority_class(self, name: str, namespace: str) -> None:
        """Admission reads PriorityClasses only from its cache, which lags on a busy machine.

        It looks for the class before the pod is validated. So it has found it once a pod without containers is invalid.
        """
        self._create(build_object("v1", "ServiceAccount", "default"), namespace)
        pod = build_object("v1", "Pod", "probe", spec={"priorityClassName": name})

        def probe() -> tuple[bool, str]:
            reply = self._kubectl.submit(f"/api/v1/namespaces/{namespace}/pods?dryRun=All", pod)
            return reply.status == HTTPStatus.UNPROCESSABLE_ENTITY, reply.describe()

        wait_until(f"the PriorityClass {name}", probe, Deadline.after(SERVED_S), interval_s=0.1)


def _list_choices(stand_in: JSON, scope: Scope) -> Iterator[Object]:
    """Yield the input's class of this name, and then the stand-in. As a default, it would reach every other scope."""
    for obj in scope.classes:
        if (obj["kind"], get_name(obj)) == (stand_in["kind"], get_name(stand_in)):
            yield {key: value for key, value in obj.items() if key != "globalDefault"}
    yield stand_in


def send(kubectl: Kubectl, path: str, obj: JSON, *, is_new_kind: bool = False) -> Reply:
    """Return the reply to an object, which is sent until the server gives a verdict or its time is up.

    A busy server times out or asks to come back, and serves a new kind only after a moment. An admission plugin may
    refuse with status 500, as for an empty ``runtimeClassName``; a fault would not recur in the same words.
    """
    deadline = Deadline.after(SERVED_S)
    passing = [HTTPStatus.TOO_MANY_REQUESTS, HTTPStatus.SERVICE_UNAVAILABLE, HTTPStatus.GATEWAY_TIMEOUT]
    if is_new_kind:
        passing.append(HTTPStatus.NOT_FOUND)
    reply = kubectl.submit(path, obj)
    if reply.status == HTTPStatus.INTERNAL_SERVER_ERROR:
        reply = kubectl.submit(path, obj)
    while reply.status in passing and deadline.remaining_s() > 0:
        time.sleep(0.2)
        reply = kubectl.submit(path, obj)
    return reply


def remove_all(kubectl: Kubectl) -> None:
    """Delete what the lab has created, from a cluster that is used further."""
    kubectl.call("delete", _CLUSTER_RESOURCES, f"--selector={LABEL}", "--wait=false", repeatable=True)
