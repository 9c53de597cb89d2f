"""The check of the objects as the first stage on a droplet or a host. Their API server is that of k3s on the node."""

import json
from collections.abc import Sequence
from dataclasses import replace
from functools import partial

from lab.core.model import Cell
from lab.manifest.workloads import Workload
from lab.stages import dry_run
from lab.stages.common.collecting.context import StageContext
from lab.terminal import console
from labtools.check.discovery import Discovery
from labtools.check.installing import remove_all
from labtools.check.planning import Submission, plan_questions
from labtools.check.rendering import render_charts
from labtools.check.results import Exchange
from labtools.check.server_answers import format_answers, parse_answers
from labtools.check.submitting import submit
from labtools.reader.kept import InputParts
from labtools.tryout.judged import VersionAnswers
from labtools.tryout.planning import VersionGroup
from labtools.tryout.run import Ran

DISCOVERY_FILE = "discovery.json"
VERSION = 3
"""Version 1 created the namespaces of the input, and asked with strict validation.

Version 2 left out what an overlay repeats, and named every release ``release-name``.
"""


def add_stage(group: VersionGroup, source: InputParts) -> VersionGroup:
    """Return a group whose nodes first judge the objects. All but the charts is planned before a node costs money."""
    planned = plan_questions(source).submissions
    collect = partial(_collect, planned, source, group.submitted)
    stage = replace(dry_run.STAGE, version=VERSION, validate=lambda setup: None, collect=collect)
    return replace(group, plan=replace(group.plan, stages=(stage, *group.plan.stages)))


def _collect(
    submissions: Sequence[Submission], source: InputParts, workloads: Sequence[Workload], ctx: StageContext
) -> None:
    discovery = Discovery.read(ctx.kubectl)
    if source.charts:
        ctx.save(DISCOVERY_FILE, json.dumps(discovery.documents))
        submissions = plan_questions(source, render_charts(source, discovery)).submissions
    try:
        answers = submit(ctx.kubectl, discovery, submissions)
        ctx.save(dry_run.FILE, format_answers(answers))
    finally:
        remove_all(ctx.kubectl)
    VersionAnswers(answers).hand_over(ctx.cluster.cell, ctx.experiment, workloads)


def read_exchanges(results: Sequence[Ran], source: InputParts) -> dict[Cell, Exchange]:
    """Return what each node was asked and has answered. Charts are rendered again, so that no Secret is stored."""
    exchanges = {}
    for reading in (reading for ran in results for reading in ran.stored[dry_run.STAGE.name]):
        raw = reading.raw()
        if dry_run.FILE not in raw:
            console.print_error(f"{reading.cell.label}: {reading.problem}")
            continue
        discovery = Discovery(json.loads(raw[DISCOVERY_FILE])) if source.charts else None
        questions = plan_questions(source, render_charts(source, discovery) if discovery else [])
        stored = parse_answers(raw[dry_run.FILE]).values()
        if len(stored) != len(questions.submissions):
            console.print_error(
                f"{reading.cell.label}: helm has not rendered the same objects again; repeat the command"
            )
            continue
        # A generated name differs in each rendering, but the order does not.
        answers = {entry.key: answer for entry, answer in zip(questions.submissions, stored, strict=True)}
        served = discovery.served if discovery else frozenset()
        exchanges[reading.cell] = Exchange(questions=questions, answers=answers, served=served)
    return exchanges
