"""Read the stand-ins of an attempt, and find those on which a verdict rests."""

import json
from collections.abc import Collection, Sequence
from dataclasses import replace
from typing import Any

from lab.claims.language import Claim
from lab.claims.stand_ins.doubts import StandIns
from lab.claims.stand_ins.wording import explain
from lab.claims.stand_ins.workloads import FAILED
from lab.claims.stand_ins.written import Written
from lab.claims.walk import list_words
from lab.core.model import Doubt, Judgement, Raw
from lab.core.reads import Read
from lab.stages.common.admissions.records import read_edited_pods
from lab.stages.common.contract import Stage


def read_stand_ins(stage: Stage, raw: Raw, observation: Any, written: Written) -> StandIns:
    """Return the stand-ins of an attempt whose output could be parsed."""
    return StandIns(
        pods=read_edited_pods(raw),
        written=written,
        steps=json.loads(raw["plan.json"])["steps"] if stage.name == "steps" else (),
        stage_additions=stage.use.read_additions(raw, observation),
        read_states=lambda: stage.use.read_states(raw, observation),
    )


def find_stand_in_doubts(
    judgement: Judgement, claim: Claim, possible: Sequence[Read], stand_ins: StandIns, claimed: Collection[str]
) -> list[Doubt]:
    """Return the doubts about a verdict that has read a value which a stand-in decides.

    ``possible`` has all that the claim may read. ``claimed`` are the stages that CLAIM.md has claims for.
    """
    reads = [searched for read in judgement.reads for searched in _add_searched_texts(read, possible)]
    reads += _select_counted(possible, judgement.reads)
    # That a pod has failed stays a fact after a controller would have replaced it. That it does not run is none.
    if FAILED in list_words(replace(claim, falsify="False")):
        reads = [replace(read, item=FAILED) if read.value == "pod.phase" else read for read in reads]
    return explain(stand_ins.find_doubts(reads), stand_ins, claimed)


def _add_searched_texts(read: Read, possible: Sequence[Read]) -> list[Read]:
    """Return a read of a step's message once for each text that the claim looks for in that message."""
    uses = [use for use in possible if use.value == read.value == "step.message" and use.step in (None, read.step)]
    return [replace(read, item=use.item) for use in uses] or [read]


def _select_counted(possible: Sequence[Read], reads: Sequence[Read]) -> list[Read]:
    """Return how the claim counts the lists that the verdict has read whole. Only its text tells that."""
    whole = dict.fromkeys((read.name, read.step) for read in reads if read.item is None)
    counted = [read for read in possible if read.is_counted]
    return [
        replace(read, step=step)
        for read in counted
        for name, step in whole
        if read.name == name and read.step in (None, step)
    ]
