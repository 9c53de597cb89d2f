"""The steps of `lab try`: choose the mode, read, check the objects, run the pods, and report."""

import sys
from collections.abc import Callable
from contextlib import ExitStack, nullcontext, redirect_stdout

from lab.core.model import EXIT_UNKNOWN, JSON, Interrupted, LabError, NodeError, UsageError
from lab.terminal import console
from labtools.check.servers import Servers
from labtools.tryout import live, objects, remote_check
from labtools.tryout.choice import choose_mode
from labtools.tryout.judged import Judged
from labtools.tryout.output import opening
from labtools.tryout.planning import PodPlan, plan_pods, plan_without_pods
from labtools.tryout.reading import KeptInput, find_pods, read
from labtools.tryout.report import choose_exit_code, report
from labtools.tryout.request import Nodes, TryFlags
from labtools.tryout.run import run_groups
from labtools.tryout.trial import Trial, set_up

OnKept = Callable[[str], None]


def try_input(flags: TryFlags, nodes: Nodes) -> int:
    """Print the answer, and return the exit code.

    :mod:`labtools.tryout.modes` has what each mode runs and prints, and :mod:`labtools.tryout.live` has ``--live``.
    """
    mode = choose_mode(flags)
    if mode is None:
        return live.run(flags)
    trial = set_up(flags, mode, nodes)
    kept: list[str] = []
    with console.closing_lines(kept, to_stderr=flags.as_json), ExitStack() as folders:
        with redirect_stdout(sys.stderr) if flags.as_json else nullcontext():
            source = read(trial)
            needs_remote_check = source.objects.has_objects and not trial.provider.is_local
            steps = _check_on_the_nodes if needs_remote_check else _check_first
            document, code = steps(trial, source, folders, kept.append)
        if flags.as_json:
            console.show_json(document)
    return code


def _check_first(trial: Trial, kept: KeptInput, folders: ExitStack, on_kept: OnKept) -> tuple[JSON, int]:
    """Return the report from local nodes. The verdict of the API servers is printed whatever happens to the pods."""
    # Only the pods of a chart depend on the servers. Any other problem with the pods is reported before they start.
    source = None if kept.objects.charts else find_pods(trial, kept, {})
    servers = Servers(releases=trial.releases, cache=trial.nodes.cache)
    exchanges = servers.ask(trial.cells, kept.objects)
    source = source or find_pods(trial, kept, exchanges)
    verdict, judged = objects.conclude(trial, source, exchanges)
    try:
        plan = plan_pods(trial, source.workloads, judged, folders)
        if plan.groups:
            opening.announce(verdict)
        for group in plan.groups:
            for cell, answers in judged.by_version.items():
                answers.hand_over(cell, group.lab.experiment, group.submitted)
        results = run_groups(plan.groups, on_kept)
    except BaseException:
        opening.show(verdict, (), source.finder.exclusions, len(source.workloads))
        raise
    return report(trial, source, verdict, judged, plan, results)


def _check_on_the_nodes(trial: Trial, kept: KeptInput, folders: ExitStack, on_kept: OnKept) -> tuple[JSON, int]:
    """Return the report from one remote node for each version, which judges the objects and then runs the pods."""
    source = find_pods(trial, kept, {})
    plan = plan_pods(trial, source.workloads, Judged(trial.cells, {}), folders)
    _require_plan(plan, is_rented=trial.provider.is_rented)
    groups = list(plan.groups)
    with_pods = {cell for group in groups for cell in group.plan.cells}
    if others := tuple(cell for cell in trial.cells if cell not in with_pods):
        groups.append(plan_without_pods(trial, others, folders))
    results = run_groups([remote_check.add_stage(group, kept.objects) for group in groups], on_kept)
    codes = [ran.code for ran in results]
    try:
        exchanges = remote_check.read_exchanges(results, kept.objects)
        if not exchanges:
            errors = [ran.error for ran in results if ran.error]
            raise errors[0] if errors else NodeError("no API server has answered; see the errors above")
        verdict, judged = objects.conclude(trial, source, exchanges)
    except (LabError, Interrupted) as error:
        error.exit_code = choose_exit_code([error.exit_code, *codes])
        raise
    return report(trial, source, verdict, judged, plan, results)


def _require_plan(plan: PodPlan, *, is_rented: bool) -> None:
    """Rent nothing if the plan has a problem that the user can correct."""
    for pod in plan.unmeasured:
        if pod.code != EXIT_UNKNOWN:
            error = LabError(pod.reason)
            error.exit_code = pod.code
            raise error
    if is_rented and plan.unmeasured and not plan.groups:
        pod = plan.unmeasured[0]
        raise UsageError(f"no pod can run, so nothing was rented. {pod.workload.title}: {pod.reason}")
