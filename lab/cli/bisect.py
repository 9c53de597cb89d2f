"""`lab bisect`: find the release where a verdict changes."""

from dataclasses import replace
from pathlib import Path
from typing import Annotated

import typer

from lab.cli.options.providers import NodeFlags, add_node_flags
from lab.cli.options.results import ResultsOption
from lab.cli.options.run import MAX_COST_HELP, Flags
from lab.cli.run.planning import describe_cost, describe_rental, make_plan
from lab.cli.setup import open_releases
from lab.core.markdown import strip_markup
from lab.core.model import EXIT_OK, Cell, NodeError, UsageError, Verdict
from lab.terminal import console
lazy from lab.claims import history
lazy from lab.claims.language import Claim, applies
lazy from lab.cli import closing
lazy from lab.cli.reader import Reader
lazy from lab.cli.run.report import update_summary
lazy from lab.experiment.loading import find_experiment
lazy from lab.report.attempts import format_share, list_deciding, name_folders
lazy from lab.report.versions import REFERENCE
lazy from lab.results.contrast import contrast, get_software
lazy from lab.results.pool import Pool
lazy from lab.runner.bisect import VerdictChange, build_links, count_steps, list_releases, search
lazy from lab.runner.cells import make_cells
lazy from lab.runner.estimate import check_cost, estimate_cost
lazy from lab.runner.lab import Lab
lazy from lab.runner.plan import Plan, new_run_id
lazy from lab.runner.run import read_results, run_plan
lazy from lab.runner.schedule import drop_measured, find_decided
lazy from lab.runner.validation import choose_distro, explain_uncommitted, require_releases, validate_settings


@add_node_flags()
def bisect(
    folder: Annotated[Path, typer.Argument(help="The experiment: a folder with CLAIM.md and manifests/.")],
    first: Annotated[str, typer.Argument(help="The older release, such as v1.34.4.")],
    last: Annotated[str, typer.Argument(help="The newer release.")],
    *,
    claim: Annotated[str | None, typer.Option("--claim", help="ID of the claim (default: the only one).")] = None,
    quick: Annotated[bool, typer.Option("--quick", help="Use quick runs, which the summary excludes.")] = False,
    max_cost: Annotated[float | None, typer.Option("--max-cost", help=MAX_COST_HELP)] = None,
    results: ResultsOption = None,
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Use only the releases in this folder.")
    ] = None,
    as_json: console.JsonOption = False,
    nodes: NodeFlags,
) -> int:
    """Binary-search for the release where the verdict of a claim changes.

    Each step is a normal run, and stored results are reused if this lab would measure them the same way.

    Exit code:
      0  answered
      2  invalid arguments or over --max-cost
      5  a node failed
      6  a node was left behind
    """
    experiment = find_experiment(folder)
    claim_file = history.read(experiment.folder / "CLAIM.md")
    chosen = _select_claim(claim_file.claims, claim)
    distro = choose_distro(nodes.choose())
    ends = make_cells(open_releases(), distro, f"{first},{last}", (), ())
    releases, origin = list_releases(ends[0].version, ends[-1].version, artifacts, distro)

    flags = Flags(
        folder=folder,
        versions=releases,
        stages=[chosen.stage],
        quick=quick,
        parallel=1,
        results=results,
        artifacts=artifacts,
        nodes=nodes,
    )
    plan, lab = make_plan(flags)
    console.say(f"{len(releases)} releases, from {origin}: {', '.join(releases)}")
    _validate_search(chosen, plan, lab)
    judge = _Judge(chosen, plan, lab, max_cost)
    judge.confirm_cost(nodes)
    cells = dict(zip(releases, plan.cells, strict=True))
    change = search(releases, lambda release: judge.decide(cells[release]))
    if not quick:
        reader = Reader(lab.experiment, replace(flags, max_cost=max_cost), is_validated=True)
        update_summary(reader, lab.store)
    if change is not None:
        judge.warn_about_software(cells[change.before], cells[change.after])
    if as_json:
        console.show_json({"claim": chosen.id, "releases": releases, "change": _serialize_change(change)})
    elif change is None:
        console.show(f"{chosen.title}: the same on {releases[0]} and {releases[-1]}.")
    else:
        _show_change(chosen, change)
    return EXIT_OK


def _select_claim(claims: tuple[Claim, ...], claim_id: str | None) -> Claim:
    matches = [claim for claim in claims if claim_id in (None, claim.id)]
    if len(matches) == 1:
        return matches[0]
    if claim_id:
        raise UsageError(f"--claim {claim_id}: there is no such claim")
    names = ", ".join(claim.id for claim in claims)
    raise UsageError(f"choose a --claim: {names}")


def _validate_search(claim: Claim, plan: Plan, lab: Lab) -> None:
    validate_settings(plan, lab)
    # The user typed only the two ends, and the search skips most of the others.
    ends = (plan.cells[0], plan.cells[-1])
    require_releases(drop_measured(replace(plan, cells=ends), find_decided(plan, lab)), lab)
    for cell in plan.cells:
        if not applies(claim, cell):
            raise UsageError(f"claim {claim.id} does not apply to {cell.label}: its `when` must hold on every release")
    if uncommitted := explain_uncommitted(plan, lab):
        raise UsageError(uncommitted)


class _Judge:
    """Judges a claim on one release at a time, within ``--max-cost``."""

    def __init__(self, claim: Claim, plan: Plan, lab: Lab, max_cost: float | None) -> None:
        self._claim = claim
        self._plan = plan
        self._lab = lab
        self._max_cost = max_cost
        self._reusable = find_decided(plan, lab)
        self._measured: list[Cell] = []
        self._judged: dict[Cell, Pool] = {}

    def confirm_cost(self, nodes: NodeFlags) -> None:
        """Print the estimate of the longest search, and raise UsageError if it costs too much."""
        pending = drop_measured(self._plan, self._reusable)
        most_steps = count_steps(len(self._plan.cells))
        longest = replace(pending, cells=pending.cells[:most_steps])
        cost = estimate_cost(longest, self._lab)
        for line in describe_rental(cost, nodes):
            console.say(line)
        console.say(f"Up to {describe_cost(self._lab, cost)}")
        check_cost(cost, self._max_cost)

    def decide(self, cell: Cell) -> Verdict:
        """Return the verdict on a release, measuring it unless a stored attempt can be reused."""
        reused = [attempt for attempt in self._reusable if attempt.cell == cell]
        requested = replace(self._plan, run_id=new_run_id(), cells=(cell,))
        step = drop_measured(requested, reused)
        if step.cells:
            self._add_cost(cell)
        if code := run_plan(step, self._lab, on_kept=console.show_line):
            console.print_error(f"the search stopped at {cell.label}; see above")
            raise typer.Exit(code)
        [newest] = read_results(step, self._lab, [result.shown for result in reused])
        reading = self._lab.pool_with_others(newest)
        judgement = next(judgement for judgement in reading.judgements if judgement.claim == self._claim.id)
        self._require_comparable(reading)
        self._judged[cell] = reading
        name = f"{cell.label} {REFERENCE}" if reading.is_reference else cell.label
        console.say(f"{name}: {judgement.verdict.value}{format_share(reading, judgement.claim)}")
        if len(reading.members) > 1 and (deciding := list_deciding(reading, judgement.claim)):
            console.say(strip_markup(f"  in {name_folders(deciding, closing.locate)}"))
        for doubt in filter(None, [judgement.stand_in, judgement.warning]):
            console.warn(doubt)
        return judgement.verdict

    def _require_comparable(self, reading: Pool) -> None:
        """Raise NodeError if the node differs from that of the first release, which no plan can rule out."""
        first = next(iter(self._judged.values()), reading)
        if differences := contrast(first, reading, self._lab.experiment).environment:
            raise NodeError(
                f"the search stopped, because the nodes of {first.cell.label} and {reading.cell.label} differ in "
                f"{', '.join(differences)}, which can change the verdict. Correct what any warning above names, "
                f"measure both with `lab run --versions {first.cell.version},{reading.cell.version}`, and search again"
            )

    def warn_about_software(self, before: Cell, after: Cell) -> None:
        """Warn if more than Kubernetes differs between two judged releases."""
        old = get_software(self._judged[before].shown)
        new = get_software(self._judged[after].shown)
        for name, version in old.items():
            if new.get(name, version) != version:
                console.warn(f"{name} differs too ({version} / {new[name]}), so the cause may not be Kubernetes")

    def _add_cost(self, cell: Cell) -> None:
        """Every UNKNOWN verdict adds a step that the first estimate does not cover."""
        self._measured.append(cell)
        so_far = replace(self._plan, cells=tuple(self._measured))
        total = estimate_cost(so_far, self._lab)
        check_cost(total, self._max_cost, f"stopped before {cell.label}")


def _serialize_change(change: VerdictChange | None) -> dict[str, object] | None:
    if change is None:
        return None
    return {"before": change.before, "after": change.after, "between": change.between}


def _show_change(claim: Claim, change: VerdictChange) -> None:
    before, after = change.verdicts
    console.show(f"{claim.title}: {before.value} on {change.before}, {after.value} on {change.after}.")
    if change.between:
        console.show(f"Not judged, so the change may be there: {', '.join(change.between)}.")
    for link in build_links(change):
        console.show(link)
    console.show("Fixes are backported separately: early releases of a later minor version may lack one.", "dim")
