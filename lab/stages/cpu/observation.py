"""Parse the raw output of the cpu stage, and select one valid measurement (window) per pod and repetition."""

import json
import re
import statistics
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.blame import Blame
from lab.core.model import Raw
from lab.kubernetes.node_facts import parse_node_facts
from lab.manifest.workloads import get_mapping
from lab.nodes import find_provider
from lab.parsers.pods import parse_lab_pods
from lab.parsers.starvation import PROVIDER
from lab.rules.defaults import parse_resource_list, read_pod
from lab.rules.pods import compute_pod_request
from lab.stages.common.values.tables import PERCENTAGE, format_range
from lab.stages.cpu.window import WindowUsage, parse_window, was_machine_busy

NEIGHBOURS_FILE = "neighbours.json"
"""The names of the neighbours, if there are several. The files of each then start with its number, as in ``2-``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Window:
    """One try at measuring a pod's CPU usage. The measurement is valid if ``problems`` is empty.

    ``number`` is 1 for the first try. It is None in a placeholder for a pod that was never measured in this repetition.
    ``usage`` is None if there is no readable output.
    """

    repetition: int
    pod: str
    number: int | None
    usage: WindowUsage | None
    problems: tuple[str, ...]
    was_machine_busy: bool = False


@dataclass(frozen=True, slots=True, kw_only=True)
class Shares:
    """The parsed results of the cpu stage: the share of the CPU that each pod received beside one neighbour.

    * ``compare``: the names of the pods, with the baseline first
    * ``turns``: the planned measurements as (repetition, pod), in execution order
    * ``windows``: all tries at those measurements, including the invalid ones
    * ``specs``: the spec of every pod that ran, as the API server stored it
    * ``prefix``: what the names of its raw files start with
    * ``further``: the results beside the other neighbours, if this is the first of several
    """

    seed: int
    order: str
    compare: tuple[str, ...]
    cpus: int
    turns: tuple[tuple[int, str], ...]
    windows: tuple[Window, ...]
    specs: Mapping[str, Mapping[str, Any]]
    provider: str = ""
    neighbour: str = ""
    enforces_limits: bool = True
    prefix: str = ""
    further: tuple[Shares, ...] = ()

    @property
    def rounds(self) -> list[Shares]:
        """The results beside each neighbour."""
        return [replace(self, further=()), *self.further]

    @property
    def is_one_of_several(self) -> bool:
        """Whether the stage had other neighbours too."""
        return bool(self.prefix)

    def name_round(self, text: str) -> str:
        """Return a text about these results that also names their neighbour, if the stage had several."""
        return f"beside {self.neighbour}, {text}" if text and self.is_one_of_several else text

    @property
    def max_steal_difference(self) -> float | None:
        """The tolerance for unequal CPU steal time that was stored with this result, or None if none was stored.

        The lab uses the value only to recognise old results, which lack it. Warnings use ``MAX_STEAL_DIFFERENCE``.
        """
        limits = (window.usage.max_steal_difference for window in self.windows if window.usage)
        return next(limits, None)


def parse(raw: Raw) -> Shares:
    """Parse the raw output of the cpu stage, and check each measurement for validity."""
    if NEIGHBOURS_FILE not in raw:
        return _parse_round(raw, "", "")
    names = json.loads(raw[NEIGHBOURS_FILE])
    first, *further = [_parse_round(raw, f"{number}-", name) for number, name in enumerate(names, start=1)]
    return replace(first, further=tuple(further))


def _parse_round(raw: Raw, prefix: str, neighbour: str) -> Shares:
    """Parse the windows beside one neighbour. If its name is not given, the pod lists have it."""
    plan = json.loads(raw["plan.json"])
    turns = list_turns(plan["orders"])
    # Legacy plans do not name the baseline: it was the first pod in alphabetical order.
    compare = plan.get("compare") or sorted({name for _, name in turns})
    windows: list[Window] = []
    specs: dict[str, Mapping[str, Any]] = {}
    for repetition, name in turns:
        tries = _find_tries(raw, prefix, repetition, name)
        if not tries:
            never = ("the window was not run",)
            windows.append(Window(repetition=repetition, pod=name, number=None, usage=None, problems=never))
            continue
        for number, label in tries.items():
            # Earlier revisions made all tries with one pod.
            listing = raw.get(f"{prefix}retry-pods-{label}.json") or raw[f"{prefix}pods-{repetition}-{name}.json"]
            pods = parse_lab_pods(listing)
            neighbour = neighbour or next((other for other in pods if other not in compare), "")
            specs |= {other: pods[other].spec for other in (name, neighbour) if other in pods}
            load = raw.get(f"{prefix}controller-{label}.json")
            usage, reasons = parse_window(raw[f"{prefix}window-{label}.jsonl"], load, plan["params"], pods[name].uid)
            window = Window(repetition=repetition, pod=name, number=number, usage=usage, problems=reasons)
            windows.append(replace(window, was_machine_busy=was_machine_busy(usage, load)))
    kubelet = get_mapping(json.loads(raw.get("configz.json") or "{}"), "kubeletconfig")
    return Shares(
        seed=plan["seed"],
        order=plan["params"]["order"],
        compare=tuple(compare),
        cpus=parse_node_facts(raw["node-facts.txt"]).cpus,
        turns=tuple(turns),
        windows=tuple(windows),
        specs=specs,
        provider=raw.get(PROVIDER, ""),
        neighbour=neighbour,
        enforces_limits=kubelet.get("cpuCFSQuota") is not False,
        prefix=prefix,
    )


def list_turns(orders: Sequence[Sequence[str]]) -> list[tuple[int, str]]:
    """Flatten the order of the pods in each repetition into (repetition number, pod name) tuples.

    For example, ``[["a", "b"], ["b", "a"]]`` gives ``[(1, "a"), (1, "b"), (2, "b"), (2, "a")]``.
    """
    turns = []
    for repetition, names in enumerate(orders, start=1):
        turns += [(repetition, str(name)) for name in names]
    return turns


def _find_tries(raw: Raw, prefix: str, repetition: int, pod: str) -> dict[int, str]:
    """Find the stored tries at measuring a pod in one repetition. Return a part of each file name, by try number.

    For example, the file ``window-1-web-2.jsonl`` (repetition 1, pod ``web``, try 2) gives ``{2: "1-web-2"}``.
    """
    pattern = re.compile(rf"{prefix}window-({repetition}-{re.escape(pod)}-(\d+))\.jsonl")
    matches = filter(None, map(pattern.fullmatch, raw))
    return dict(sorted((int(match[2]), match[1]) for match in matches))


@dataclass(frozen=True, slots=True, kw_only=True)
class ValidWindow:
    """A valid measurement of a pod's CPU usage, such as 0.5 ``cores``.

    ``source`` is the file and line from which the usage was read, such as ``window-1-web-2.jsonl:24``.
    """

    pod: str
    cores: float
    usage: WindowUsage
    source: str


def select_valid(shares: Shares) -> list[ValidWindow | None]:
    """Return one valid CPU measurement, or None, for each (repetition, pod) in ``shares.turns``.

    If there are several, the one with the least CPU steal time is selected. In results from old releases of the lab,
    the most recent measurement is selected instead.
    """
    windows = [window for window in shares.windows if not window.problems]
    valid = [((window.repetition, window.pod), _to_valid(window, shares.prefix)) for window in windows]
    if shares.max_steal_difference is not None:
        valid.sort(key=lambda entry: entry[1].usage.steal, reverse=True)
    last = dict(valid)
    return [last.get(turn) for turn in shares.turns]


def _to_valid(window: Window, prefix: str) -> ValidWindow:
    usage = window.usage
    cores = None if usage is None else usage.cores[usage.demand.cgroup]
    if usage is None or cores is None:
        raise ValueError(f"a valid window has no usage: {window}")
    source = f"{prefix}window-{window.repetition}-{window.pod}-{window.number}.jsonl:{usage.line}"
    return ValidWindow(pod=window.pod, cores=cores, usage=usage, source=source)


def list_valid(shares: Shares, pod: str) -> list[ValidWindow]:
    """Return the valid CPU measurements of a pod, at most one per repetition, as :func:`select_valid` chooses them."""
    return [window for window in select_valid(shares) if window and window.pod == pod]


def group_cores(shares: Shares) -> dict[str, list[float]]:
    """Return the CPU cores that each pod received, with one value for each repetition that has a valid measurement."""
    return {name: [window.cores for window in list_valid(shares, name)] for name in shares.compare}


def group_steal(shares: Shares) -> dict[str, list[float]]:
    """Return each pod's fractions of CPU steal time, one for each repetition that has a valid measurement."""
    return {name: [window.usage.steal for window in list_valid(shares, name)] for name in shares.compare}


def describe_pod_steal(shares: Shares) -> str:
    """Return a clause such as ``CPU steal time was 1.0%-2.5% for pod a and 3.0% for pod b``."""
    parts = [f"{format_range(steal, PERCENTAGE)} for pod {name}" for name, steal in group_steal(shares).items()]
    return f"CPU steal time was {' and '.join(parts)}"


def is_complete(shares: Shares) -> bool:
    """Return whether every pod has a valid CPU measurement in every repetition, which a comparison requires."""
    return None not in select_valid(shares) and all(group_cores(shares).values())


def explain_missing(shares: Shares) -> str:
    """Return a clause that names a pod without a valid CPU measurement, and says why the last try failed.

    Return an empty string if no measurement is missing.
    """
    return next(filter(None, (part.name_round(_explain_missing_window(part)) for part in shares.rounds)), "")


def blame_giving_up(shares: Shares) -> Blame | None:
    """Return why the stage gave up before it had all its measurements, or None if it has them."""
    failed = [window for part in shares.rounds for window in _list_last_failures(part)]
    if not failed:
        return None
    return Blame.MACHINE if any(window.was_machine_busy for window in failed) else Blame.LAB


def _list_last_failures(shares: Shares) -> list[Window]:
    """Return the last try for each pod and repetition that has no valid measurement."""
    last_tries = {(window.repetition, window.pod): window for window in shares.windows}
    return [last_tries[turn] for turn, valid in zip(shares.turns, select_valid(shares), strict=True) if valid is None]


def _explain_missing_window(shares: Shares) -> str:
    failed = _list_last_failures(shares)
    if not failed:
        return ""
    window = max(failed, key=lambda window: window.number or 0)
    cause = (
        f"repetition {window.repetition} of pod {window.pod} has no valid window, as {' and '.join(window.problems)}"
    )
    if window.usage and window.usage.steal > window.usage.max_steal:
        return f"{cause}; {find_provider(shares.provider).steal_remedy}"
    return cause


def read_request(shares: Shares, pod: str) -> float | None:
    spec = shares.specs.get(pod)
    if spec is None:
        return None
    request = compute_pod_request(read_pod(spec), "cpu", parse_resource_list(spec, "overhead"))
    return float(request)


def compute_ratio(shares: Shares) -> float | None:
    """Return the CPU usage of the last compared pod relative to the first, such as 0.095, or None if it is unknown.

    The first pod in ``shares.compare`` is the baseline. Each pod's usage is the median of its repetitions.
    """
    received = group_cores(shares)
    if not is_complete(shares):
        return None
    first = statistics.median(received[shares.compare[0]])
    last = statistics.median(received[shares.compare[-1]])
    return round(last / first, 4) if first else None
