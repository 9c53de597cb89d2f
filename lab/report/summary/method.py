"""The sections of a summary with which a reader can repeat the experiment: its prediction, and its method."""

import os
from collections.abc import Iterator
from pathlib import Path, PurePosixPath
from urllib.parse import quote

from lab.claims.introduction import quote_introduction
from lab.core.formatting import count, group_pairs, join_with_and
from lab.core.markdown import escape_literal
from lab.report import article_claims as article
from lab.report.analysis import Analysis
from lab.report.summary.blocks import Block, Code, Heading, Notes, Paragraph
from lab.report.versions import join_names, name_exactly
from lab.results import archive, recorded, reference
from lab.results.identity import eviction_threshold, node_setup
from lab.results.recipe import read_recipe
from lab.results.store import Attempt
from lab.results.tables import StageTable
from lab.stages.common.values.settings import format_settings

KUBELET_PREFIX = "kubelet/"
"""What the names of the user's kubelet settings start with in a stamp."""
ONCE = "1 attempt on each version"
NOT_RECORDED = "# The other settings of the node were not recorded."


def lay_out_prediction(analysis: Analysis) -> Iterator[Block]:
    """Yield the prose before the first claim of CLAIM.md. That of the article would only repeat the answer."""
    if article.has_main_claim(analysis.claims):
        return
    if text := quote_introduction(analysis.claims_text, _locate_experiment(analysis)):
        yield from (Heading(2, "Prediction"), Notes(text, "scroll"))


def lay_out_method(analysis: Analysis, level: int) -> Iterator[Block]:
    """Yield the number of stored attempts, and their settings. The tables of pods and steps have the rest."""
    tables = [analysis.group.tables[stage] for stage in analysis.measured_stages]
    yield Heading(level, "Method")
    yield Paragraph(" ".join([*_count_measurements(analysis), *_describe_threshold(analysis)]))
    by_settings = group_pairs((_format_toml(table, analysis), table.stage) for table in tables)
    for settings, stages in by_settings.items():
        if settings:
            scope = f" of {_name_stages(stages)}" if len(by_settings) > 1 else ""
            yield from (Paragraph(f"The settings{scope} in `cases.toml`:"), Code("toml", settings))
    if links := [*_link_manifests(analysis), *_link_commands(tables), *_link_refusals(tables)]:
        yield Notes(" ".join(links), "soft")


def _name_stages(stages: list[str]) -> str:
    return f"the {'stage' if len(stages) == 1 else 'stages'} {join_with_and([f'`{stage}`' for stage in stages])}"


def _count_measurements(analysis: Analysis) -> Iterator[str]:
    frequencies = {name: _describe_frequency(analysis.group.tables[name]) for name in analysis.measured_stages}
    repeated = [name for name in frequencies if analysis.stages[name].repeats]
    named = [name for name, frequency in frequencies.items() if name not in repeated or frequency != ONCE]
    for frequency, stages in group_pairs((frequencies[name], name) for name in named).items():
        yield f"For {_name_stages(stages)}, the lab stored {frequency}."
    if set(frequencies.values()) != {ONCE}:
        yield "Each claim has the worst verdict of the attempts that count."
    if repeated:
        scope = "" if all(frequencies[name] == ONCE for name in repeated) else " within an attempt"
        yield f"For {_name_stages(repeated)}, the sections below give the number of repetitions{scope}."


def _describe_frequency(table: StageTable) -> str:
    """Return, for example, ``3 attempts on each version`` or ``1 attempt on v1.36.5, and 2 attempts on v1.37.1``."""
    by_count = group_pairs((len(result.members), name_exactly(result.cell)) for result in table.attempts)
    clauses = []
    for number, names in by_count.items():
        versions = join_names(names) if len(by_count) > 1 else "each version"
        clauses.append(f"{count(number, 'attempt')} on {versions}")
    return ", and ".join(clauses)


def _list_chosen_thresholds(analysis: Analysis) -> list[str]:
    """List the eviction thresholds that the lab chose. The settings have that of the user."""
    tables = [analysis.group.tables[stage] for stage in analysis.measured_stages]
    chosen = [table for table in tables if eviction_threshold.INPUT not in table.attempts[0].shown.stamp.inputs]
    return list(dict.fromkeys(table.setup[node_setup.THRESHOLD] for table in chosen))


def _describe_threshold(analysis: Analysis) -> Iterator[str]:
    if thresholds := _list_chosen_thresholds(analysis):
        yield f"The lab set the kubelet's hard eviction threshold for `memory.available` to {' or '.join(thresholds)}."


def _format_toml(table: StageTable, analysis: Analysis) -> str:
    attempt = table.attempts[0]
    inputs = attempt.shown.stamp.inputs
    kubelet = {name.removeprefix(KUBELET_PREFIX): inputs[name] for name in inputs if name.startswith(KUBELET_PREFIX)}
    recipe = read_recipe(attempt.shown, table, analysis.experiment)
    sections = {"kubelet": format_settings(kubelet), "node": format_settings(recipe.node) if recipe else [NOT_RECORDED]}
    return "\n\n".join("\n".join([f"[{name}]", *lines]) for name, lines in sections.items() if lines)


def _locate_experiment(analysis: Analysis) -> str:
    """Return the experiment's folder as a link from the summary, which is usually ``..``."""
    attempt = analysis.group.attempts[0]
    results = attempt.shown.path.parents[len(PurePosixPath(attempt.shown.location).parts) - 1]
    return quote(Path(os.path.relpath(analysis.experiment.folder.resolve(), results.resolve())).as_posix())


def _link_manifests(analysis: Analysis) -> Iterator[str]:
    if not article.has_main_claim(analysis.claims):
        folder = _locate_experiment(analysis)
        yield f"See also today's [manifests]({folder}/manifests) and [claims]({folder}/CLAIM.md)."


def _link_commands(tables: list[StageTable]) -> Iterator[str]:
    """The versions of a table have the same steps, so one attempt is enough."""
    for attempt in (table.attempts[0] for table in tables):
        if any("exec" in step or "patch" in step for step in recorded.read_steps(attempt.shown)):
            version = escape_literal(name_exactly(attempt.cell))
            link = _link_file(attempt.shown, "raw/plan.json", "steps")
            yield f"The commands of `exec` and the bodies of `patch` are in {link} of {version}."


def _link_refusals(tables: list[StageTable]) -> Iterator[str]:
    """Link to the first refusal of each ``patch`` step. The notes of the stage leave out what it quotes."""
    linked = set()
    for attempt in (attempt for table in tables for attempt in table.attempts):
        for number, step in enumerate(recorded.read_steps(attempt.shown), start=1):
            file = f"raw/{number}-answer.json"
            if "patch" in step and number not in linked and recorded.read_json(attempt.shown, file).get("exit"):
                linked.add(number)
                name, version = map(escape_literal, (step["name"], name_exactly(attempt.cell)))
                link = _link_file(attempt.shown, file, "answer")
                yield f"The whole refusal of step {name} is in {link} of {version}."


def _link_file(attempt: Attempt, file: str, title: str) -> str:
    if attempt.packed is None:
        return f"the [{title}]({quote(attempt.location)}/{file})"
    folder = f"{reference.FOLDER}/" if reference.is_in_folder(attempt.path) else ""
    return f"the file `{file}`, in the [packed attempt]({folder}{archive.NAME})"
