"""Combine the snapshots of pods that ran on one node in turns."""

import json
from dataclasses import replace

from lab.core.model import Raw
from lab.parsers.inside import INSIDE_FILE
from lab.parsers.node import NodeSnapshot, parse_snapshot

TURNS_FILE = "turns.json"
"""The names of the pods of each turn. It is absent if all pods ran at once."""


def format_prefix(number: int) -> str:
    """Return how the names of a turn's raw files start."""
    return f"turn-{number}-"


def count_turns(raw: Raw) -> int:
    return len(json.loads(raw[TURNS_FILE])) if TURNS_FILE in raw else 1


def parse_turns(raw: Raw) -> NodeSnapshot:
    """Return the pods of all turns. The weights of the parent slices differ between turns, so they are left out."""
    if TURNS_FILE not in raw:
        return parse_snapshot(raw)
    snapshots = [_parse_turn(raw, format_prefix(number)) for number in range(1, count_turns(raw) + 1)]
    pods = {name: pod for snapshot in snapshots for name, pod in snapshot.pods.items()}
    return replace(snapshots[0], pods=pods, parents={}, parents_expected={})


def _parse_turn(raw: Raw, prefix: str) -> NodeSnapshot:
    files = {name: raw[prefix + name] for name in ("pods.json", "cgroups.jsonl")}
    if prefix + INSIDE_FILE in raw:
        files[INSIDE_FILE] = raw[prefix + INSIDE_FILE]
    return parse_snapshot({**raw, **files}, prefix)
