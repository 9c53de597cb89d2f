"""The article's values from ``results/published.toml``, and which of the lab's results they may stand beside."""

from collections.abc import Mapping
from functools import cache
from typing import Any

from lab.core.bundled import BUNDLED
from lab.core.model import Cell, UsageError
from lab.report.article_claims import ran_article_pods
from lab.report.published import Point, Points, Published, read_published
from lab.results.tables import StageTable
from lab.stages.common.values.tables import CPU_RATIO

PATH = BUNDLED / "results" / "published.toml"
NOTHING = Published(name="", cells={}, inputs={}, pod_digests={})
CLAIM_NAMES = {
    ("class", "class"): "status_class",
    ("kernel", "oom_score_adj"): "oom_score_adj",
    ("quota", "answer of the quota"): "answer",
}
"""What claims call a pod's quantity of a stage."""
POD_INPUTS = ("manifest/", "stages/")


@cache
def load() -> tuple[Published, str]:
    """Return the article's values, or none and the reason. A run must still get its summary without them."""
    try:
        return read_published(PATH), ""
    except (OSError, UsageError) as error:
        return NOTHING, str(error)


def has_same_pods(table: StageTable) -> bool:
    """Return whether a stage ran the article's pods, and the experiment still has them."""
    return ran_article_pods(table.attempts[0].shown) and not any(name.startswith(POD_INPUTS) for name in table.changes)


def find_cell(cell: Cell) -> Cell | None:
    """Return the article's cell with the same minor version and feature gates."""
    published, _ = load()
    for candidate in published.cells:
        if candidate.minor == cell.minor and candidate.changes == cell.changes:
            return candidate
    return None


def get_points(cell: Cell) -> Points:
    """Return what the article gives for the minor version and the feature gates of a cell."""
    published, _ = load()
    partner = find_cell(cell)
    return published.cells[partner] if partner else {}


def build_view(points: Points) -> Mapping[str, Any]:
    """Return published values under the names that the claims read, so that one effect words both sides."""
    pods: dict[str, dict[str, Point]] = {}
    positions: dict[str, float] = {}
    for (stage, pod, quantity), values in points.items():
        if values and (name := CLAIM_NAMES.get((stage, quantity))):
            pods.setdefault(pod, {})[name] = values[0]
    for stage, pod, quantity in points:
        if (stage, quantity) == ("eviction", "evicted as number"):
            for position in list_numbers(points, stage, pod, quantity):
                positions[pod.removeprefix("evict-")] = position
    orders = [sorted(positions, key=positions.__getitem__)] if positions else None
    return {"pods": pods, "ratio": compute_ratio(points), "orders": orders}


def compute_ratio(points: Points) -> float | None:
    """Return the published CPU ratio, or else the quotient of the two published medians."""
    if ratios := list_numbers(points, "cpu", "cpu-emp", CPU_RATIO):
        return ratios[0]
    received = list_numbers(points, "cpu", "cpu-emp", "CPU received")
    control = list_numbers(points, "cpu", "cpu-ctl", "CPU received")
    if received and control and control[0]:
        return received[0] / control[0]
    return None


def list_numbers(points: Points, stage: str, pod: str, quantity: str) -> list[float]:
    values = points.get((stage, pod, quantity), ())
    return [value for value in values if not isinstance(value, str)]
