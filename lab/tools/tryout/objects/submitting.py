"""Submit objects to one API server as dry runs, in the order of an installation, and record its responses.

The records have the format of the dry-run stage, so that the same comparison reads them.
"""

from __future__ import annotations

import enum
import json
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import ThreadPoolExecutor
from http import HTTPStatus
from typing import NamedTuple, TypeVar

from lab.core.model import JSON
from lab.experiment.masking import Masker
from lab.kubernetes.kubectl import Kubectl, parse_object
from lab.kubernetes.responses import Response
from lab.manifest.workloads import get_group
from lab.nodes.host import Deadline, wait_until
from lab.tools.tryout.objects import preparing
from lab.tools.tryout.objects.discovery import Discovery
from lab.tools.tryout.objects.reading import hide_secret

T = TypeVar("T")
R = TypeVar("R")

DRY_RUN = "?dryRun=All&fieldValidation=Strict"
SERVED_S = 60.0
REQUESTS = 6
"""How many are sent at once. The server delays each custom resource of a new definition by two seconds."""


class Submission(NamedTuple):
    """An object to send, and its namespace if its kind has one."""

    key: str
    obj: JSON
    namespace: str


class Result(enum.StrEnum):
    """What a record says about its object."""

    JUDGED = "judged"
    UNDEFINED = "undefined"
    """Neither Kubernetes nor a definition in the input has its kind."""
    FAILED = "failed"
    """The request ended without a verdict."""


def submit(kubectl: Kubectl, submissions: Sequence[Submission]) -> str:
    """Return a line of JSON for each object. The prerequisites are judged before they are created."""
    built_in = Discovery(kubectl)
    prerequisites = [entry for entry in submissions if preparing.is_prerequisite(entry.obj)]
    others = [entry for entry in submissions if not preparing.is_prerequisite(entry.obj)]
    records = _judge(kubectl, built_in, prerequisites, lambda obj: True)
    defined = _install(kubectl, built_in, [entry.obj for entry in prerequisites], others)

    def is_defined(obj: JSON) -> bool:
        return built_in.has_group(obj) or (get_group(obj), obj["kind"]) in defined

    records |= _judge(kubectl, Discovery(kubectl), others, is_defined)
    return "".join(json.dumps({"pod": entry.key, **records[entry.key]}) + "\n" for entry in submissions)


def _map(function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    pool = ThreadPoolExecutor(REQUESTS)
    try:
        return list(pool.map(function, items))
    finally:
        pool.shutdown(cancel_futures=True)


def _judge(
    kubectl: Kubectl, discovery: Discovery, submissions: Sequence[Submission], is_defined: Callable[[JSON], bool]
) -> dict[str, JSON]:
    paths = {entry.key: discovery.find_path(entry.obj, entry.namespace) for entry in submissions}

    def judge(entry: Submission) -> JSON:
        obj = entry.obj
        if path := paths[entry.key]:
            return _ask(kubectl, path + DRY_RUN, obj)
        text = f'no matches for kind "{obj["kind"]}" in version "{obj["apiVersion"]}"'
        result = Result.JUDGED if is_defined(obj) else Result.UNDEFINED
        return {"result": result, "status": None, "exit_status": 1, "stdout": "", "stderr": f"{text}\n"}

    return dict(zip(paths, _map(judge, submissions), strict=True))


def _ask(kubectl: Kubectl, path: str, obj: JSON) -> JSON:
    """An admission plugin may refuse with status 500, as for an empty ``runtimeClassName``. A fault would not recur."""
    first = _record(obj, kubectl.post(path, obj))
    if first["status"] != HTTPStatus.INTERNAL_SERVER_ERROR:
        return first
    second = _record(obj, kubectl.post(path, obj))
    return second | {"result": Result.JUDGED} if second == first else second


def _record(obj: JSON, response: Response) -> JSON:
    """The API server looks for an object of the same name only after it has admitted the new one."""
    stderr = Masker([obj]).mask(response.stderr)
    record = {"result": Result.JUDGED, "status": response.status, "exit_status": 0, "stdout": "", "stderr": stderr}
    if not response.exit_status:
        stored = hide_secret(preparing.remove_assigned(parse_object(response.stdout)))
        # It lists every field of the object once more.
        stored.get("metadata", {}).pop("managedFields", None)
        return record | {"stdout": json.dumps(stored)}
    if response.status == HTTPStatus.CONFLICT:
        return record
    return record | {"exit_status": 1, "result": Result.JUDGED if response.is_rejection else Result.FAILED}


def _install(
    kubectl: Kubectl, discovery: Discovery, prerequisites: Sequence[JSON], others: Sequence[Submission]
) -> set[tuple[str, str]]:
    """Create what the other objects need. Return the groups and kinds that its definitions have added.

    What exists stays as it is. A definition takes a server seconds, so only those of a custom resource are created.
    """

    def create(obj: JSON, namespace: str = "") -> Response | None:
        path = discovery.find_path(obj, namespace)
        return kubectl.post(path, obj) if path else None

    kinds = {(get_group(entry.obj), entry.obj["kind"]) for entry in others}
    definitions = []
    for obj in prerequisites:
        if not preparing.is_definition(obj):
            create(obj)
        elif preparing.get_defined_kind(obj) in kinds:
            response = create(preparing.disarm(obj))
            if response and not response.exit_status:
                definitions.append(obj)
    for namespace in dict.fromkeys(entry.namespace for entry in others):
        create(preparing.build_object("v1", "Namespace", namespace))
    stand_ins: dict[tuple[str, str, str], JSON] = {}
    for entry in others:
        for obj in preparing.list_stand_ins(entry.obj):
            stand_ins.setdefault((obj["kind"], str(obj["metadata"]), entry.namespace), obj)
    for (_, _, namespace), obj in stand_ins.items():
        create(obj, namespace)
    return {
        preparing.get_defined_kind(obj) for obj in definitions if _wait_until_served(kubectl, obj["metadata"]["name"])
    }


def _wait_until_served(kubectl: Kubectl, name: str) -> bool:
    """Wait for a definition. Return False if it will not be served, because another one has taken its names."""

    def probe() -> tuple[JSON | None, str]:
        stored = parse_object(kubectl.raw(f"/apis/apiextensions.k8s.io/v1/customresourcedefinitions/{name}"))
        if _has_name_conflict(stored):
            return stored, ""
        _, kind = preparing.get_defined_kind(stored)
        discovery = Discovery(kubectl)
        is_served = all(discovery.find_resource(version, kind) for version in preparing.list_served_versions(stored))
        return stored if is_served else None, "its kind is not listed"

    stored = wait_until(f"the API server to serve {name}", probe, Deadline.after(SERVED_S), interval_s=0.1)
    return not _has_name_conflict(stored)


def _has_name_conflict(definition: JSON) -> bool:
    conditions = definition.get("status", {}).get("conditions") or ()
    return any(entry["type"] == "NamesAccepted" and entry["status"] == "False" for entry in conditions)
