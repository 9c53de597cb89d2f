"""Read a TOML file of published values, such as ``results/published.toml``."""

import tomllib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import JSON, Cell, Gate, UsageError
from lab.core.texts import read_text

Point = float | int | str
Key = tuple[str, str, str]
"""Stage, pod, quantity."""
Points = Mapping[Key, Sequence[Point]]


@dataclass(frozen=True, slots=True, kw_only=True)
class Published:
    """The values of a publication by cell. ``inputs`` are its environment facts and parameters."""

    name: str
    cells: Mapping[Cell, Points]
    inputs: Mapping[str, str]
    pod_digests: Mapping[str, str]
    """By stage: what identifies the pods that the values are about."""


def read_published(path: Path) -> Published:
    """Read published values by cell, stage, pod and quantity. A list holds several data points."""
    try:
        data = tomllib.loads(read_text(path))
        cells: dict[Cell, dict[Key, list[Point]]] = {}
        for entry in data["values"]:
            for label in entry["cells"]:
                version, *gates = label.split()
                cell = Cell(distro=data["distro"], version=version, gates=tuple(map(Gate.parse, gates)))
                cells.setdefault(cell, {}).update(_parse_entry(entry))
        inputs = {name: str(value) for name, value in data.get("inputs", {}).items()}
        pod_digests = dict(data.get("pod_digests", {}))
        return Published(name=data["name"], cells=cells, inputs=inputs, pod_digests=pod_digests)
    except (ValueError, KeyError, TypeError, AttributeError) as error:
        cause = f"missing key {error}" if isinstance(error, KeyError) else error
        raise UsageError(f"{path}: expected the format of results/published.toml: {cause}") from error


def _parse_entry(entry: JSON) -> dict[Key, list[Point]]:
    points = {}
    for pod, quantities in entry["pods"].items():
        owner = "" if pod == "node" else pod
        for quantity, value in quantities.items():
            items = value if isinstance(value, list) else [value]
            points[entry["stage"], owner, quantity] = [parse_point(item) for item in items]
    return points


def parse_point(value: Point) -> Point:
    """Convert a string that holds a number. Any other value is unchanged."""
    if not isinstance(value, str):
        return value
    try:
        return float(value)
    except ValueError:
        return value
