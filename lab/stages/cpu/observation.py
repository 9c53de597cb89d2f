"""Parse the raw output of the cpu stage, and select one valid measurement (window) per pod and repetition."""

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
    """One try at measuring a pod's CPU usage in repetition number ``pair``. It is valid if it has no ``problems``.

    ``number`` counts the tries, and is None if the pod was never measured. ``usage`` is None without readable output.
    """

    pair: int
    pod: str
    number: int | None
    usage: WindowUsage | None
    problems: tuple[str, ...]


@dataclass(frozen=True, slots=True, kw_only=True)
class Shares:
    """The parsed results of the cpu stage: all its measurements (``windows``), including the invalid ones.

    ``turns`` lists (repetition, pod) in execution order. ``compare`` names the pods, with the baseline first. ``specs``
    has the spec of every pod that ran, as the API server stored it.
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
        """The most by which the pods' CPU steal time was allowed to differ. None for results before revision 7."""
        limits = (window.usage.max_steal_difference for window in self.windows if window.usage)
        return next(limits, None)


def parse(raw: Raw) -> Shares:
    """Parse the raw output of the cpu stage, and check each measurement for validity."""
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
    """Return (repetition, pod) in execution order, from the order of the pods in each repetition, counted from 1."""
    turns = []
    for pair, names in enumerate(orders, start=1):
        turns += [(pair, str(name)) for name in names]
    return turns


def _find_tries(raw: Raw, pair: int, pod: str) -> dict[int, str]:
    """Return the stored measurements of a pod in repetition ``pair`` by try, such as ``{2: "1-web-2"}``.

    The values are the parts of the file names between ``window-`` and ``.jsonl``.
    """
    pattern = re.compile(rf"window-({pair}-{re.escape(pod)}-(\d+))\.jsonl")
    matches = filter(None, map(pattern.fullmatch, raw))
    return dict(sorted((int(match[2]), match[1]) for match in matches))


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidWindow:
    """A valid CPU measurement of a pod: the cores that it received, and the ``file:line`` of that value."""

    pod: str
    cores: float
    usage: WindowUsage
    source: str


def select_valid(shares: Shares) -> list[ValidWindow | None]:
    """Return the measurement that counts for each repetition and pod of ``shares.turns``, or None if none is valid.

    It is the valid one with the least CPU steal time. In results before revision 7, it is the last valid one.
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
    """Return the CPU measurements of a pod that count: one for each repetition that has a valid one."""
    return [window for window in select_valid(shares) if window and window.pod == pod]


def group_cores(shares: Shares) -> dict[str, list[float]]:
    """Return the CPU cores that each pod received, with one value for each repetition that has a valid measurement."""
    return {name: [window.cores for window in list_valid(shares, name)] for name in shares.compare}


def group_steal(shares: Shares) -> dict[str, list[float]]:
    """Return each pod's fractions of CPU steal time, one for each repetition that has a valid measurement."""
    return {name: [window.usage.steal for window in list_valid(shares, name)] for name in shares.compare}


def describe_pod_steal(shares: Shares) -> str:
    """Return a clause such as ``CPU steal time was 1.0%-2.5% for pod a and 3.0% for pod b``."""
    parts = [f"{format_range(steal, '{:.1%}')} for pod {name}" for name, steal in group_steal(shares).items()]
    return f"CPU steal time was {' and '.join(parts)}"


def is_complete(shares: Shares) -> bool:
    """Return whether the pods can be compared, because each has a valid CPU measurement in every repetition."""
    return None not in select_valid(shares) and all(group_cores(shares).values())


def explain_missing(shares: Shares) -> str:
    """Return which pod lacks a valid CPU measurement and why its last try failed, or an empty string if none does."""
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
    """Return the median CPU usage of the last compared pod divided by that of the first, or None if that is unknown."""
    received = group_cores(shares)
    if not is_complete(shares):
        return None
    first = statistics.median(received[shares.compare[0]])
    last = statistics.median(received[shares.compare[-1]])
    return round(last / first, 4) if first else None
