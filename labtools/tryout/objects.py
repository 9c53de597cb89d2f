"""The first answer of `lab try`: the verdict of the API servers on the objects."""

from collections.abc import Mapping
from dataclasses import replace

from lab.core.files import write_atomically
from lab.core.model import Cell
from lab.runner.plan import new_run_id
from labtools.check.pairing import pair_parts
from labtools.check.results import Exchange
from labtools.check.server_answers import ServerAnswer, format_answers
from labtools.check.verdict import CheckVerdict
from labtools.pods.load import require_workloads
from labtools.tryout.judged import Judged, VersionAnswers
from labtools.tryout.reading import TryInput
from labtools.tryout.trial import Trial

RAW_FOLDER = "_objects"


def conclude(trial: Trial, source: TryInput, exchanges: Mapping[Cell, Exchange]) -> tuple[CheckVerdict, Judged]:
    """Store the answers. Return the verdict, and the same answers for looking up a workload.

    Raise UsageError if there was nothing to answer for.
    """
    verdict = CheckVerdict.reach(trial.cells, exchanges, allows_unjudged=trial.flags.allows_unjudged)
    verdict = replace(verdict, typed_versions=trial.flags.versions)
    if not source.workloads:
        if not verdict.measure_coverage().total:
            require_workloads(source.finder, [], [], source.finder.listing.name)
        verdict.require_objects(source.finder.listing.name, trial.flags.namespace)
    if trial.flags.results:
        run = trial.flags.results / RAW_FOLDER / new_run_id()
        for cell, exchange in exchanges.items():
            write_atomically(run / f"{cell.name}.jsonl", format_answers(exchange.answers))
    answers: dict[Cell, dict[str, ServerAnswer]] = {cell: {} for cell in exchanges}
    # A generated name gives an object another key on each version.
    for copies in pair_parts({cell: asked.questions.parts for cell, asked in exchanges.items()}):
        for cell, part in copies.items():
            if answer := exchanges[cell].answers.get(part.key):
                answers[cell] |= {copy.key: answer for copy in copies.values()}
    by_version = {cell: VersionAnswers(cell_answers) for cell, cell_answers in answers.items()}
    return verdict, Judged(trial.cells, by_version)
