"""The first part of `lab try`: have each version's API server judge every object of the input."""

from __future__ import annotations

import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from lab.cli.provider_options import NodeFlags
from lab.cli.setup import get_cache_folder, make_lab
from lab.cli.try_plan import TryFlags, choose_cells, choose_provider
from lab.core.files import write_atomically
from lab.core.model import EXIT_OK, Cell
from lab.experiment import Experiment
from lab.runner.plan import new_run_id
from lab.tools.tryout.objects.preparing import build_request
from lab.tools.tryout.objects.reading import InputObject, Unjudged
from lab.tools.tryout.objects.servers import ask_versions
from lab.tools.tryout.objects.submitting import Submission
from lab.tools.tryout.objects.verdicts import ObjectChanges, Verdicts
from lab.tools.tryout.output import objects as output

RAW_FOLDER = "_objects"


class Judged(NamedTuple):
    """The verdicts, their changes between the versions, and the exit code of the servers."""

    verdicts: Verdicts
    changes: Sequence[ObjectChanges]
    code: int


def judge_objects(
    objects: Sequence[InputObject], unread: Sequence[Unjudged], flags: TryFlags, nodes: NodeFlags
) -> Judged:
    """Submit the objects to every version, and print the verdict."""
    provider = choose_provider(flags, nodes)
    cells = choose_cells(flags, provider)
    submissions = {cell: _list_submissions(objects, cell) for cell in cells}
    records = dict.fromkeys(cells, "")
    code = EXIT_OK
    if any(submissions.values()):
        with tempfile.TemporaryDirectory(prefix="lab-try-") as name:
            folder = Path(name)
            experiment = Experiment.from_cases(folder, {}, {})
            lab = make_lab(experiment, provider.name, nodes.options(provider), folder, flags.artifacts)
            records, code = ask_versions(lab, get_cache_folder(), submissions)
    verdicts = Verdicts.read(objects, records, unread)
    changes = verdicts.compare()
    output.show(verdicts, changes)
    if flags.results:
        run = flags.results / RAW_FOLDER / new_run_id()
        for cell, text in records.items():
            write_atomically(run / f"{cell.name}.jsonl", text)
    return Judged(verdicts, changes, code)


def _list_submissions(objects: Sequence[InputObject], cell: Cell) -> list[Submission]:
    return [Submission(obj.key, build_request(obj.value), obj.namespace) for obj in objects if obj.is_for(cell.minor)]
