"""The first part of `lab try`: have each version's API server judge every object of the input."""

from __future__ import annotations

import tempfile
from pathlib import Path

from lab.cli.provider_options import NodeFlags
from lab.cli.setup import get_cache_folder, make_lab
from lab.cli.try_plan import TryFlags, choose_cells, choose_provider
from lab.core.files import write_atomically
from lab.core.model import EXIT_NODE, EXIT_OK, Cell
from lab.experiment import Experiment
from lab.kubernetes.releases import Releases
from lab.runner.plan import Plan, new_run_id
from lab.runner.schedule import set_parallel
from lab.stages.common.contract import Options
from lab.terminal import console
from lab.tools.check.answers import format_answers
from lab.tools.check.reading import Input
from lab.tools.check.results import Exchange
from lab.tools.check.servers import Servers
from lab.tools.check.verdict import Verdict
from lab.tools.tryout import remote_check
from lab.tools.tryout.run import run_pods

RAW_FOLDER = "_objects"


def judge_objects(source: Input, flags: TryFlags, nodes: NodeFlags) -> tuple[Verdict, int]:
    """Submit the objects to every version. Return the verdict, and the exit code of the servers."""
    provider = choose_provider(flags, nodes)
    cells = choose_cells(flags, provider)
    code = EXIT_OK
    if provider.is_local or not source.has_objects:
        releases = Releases(cache=get_cache_folder(), artifacts=flags.artifacts, progress=console.say)
        servers = Servers(releases=releases, cache=get_cache_folder(), log=console.say)
        exchanges = servers.ask(cells, source)
    else:
        exchanges, code = _ask_on_nodes(source, cells, flags, nodes)
    verdict = Verdict.reach(cells, exchanges)
    if flags.results:
        run = flags.results / RAW_FOLDER / new_run_id()
        for cell, exchange in exchanges.items():
            write_atomically(run / f"{cell.name}.jsonl", format_answers(exchange.answers))
    return verdict, code or (EXIT_NODE if verdict.unanswered else EXIT_OK)


def _ask_on_nodes(
    source: Input, cells: tuple[Cell, ...], flags: TryFlags, nodes: NodeFlags
) -> tuple[dict[Cell, Exchange], int]:
    provider = choose_provider(flags, nodes)
    stage = remote_check.build_stage(source, cells)
    plan = Plan(run_id=new_run_id(), cells=cells, stages=(stage,), options=Options(quick=True, reps=1), seed=0)
    with tempfile.TemporaryDirectory(prefix="lab-try-") as name:
        folder = Path(name)
        experiment = Experiment.from_cases(folder, {}, {})
        lab = make_lab(experiment, provider.name, nodes.options(provider), folder, flags.artifacts)
        readings, code = run_pods(set_parallel(plan, lab, None), lab, on_kept=console.show)
        return {own.cell: remote_check.read_exchange(source, own.raw()) for own in readings[stage.name]}, code
