"""Parse the raw output of the cpu stage, and select the windows that count."""

from __future__ import annotations

import json
import re
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import Raw
from lab.kubernetes.node_facts import parse_node_facts
from lab.nodes import find_provider
from lab.observe.pods import parse_lab_pods
from lab.observe.starvation import PROVIDER
from lab.stages.common.values.tables import format_range
from lab.stages.cpu.window import WindowUsage, parse_window


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """One try of a pod in a pair. ``number`` is None if it never ran, and ``usage`` if its output is unreadable."""

    pair: int
    pod: str
    number: int | None
    usage: WindowUsage | None
    problems: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shares:
    """All windows. ``turns`` lists (pair, pod) in execution order; the first pod of ``compare`` is the baseline.

    ``specs`` has the stored spec of every pod that ran.
    """

    seed: int
    order: str
    compare: tuple[str, ...]
    cpus: int
    turns: tuple[tuple[int, str], ...]
    windows: tuple[Window, ...]
    specs: Mapping[str, Mapping[str, Any]]
    provider: str = ""

    @property
    def max_steal_difference(self) -> float | None:
        """The limit that the windows were measured with. Revisions before 7 had none."""
        limits = (window.usage.max_steal_difference for window in self.windows if window.usage)
        return next(limits, None)


def parse(raw: Raw) -> Shares:
    """Parse and validate every window."""
    plan = json.loads(raw["plan.json"])
    turns = list_turns(plan["orders"])
    windows: list[Window] = []
    specs = {}
    for pair, name in turns:
        tries = _find_tries(raw, pair, name)
        if not tries:
            never = ("the window was not run",)
            windows.append(Window(pair=pair, pod=name, number=None, usage=None, problems=never))
            continue
        for number, label in tries.items():
            # Earlier revisions made all tries with one pod.
            listing = raw.get(f"retry-pods-{label}.json") or raw[f"pods-{pair}-{name}.json"]
            pod = parse_lab_pods(listing)[name]
            specs[name] = pod.spec
            load = raw.get(f"controller-{label}.json")
            usage, reasons = parse_window(raw[f"window-{label}.jsonl"], load, plan["params"], pod.uid)
            windows.append(Window(pair=pair, pod=name, number=number, usage=usage, problems=reasons))
    # Legacy plans do not name the baseline: it was the first pod in alphabetical order.
    compare = plan.get("compare") or sorted({name for _, name in turns})
    return Shares(
        seed=plan["seed"],
        order=plan["params"]["order"],
        compare=tuple(compare),
        cpus=parse_node_facts(raw["node-facts.txt"]).cpus,
        turns=tuple(turns),
        windows=tuple(windows),
        specs=specs,
        provider=raw.get(PROVIDER, ""),
    )


def list_turns(orders: Sequence[Sequence[str]]) -> list[tuple[int, str]]:
    """Return (pair, pod) in execution order, from the order of the pods in each pair."""
    turns = []
    for pair, names in enumerate(orders, start=1):
        turns += [(pair, str(name)) for name in names]
    return turns


def _find_tries(raw: Raw, pair: int, pod: str) -> dict[int, str]:
    """Return the labels of a turn's stored windows, by the number of the try."""
    pattern = re.compile(rf"window-({pair}-{re.escape(pod)}-(\d+))\.jsonl")
    matches = filter(None, map(pattern.fullmatch, raw))
    return dict(sorted((int(match[2]), match[1]) for match in matches))


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidWindow:
    """A valid window, with the cores that the pod received and the source line of that value."""

    pod: str
    cores: float
    usage: WindowUsage
    source: str


def select_valid(shares: Shares) -> list[ValidWindow | None]:
    """Return the valid window with the least steal time of every turn, or None.

    Revisions before 7 stopped at a window that was valid by their rules, so their last one counts.
    """
    valid = [((window.pair, window.pod), _to_valid(window)) for window in shares.windows if not window.problems]
    if shares.max_steal_difference is not None:
        valid.sort(key=lambda entry: entry[1].usage.steal, reverse=True)
    last = dict(valid)
    return [last.get(turn) for turn in shares.turns]


def _to_valid(window: Window) -> ValidWindow:
    usage = window.usage
    cores = None if usage is None else usage.cores[usage.demand.cgroup]
    if usage is None or cores is None:
        raise ValueError(f"a valid window has no usage: {window}")
    source = f"window-{window.pair}-{window.pod}-{window.number}.jsonl:{usage.line}"
    return ValidWindow(pod=window.pod, cores=cores, usage=usage, source=source)


def list_valid(shares: Shares, pod: str) -> list[ValidWindow]:
    """Return the windows of a pod that count."""
    return [window for window in select_valid(shares) if window and window.pod == pod]


def group_cores(shares: Shares) -> dict[str, list[float]]:
    """Return the cores that every pod received in its valid windows."""
    return {name: [window.cores for window in list_valid(shares, name)] for name in shares.compare}


def group_steal(shares: Shares) -> dict[str, list[float]]:
    """Return the steal time in the valid windows of every pod."""
    return {name: [window.usage.steal for window in list_valid(shares, name)] for name in shares.compare}


def describe_pod_steal(shares: Shares) -> str:
    """Return a clause with the steal time of every pod. All turns must have a valid window."""
    parts = [f"{format_range(steal, '{:.1%}')} for pod {name}" for name, steal in group_steal(shares).items()]
    return f"CPU steal time was {' and '.join(parts)}"


def is_complete(shares: Shares) -> bool:
    """Return whether the pods can be compared: every turn has a valid window."""
    return None not in select_valid(shares) and all(group_cores(shares).values())


def explain_missing(shares: Shares) -> str:
    """Say why the pods cannot be compared. For a turn without a valid window, quote its last try."""
    open_turns = [turn for turn, window in zip(shares.turns, select_valid(shares), strict=True) if window is None]
    failed = [window for window in shares.windows if (window.pair, window.pod) in open_turns]
    if not failed:
        return ""
    window = max(failed, key=lambda window: window.number or 0)
    cause = f"repetition {window.pair} of pod {window.pod} has no valid window, as {' and '.join(window.problems)}"
    if window.usage and window.usage.steal > window.usage.max_steal:
        return f"{cause}; {find_provider(shares.provider).steal_remedy}"
    return cause


def compute_ratio(shares: Shares) -> float | None:
    """Return the median of the last pod divided by that of the baseline."""
    received = group_cores(shares)
    if not is_complete(shares):
        return None
    first = statistics.median(received[shares.compare[0]])
    last = statistics.median(received[shares.compare[-1]])
    return round(last / first, 4) if first else None
