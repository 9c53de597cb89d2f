"""Find what the kubelet and the scheduler said about pods in trouble, in the raw output of any stage."""

import json
from collections.abc import Iterator
from contextlib import suppress

from lab.core.model import JSON, ParseError, Raw
from lab.kubernetes.client.status import read_status

ROUTINE_REASONS = ("MissingClusterDNS",)
"""Every pod on a lab node gets these warnings, so they explain nothing."""


def list_pod_warnings(raw: Raw) -> list[str]:
    """Return the messages of Warning events and of pod and container statuses, each once and with its pod."""
    pods_by_message: dict[str, list[str]] = {}
    for name, text in raw.items():
        if not name.endswith(".json"):
            continue
        for pod, message in _read_file(text):
            one_line = " ".join(message.split())
            pods = pods_by_message.setdefault(one_line, [])
            if pod not in pods:
                pods.append(pod)
    return [f"{', '.join(pods)}: {message}" for message, pods in pods_by_message.items()]


def _read_file(text: str) -> list[tuple[str, str]]:
    """Return the messages in a list of pods or events. Other JSON has none, and the stage reports damaged files."""
    messages: list[tuple[str, str]] = []
    with suppress(AttributeError, LookupError, ParseError, TypeError, ValueError):
        for item in json.loads(text)["items"]:
            if "involvedObject" in item:
                messages += _read_event(item)
            elif "containers" in item.get("spec", ()):
                messages += _read_pod(item)
    return messages


def _read_event(event: JSON) -> Iterator[tuple[str, str]]:
    if event.get("reason") in ROUTINE_REASONS:
        return
    if event.get("type") == "Warning" and event.get("message"):
        yield str(event["involvedObject"]["name"]), str(event["message"])


def _read_pod(pod: JSON) -> Iterator[tuple[str, str]]:
    name = str(pod["metadata"]["name"])
    status = read_status(pod)
    if status.message:
        yield name, status.message
    for container in status.containers.values():
        for state in (container.state.waiting, *container.terminations):
            # A container that has succeeded wrote its message itself, as the lab's init containers do.
            if state and state.message and state.written_exit_code != 0:
                yield name, state.message
