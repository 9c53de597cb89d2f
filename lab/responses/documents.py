"""Read what the API server and the kubelet returned from the raw output of any stage."""

import enum
import json
import re
from collections.abc import Iterator, Mapping
from contextlib import suppress
from dataclasses import dataclass
from http import HTTPStatus
from typing import NamedTuple

from lab.claims.judge import MALFORMED
from lab.core.model import JSON, ParseError, Raw
from lab.kubernetes.client.responses import list_reasons, list_warnings
from lab.kubernetes.client.status import read_status
from lab.responses.noise import remove_node_noise, remove_noise, remove_object_noise
from lab.responses.outcomes import PodOutcome, is_steady, read_outcome
from lab.stages import dry_run
from lab.stages.common.admissions.records import ADMISSION_PREFIX


class Source(enum.StrEnum):
    """What an answer is about."""

    KUBELET = "kubelet configuration"
    DRY_RUN = "dry run"
    WORKLOAD = "workload"
    QUOTA = "quota"
    ACTION = "action"
    EVENTS = "events"
    POD = "pod"
    NODE = "node"


class Request(NamedTuple):
    """What both versions were asked. ``moment`` is the step or the file, if an attempt asks several times."""

    source: Source
    pod: str = ""
    namespace: str = ""
    moment: str = ""


@dataclass(frozen=True, slots=True)
class ClusterAnswer:
    """What one version returned, without noise. ``file`` is the raw file, and may end with a line number."""

    content: JSON
    file: str
    outcome: PodOutcome | None = None
    """That of a pod."""
    is_steady: bool = False


@dataclass(frozen=True, slots=True)
class Answers:
    """The answers of an attempt, and the raw files that should have had some but cannot be read."""

    by_request: Mapping[Request, ClusterAnswer]
    unreadable: tuple[str, ...]
    pod_lists: Mapping[str, str]
    """The file of each moment at which all pods were listed. A pod that it lacks did not exist then."""


_NO_SETTINGS = ("apiVersion", "kind", "providerID")
"""The kubelet's configuration names its own type since 1.36, and can name the machine."""
_SNAPSHOT = re.compile(r"((?P<number>\d+)-|(?P<turn>turn-\d+-))?(?P<kind>pods|node|configz|events|answer)(-.+)?\.json")
"""Such as ``pods.json``, ``3-pods.json``, ``turn-2-pods.json``, ``pods-2.json`` and ``1-node-after.json``."""


def read_answers(raw: Raw) -> Answers:
    """Return all answers. That of a request which was repeated, such as a pod's dry run, is the last one."""
    steps = _read_step_names(raw)
    by_request: dict[Request, ClusterAnswer] = {}
    unreadable = []
    pod_lists = {}
    for file in sorted(raw):
        try:
            found = list(_read_file(file, raw[file], steps))
        except (ParseError, *MALFORMED):
            unreadable.append(file)
            continue
        if (match := _SNAPSHOT.fullmatch(file)) and match["kind"] == "pods":
            pod_lists[_name_moment(match, steps)] = file
        for request, answer in found:
            if request.source is Source.EVENTS and request in by_request:
                answer = _merge_events(by_request[request], answer)
            by_request[request] = answer
    return Answers(by_request, tuple(unreadable), pod_lists)


def _read_step_names(raw: Raw) -> dict[str, str]:
    with suppress(*MALFORMED):
        steps = json.loads(raw["plan.json"])["steps"]
        return {str(number): step["name"] for number, step in enumerate(steps, start=1)}
    return {}


def _read_file(file: str, text: str, steps: Mapping[str, str]) -> Iterator[tuple[Request, ClusterAnswer]]:
    if file.startswith(ADMISSION_PREFIX):
        yield from _read_admission(file, json.loads(text))
    elif file == dry_run.FILE:
        for number, line in enumerate(text.splitlines(), start=1):
            record = json.loads(line)
            yield Request(Source.DRY_RUN, record["pod"]), ClusterAnswer(_read_dry_run(record), f"{file}:{number}")
    elif match := _SNAPSHOT.fullmatch(file):
        moment = _name_moment(match, steps)
        if match["kind"] == "pods":
            yield from _read_pods(json.loads(text)["items"], moment, file)
            return
        for request, content in _read_snapshot(match["kind"], json.loads(text), moment):
            yield request, ClusterAnswer(content, file)


def _name_moment(snapshot: re.Match[str], steps: Mapping[str, str]) -> str:
    """A pod runs in only one turn, so all turns of `lab try` count as the same moment."""
    if snapshot["turn"]:
        return ""
    if step := steps.get(snapshot["number"]):
        return step
    return "" if snapshot[0] == f"{snapshot['kind']}.json" else snapshot[0].removesuffix(".json")


def _read_pods(pods: list[JSON], moment: str, file: str) -> Iterator[tuple[Request, ClusterAnswer]]:
    for pod in pods:
        request = Request(Source.POD, pod["metadata"]["name"], pod["metadata"]["namespace"], moment)
        content = remove_object_noise(pod)
        # The scheduler assigns it. The dry run shows what becomes of one that the pod names itself.
        content.get("spec", {}).pop("nodeName", None)
        status = read_status(pod)
        is_deleted = "deletionTimestamp" in pod["metadata"]
        yield request, ClusterAnswer(content, file, read_outcome(status), is_steady(status) and not is_deleted)


def _read_admission(file: str, record: JSON) -> Iterator[tuple[Request, ClusterAnswer]]:
    """The ``original`` is the pod as the user wrote it, and the ``owner`` its Deployment or other workload."""
    yield Request(Source.DRY_RUN, record["pod"]), ClusterAnswer(_read_dry_run(record["original"]), file)
    if replicas := record.get("replicas"):
        yield Request(Source.QUOTA, record["pod"]), ClusterAnswer({"admitted": replicas["admitted"]}, file)
    if "owner" in record:
        yield Request(Source.WORKLOAD, record["pod"]), ClusterAnswer(_read_dry_run(record["owner"]), file)


def _read_dry_run(response: JSON) -> JSON:
    content = _read_response(response["exit_status"], response["stderr"])
    # An object that exists already is accepted, but not returned.
    if not response["exit_status"] and response.get("status") != HTTPStatus.CONFLICT:
        content["object"] = remove_object_noise(json.loads(response["stdout"]))
    return content


def _read_response(exit_status: int, stderr: str) -> JSON:
    """The API server validates a map in any order, so its reasons are sorted."""
    reasons = sorted(remove_noise(list_reasons(stderr))) if exit_status else None
    return {"rejection": reasons, "warnings": sorted(remove_noise(list_warnings(stderr)))}


def _read_snapshot(kind: str, document: JSON, moment: str) -> Iterator[tuple[Request, JSON]]:
    if kind == "node":
        yield Request(Source.NODE, moment=moment), remove_node_noise(document)
    elif kind == "configz":
        settings = {key: value for key, value in document["kubeletconfig"].items() if key not in _NO_SETTINGS}
        yield Request(Source.KUBELET, moment=moment), remove_noise(settings)
    elif kind == "events":
        yield from _read_events(document["items"])
    else:
        # A step stores both streams as one text, and the quota stage stores them apart.
        output = document["text"] if "text" in document else document["stderr"]
        yield Request(Source.ACTION, moment=moment), _read_response(document["exit"], output)


def _read_events(events: list[JSON]) -> Iterator[tuple[Request, JSON]]:
    """Return each pod's messages by type and reason, such as ``Normal Started``. Their times and counts are noise."""
    by_pod: dict[Request, dict[str, set[str]]] = {}
    for event in events:
        subject = event["involvedObject"]
        if subject["kind"] == "Pod":
            request = Request(Source.EVENTS, subject["name"], subject.get("namespace", ""))
            messages = by_pod.setdefault(request, {}).setdefault(f"{event.get('type')} {event['reason']}", set())
            messages.add(remove_noise({"message": event.get("message", "")})["message"])
    yield from by_pod.items()


def _merge_events(earlier: ClusterAnswer, later: ClusterAnswer) -> ClusterAnswer:
    reasons = earlier.content | later.content
    merged = {reason: {*earlier.content.get(reason, ()), *later.content.get(reason, ())} for reason in reasons}
    return ClusterAnswer(merged, later.file)
