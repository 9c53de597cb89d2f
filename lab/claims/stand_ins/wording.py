"""Say which stand-ins decide a verdict, and how to get the answer of a cluster."""

import json
import re
from collections.abc import Collection, Sequence

from lab.claims.stand_ins.doubts import DecidedValue, StandIns
from lab.core.formatting import group_pairs, join_with_and
from lab.core.model import Doubt, DoubtKind
from lab.experiment.isolation import find_node_access
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, ONLY_YOUR_CLUSTER, USE_REAL_IMAGES
from lab.stages import WORKLOAD_STAGES

_BARE_KEY = re.compile(r"[\w-]+", re.ASCII)
_MAX_LISTED = 8


def explain(doubts: Sequence[DecidedValue], stand_ins: StandIns, claimed: Collection[str]) -> list[Doubt]:
    """Return one doubt for each remedy. ``claimed`` are the stages that CLAIM.md has claims for."""
    by_remedy = group_pairs((_choose_remedy(doubt, stand_ins, claimed), doubt) for doubt in doubts)
    explained = []
    for remedy, members in sorted(by_remedy.items()):
        subjects = group_pairs((doubt.decision.action, _name_subject(doubt)) for doubt in members)
        actions = [action.replace("{pods}", _abbreviate(sorted(set(names)))) for action, names in subjects.items()]
        names = ", ".join(sorted({doubt.read.name for doubt in members}))
        cause = f"the lab {' and '.join(actions)}, so {names} may differ in a cluster"
        advice = remedy
        if all(doubt.decision.ends_with_load for doubt in members):
            by_load = group_pairs((_choose_load(doubt, stand_ins), doubt) for doubt in members)
            offers = [f"{load} under {_name_tables(group, stand_ins)}" for load, group in by_load.items()]
            advice += f". To assume instead {', and '.join(offers)}"
        decided = tuple(doubt.read for doubt in members)
        explained.append(Doubt(kind=DoubtKind.STAND_IN, cause=cause, remedy=advice, decided=decided))
    return explained


def _name_subject(doubt: DecidedValue) -> str:
    return doubt.pod if doubt.is_whole_pod else f"{doubt.pod}/{doubt.container}"


def _choose_remedy(doubt: DecidedValue, stand_ins: StandIns, claimed: Collection[str]) -> str:
    """Return the remedy in a form that the plan accepts."""
    written = stand_ins.written
    pod = stand_ins.pods.get(doubt.pod)
    remedy = doubt.decision.remedy
    if remedy == USE_REAL_IMAGES and doubt.pod in written.pods and written.pods[doubt.pod].is_static:
        return ONLY_YOUR_CLUSTER
    if remedy == USE_REAL_IMAGES and pod and any(find_node_access(pod.original)):
        remedy = KEEP_A_CLUSTER
    needs_running_pod = doubt.read.value not in values.ANSWER | values.QUOTA
    if remedy == KEEP_A_CLUSTER and needs_running_pod and pod and not pod.fits_kept_cluster:
        return ONLY_YOUR_CLUSTER
    if remedy != USE_REAL_IMAGES:
        return remedy
    conditions = []
    if written.has_other_stages or not set(claimed) <= set(WORKLOAD_STAGES):
        conditions.append("with only the steps or watch stage")
    if written.obstacles:
        conditions.append(f"without {join_with_and(written.obstacles)}")
    if not conditions:
        return USE_REAL_IMAGES
    return f"{USE_REAL_IMAGES}, in an experiment of its own {', and '.join(conditions)}"


def _choose_load(doubt: DecidedValue, stand_ins: StandIns) -> str:
    """Return the assumption that fits a container. A Job whose program idled would never succeed."""
    if stand_ins.pods[doubt.pod].runs_to_completion(doubt.container):
        return "that the program completes, add lives_s = 1"
    return "that the program idles, add busy = 0"


def _name_tables(doubts: Sequence[DecidedValue], stand_ins: StandIns) -> str:
    """Return the tables of cases.toml that have the loads of the containers."""
    tables = []
    for doubt in doubts:
        is_first = doubt.container == stand_ins.pods[doubt.pod].container_names[0]
        keys = ("cases", doubt.pod) if is_first else ("cases", doubt.pod, "load", doubt.container)
        tables.append(f"[{'.'.join(key if _BARE_KEY.fullmatch(key) else json.dumps(key) for key in keys)}]")
    return _abbreviate(list(dict.fromkeys(tables)))


def _abbreviate(texts: Sequence[str]) -> str:
    if len(texts) > _MAX_LISTED:
        texts = [*texts[: _MAX_LISTED - 1], f"{len(texts) - _MAX_LISTED + 1} more"]
    return join_with_and(texts)
