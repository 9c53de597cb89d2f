"""`lab bisect`: find the release where a verdict changes."""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console
from lab.cli.provider_options import NodeFlags, with_provider_options
from lab.cli.results import ResultsOption, write_summary
from lab.cli.run import Flags, MaxCostOption, describe_cost, describe_rental, make_plan
from lab.cli.setup import open_releases
from lab.core.model import EXIT_OK, Cell, Outcome, UsageError

if TYPE_CHECKING:
    from lab.claims.language import Claim
    from lab.runner.run import Lab, Plan


@with_provider_options
def bisect(
    folder: Annotated[Path, typer.Argument(help="The experiment: a folder with CLAIM.md and manifests/.")],
    first: Annotated[str, typer.Argument(help="The older release, such as v1.34.4.")],
    last: Annotated[str, typer.Argument(help="The newer release.")],
    *,
    nodes: NodeFlags,
    claim: Annotated[str | None, typer.Option("--claim", help="ID of the claim (default: the only one).")] = None,
    quick: Annotated[bool, typer.Option("--quick", help="Use quick runs, which the summary excludes.")] = False,
    max_cost: MaxCostOption = None,
    results: ResultsOption = None,
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Use only the releases in this folder.")
    ] = None,
    as_json: console.JsonOption = False,
) -> int:
    """Binary-search for the release where the verdict of a claim changes.

    Each step is a normal run, and stored results are reused if this lab would measure them the same way.

    Exit code: 0 answered, 2 invalid arguments or over --max-cost, 5 a node failed, 6 a node was left behind.
    """
    from lab.claims import history
    from lab.experiment import Experiment
    from lab.runner.bisect import build_links, list_releases, search
    from lab.runner.cells import make_cells

    experiment = Experiment.find(folder)
    chosen = _select_claim(history.read(experiment.folder / "CLAIM.md").claims, claim)
    ends = make_cells(open_releases(), "upstream", f"{first},{last}", (), ())
    releases, origin = list_releases(ends[0].version, ends[-1].version, artifacts)

    flags = Flags(folder=folder, versions=releases, stages=[chosen.stage], quick=quick, missing=True, parallel=1)
    plan, lab = make_plan(replace(flags, results=results, artifacts=artifacts), nodes)
    # A change in the lab would pass for a change in Kubernetes.
    plan = replace(plan, reuses_other_releases=False)
    console.say(f"{len(releases)} releases, from {origin}: {', '.join(releases)}")
    judge = _prepare(chosen, plan, lab, nodes, max_cost)
    cells = dict(zip(releases, plan.cells, strict=True))
    change = search(releases, lambda release: judge(cells[release]))
    if not quick:
        write_summary(experiment, lab.store)
    if as_json:
        span = None if change is None else {"before": change.before, "after": change.after, "between": change.between}
        console.show_json({"claim": chosen.id, "releases": releases, "change": span})
    elif change is None:
        console.show(f"{chosen.title}: the same on {releases[0]} and {releases[-1]}.")
    else:
        before, after = (outcome.value for outcome in change.outcomes)
        console.show(f"{chosen.title}: {before} on {change.before}, {after} on {change.after}.")
        if change.between:
            console.show(f"Not judged, so the change may be there: {', '.join(change.between)}.")
        for link in build_links(change):
            console.show(link)
        console.show("Fixes are backported separately: early releases of a later minor version may lack one.", "dim")
    return EXIT_OK


def _select_claim(claims: tuple[Claim, ...], claim_id: str | None) -> Claim:
    names = ", ".join(claim.id for claim in claims)
    matches = [claim for claim in claims if claim_id in (None, claim.id)]
    if len(matches) != 1:
        raise UsageError(f"--claim {claim_id}: there is no such claim" if claim_id else f"choose a --claim: {names}")
    return matches[0]


def _prepare(claim: Claim, plan: Plan, lab: Lab, nodes: NodeFlags, max_cost: float | None) -> Callable[[Cell], Outcome]:
    """Validate the search and print its estimate; return the function that judges the claim on one release."""
    from lab.claims.language import applies
    from lab.runner.bisect import count_steps
    from lab.runner.execute import measure, read_results
    from lab.runner.plan import check_cost, drop_measured, estimate, explain_uncommitted, find_reusable, validate
    from lab.runner.run import new_run_id

    validate(plan, lab)
    for cell in plan.cells:
        if not applies(claim, cell):
            raise UsageError(f"claim {claim.id} does not apply to {cell.label}: its `when` must hold on every release")
    if uncommitted := explain_uncommitted(plan, lab):
        raise UsageError(uncommitted)
    reusable = find_reusable(plan, lab)
    longest = replace(plan, cells=drop_measured(plan, reusable).cells[: count_steps(len(plan.cells))])
    cost = estimate(longest, lab)
    for line in [*describe_rental(cost, nodes), f"Up to {describe_cost(lab, cost)}"]:
        console.say(line)
    check_cost(cost, max_cost)
    measured: list[Cell] = []

    def judge(cell: Cell) -> Outcome:
        reused = [attempt for attempt in reusable if attempt.cell == cell]
        step = drop_measured(replace(plan, run_id=new_run_id(), cells=(cell,)), reused)
        if step.cells:
            # Every UNKNOWN verdict adds a step that the first estimate does not cover.
            measured.append(cell)
            total = estimate(replace(plan, cells=tuple(measured), only_missing=False), lab)
            check_cost(total, max_cost, f"stopped before {cell.label}")
        if code := measure(step, lab):
            console.print_error(f"the search stopped at {cell.label}; see above")
            raise typer.Exit(code)
        [reading] = read_results(step, lab, reused)
        verdict = next(verdict for verdict in reading.verdicts if verdict.claim == claim.id)
        console.say(f"{cell.label}: {verdict.outcome.value}")
        if verdict.warning:
            console.warn(verdict.warning)
        return verdict.outcome

    return judge
