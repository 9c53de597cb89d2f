"""Read details of a stored measurement from its raw files, such as the kubelet's configuration."""

import json
from typing import Any

from lab.core.model import JSON
from lab.results.store import Attempt


def read_steps(attempt: Attempt) -> list[JSON]:
    """Return the steps that a stored measurement of the ``steps`` stage ran, as the user wrote them.

    For a measurement of any other stage, return an empty list.
    """
    return list(read_json(attempt, "raw/plan.json").get("steps", ()))


def list_step_pods(attempt: Attempt) -> list[JSON]:
    """Return the Pod objects from all snapshots (``*-pods.json``) of a stored measurement.

    The steps stage takes a snapshot after each step, so the same pod can appear several times.
    """
    pods: list[JSON] = []
    for name in attempt.files:
        if name.endswith("-pods.json"):
            pods += read_json(attempt, name).get("items", ())
    return pods


def read_kubelet_config(attempt: Attempt) -> JSON:
    """Return the configuration that the kubelet reported before the stage."""
    return dict(read_json(attempt, "raw/configz.json").get("kubeletconfig", {}))


def read_text(attempt: Attempt, name: str) -> str:
    """Return the text of a measurement's file, such as ``raw/problem.txt``, or an empty string if it is absent."""
    if name not in attempt.files:
        return ""
    return attempt.read_bytes(name).decode(errors="replace")


def read_json(attempt: Attempt, name: str) -> dict[str, Any]:
    """Return the JSON object in a measurement's file, or an empty dict if the file is absent or malformed.

    Reporting a malformed file is left to the stage's parser.
    """
    if name not in attempt.files:
        return {}
    try:
        value = json.loads(attempt.read_bytes(name))
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
