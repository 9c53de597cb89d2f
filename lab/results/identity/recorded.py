"""Read from an attempt's raw output what it was asked to measure, where its stamp does not say."""

from __future__ import annotations

import json
from typing import Any

from lab.core.model import JSON
from lab.results.store import Attempt


def read_steps(attempt: Attempt) -> list[JSON]:
    """Return the steps as they were written; none for another stage."""
    return list(read_json(attempt, "raw/plan.json").get("steps", ()))


def list_step_pods(attempt: Attempt) -> list[JSON]:
    """Return the pods in the snapshots after all steps."""
    pods: list[JSON] = []
    for name in attempt.files:
        if name.endswith("-pods.json"):
            pods += read_json(attempt, name).get("items", ())
    return pods


def read_kubelet_config(attempt: Attempt) -> JSON:
    """Return the configuration that the kubelet reported before the stage."""
    return dict(read_json(attempt, "raw/configz.json").get("kubeletconfig", {}))


def read_text(attempt: Attempt, name: str) -> str:
    """Return an empty string for a file that is absent."""
    if name not in attempt.files:
        return ""
    return attempt.read_bytes(name).decode(errors="replace")


def read_json(attempt: Attempt, name: str) -> dict[str, Any]:
    """Return an empty object for a file that is absent or malformed. The stage's parser reports that."""
    if name not in attempt.files:
        return {}
    try:
        value = json.loads(attempt.read_bytes(name))
    except ValueError:
        return {}
    return value if isinstance(value, dict) else {}
