"""The check of the objects as a stage, for a droplet or a host. Their API server is that of k3s on the node."""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from functools import partial

from lab.core.model import Cell, Raw
from lab.stages import dry_run
from lab.stages.common.context import StageContext
from lab.stages.common.contract import Stage
from lab.tools.check.answers import format_answers, parse_answers
from lab.tools.check.discovery import Discovery
from lab.tools.check.installing import remove_all
from lab.tools.check.planning import Submission, plan_questions
from lab.tools.check.reading import Input
from lab.tools.check.rendering import render_charts
from lab.tools.check.results import Exchange
from lab.tools.check.submitting import submit

DISCOVERY_FILE = "discovery.json"


def build_stage(source: Input, cells: Sequence[Cell]) -> Stage:
    """Return the stage. Everything but the charts is planned here, before a node costs money."""
    planned = dict.fromkeys(cells, plan_questions(source).submissions)
    return replace(
        dry_run.STAGE,
        version=dry_run.STAGE.version + 1,
        validate=lambda setup: None,
        collect=partial(_collect, planned, source),
    )


def _collect(planned: Mapping[Cell, Sequence[Submission]], source: Input, ctx: StageContext) -> None:
    discovery = Discovery.read(ctx.kubectl)
    submissions = planned[ctx.cluster.cell]
    if source.charts:
        ctx.save(DISCOVERY_FILE, json.dumps(discovery.documents))
        submissions = plan_questions(source, render_charts(source, discovery)).submissions
    ctx.save(dry_run.FILE, format_answers(submit(ctx.kubectl, discovery, submissions)))
    remove_all(ctx.kubectl)


def read_exchange(source: Input, raw: Raw) -> Exchange:
    """Return the questions and answers of an attempt. Charts are rendered again, so that no Secret is stored."""
    renderings = render_charts(source, Discovery(json.loads(raw[DISCOVERY_FILE]))) if source.charts else []
    return Exchange(questions=plan_questions(source, renderings), answers=parse_answers(raw[dry_run.FILE]))
