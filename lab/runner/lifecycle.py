"""The life of one node: boot, installation of Kubernetes, health check, stages, and then deletion or ``--keep``."""

import time
import traceback
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from lab.core.files import explain_os_error
from lab.core.model import Cell, ConnectionLost, DiskFull, LabError, NodeError, NodeFault, TransportError, WaitTimeout
from lab.core.signals import ignore_signals, uninterrupted
from lab.experiment import upgrade_path
from lab.kubernetes.contract import Cluster
from lab.kubernetes.upstream.program import start_program
from lab.nodes import hugepages
from lab.nodes.contract import Node
from lab.nodes.remote.host import RemoteHost
from lab.runner import busy_machine, keeping
from lab.runner.attempt import store_attempt
from lab.runner.cell_run import CellRun
from lab.runner.confinement import TIMER_SLACK_FILES
from lab.runner.lab import Lab
from lab.runner.plan import Plan

SPARE_S = 3600.0
"""The seconds added to a node's lifetime as a margin, before `lab gc` may delete the node as leaked."""
KEPT_S = 8 * 3600.0
HAND_OVER_S = 15.0


def measure_cell(
    cell: Cell, plan: Plan, lab: Lab, on_kept: Callable[[str], None], on_installed: Callable[[], None] = lambda: None
) -> None:
    """Boot a node, install the Kubernetes version of ``cell``, run the planned stages, and delete the node.

    If the node is kept instead, ``on_kept`` receives the instructions for reaching it. A failed stage is stored with
    UNKNOWN verdicts, and the next stage runs. A fault of the node ends the remaining stages.
    """
    stages = plan.select_stages(cell)
    run = CellRun(cell, stages, plan, lab)
    with _create_and_delete_node(run) as node:
        try:
            with (
                _save_logs_on_failure(node, run),
                _report_connection(node, run),
                _name_phase_of_outage(run),
                _confine(node, run),
            ):
                _finish_boot(node, run)
                _install_kubernetes(node, run)
                _start_services(run)
                _import_images(node, run)
                _start_program(run)
                _check_node(node, run)
                on_installed()
                for stage in stages:
                    reading = store_attempt(stage, run)
                    lab.announce_result(reading)
                    # After Ctrl-C in a later stage, there would be no time to collect the logs.
                    _save_bug_report(node, run)
        finally:
            # Nothing may interrupt the hand-over or the deletion.
            ignore_signals()
            if run.should_keep_node():
                with uninterrupted(run.log):
                    _keep_node(node, run, on_kept)
            elif run.has_lost_connection:
                _announce_deletion(node, run)


@contextmanager
def _create_and_delete_node(run: CellRun) -> Iterator[Node]:
    # The local provider announces the boot itself, with the size and the engine.
    run.show_status("install", "starting the node", is_announced=run.lab.provider.is_local)
    files = _gather_files(run)
    expires_s = time.time() + _compute_lifetime_s(run)
    provider = run.lab.provider
    try:
        # Once the nodes boot, no core looks free.
        run.confinement.reserve()
        with provider.node(run.cell.version, expires_s=expires_s, files=files, keep=lambda: run.is_kept) as node:
            yield node
        run.end_phase("removal")
    finally:
        run.confinement.release()
        # The record only feeds estimates, so a failure to write it must not replace the result.
        with suppress(OSError):
            run.store_durations()


def _gather_files(run: CellRun) -> dict[str, Path]:
    """Return the binaries, images and settings to copy to the node, as a map from path on the node to local file."""
    lab = run.lab
    cells = [run.cell]
    if any(stage.name == "steps" for stage in run.stages):
        cells += upgrade_path.list_targets(lab.experiment, run.cell)
    files: dict[str, Path] = {}
    for cell in cells:
        files.update(lab.kubernetes.prepare(cell))
    if lab.experiment.program:
        files.update(lab.kubernetes.prepare_program(lab.experiment.program))
    files.update(lab.fetch_images(run.plan).files)
    if lab.needs_addons(run.plan):
        files.update(lab.kubernetes.prepare_addons(run.cell).files)
    if run.has_timer_slack:
        files.update(TIMER_SLACK_FILES)
    return files


def _compute_lifetime_s(run: CellRun) -> float:
    """Return the seconds after which `lab gc` may delete the node."""
    stages_s = sum(stage.seconds(run.lab.experiment, run.plan.options) for stage in run.stages)
    expected_s = max(sum(run.expected_s.values()), stages_s)
    lifetime_s = SPARE_S + 3 * expected_s
    if run.plan.keep == "never":
        return lifetime_s
    return max(lifetime_s, expected_s + KEPT_S)


@contextmanager
def _save_logs_on_failure(node: Node, run: CellRun) -> Iterator[None]:
    errors = run.bug_report.errors
    try:
        yield
    except OSError:
        # This machine failed, so the node's logs explain nothing.
        raise
    except LabError as error:
        run.has_aborted = True
        if isinstance(error, NodeError) and (cause := node.explain_full_disk()):
            raise DiskFull(cause) from error
        if isinstance(error, NodeError) and (cause := node.explain_exit()):
            errors.append(cause)
            raise NodeFault(cause) from error
        if isinstance(error, WaitTimeout) and (starvation := busy_machine.find_starvation(node)):
            errors.append(starvation.explain_timeout(str(error)))
            raise WaitTimeout(errors[-1]) from error
        errors.append(str(error))
        raise
    except Exception:
        errors.append(traceback.format_exc())
        raise
    finally:
        _save_bug_report(node, run)


def _save_bug_report(node: Node, run: CellRun) -> None:
    """Save the bug report if there are new errors."""
    if not run.bug_report.has_unsaved_errors:
        return
    try:
        run.bug_report.save(node, run.cluster)
    except OSError as error:
        run.log(f"warning: the logs of the failure could not be saved: {explain_os_error(error)}")


@contextmanager
def _report_connection(node: Node, run: CellRun) -> Iterator[None]:
    """Show the uploads to a droplet or an SSH host, and the outages of its connection, during the ``with`` block.

    If the lab gives the connection up, print the error at once: the cleanup that follows can take many minutes.
    """
    if not isinstance(node.host, RemoteHost):
        yield
        return
    node.host.on_reconnecting = run.show_reconnecting
    node.host.on_upload = run.show_upload
    try:
        yield
    except TransportError as error:
        run.report_lost_connection(error)
        raise


@contextmanager
def _name_phase_of_outage(run: CellRun) -> Iterator[None]:
    """Add the current phase, such as "the cpu stage", to a ConnectionLost error of the ``with`` block."""
    try:
        yield
    except ConnectionLost as error:
        phase = "the installation" if run.phase == "install" else f"the {run.phase} stage"
        raise ConnectionLost(error.outcome, error.advice, phase=phase) from error


@contextmanager
def _confine(node: Node, run: CellRun) -> Iterator[None]:
    """Pin the node's virtual machine to the host core reserved for it, if any, until the ``with`` block ends.

    The node needs all CPUs afterwards, when the lab diagnoses a timeout or the user works in the cluster (``--keep``).
    """
    try:
        run.confinement.confine(node.machine_pid)
        yield
    finally:
        run.confinement.release()


def _finish_boot(node: Node, run: CellRun) -> None:
    node.set_up()
    if not run.lab.provider.is_local:
        run.show_status("install", "installing Kubernetes")
    run.end_phase("boot")


def _install_kubernetes(node: Node, run: CellRun) -> None:
    experiment = run.lab.experiment
    hugepages.reserve(node.host, experiment.node.hugepages)
    run.cluster = run.lab.kubernetes.install(
        node,
        run.cell,
        run.lab.kubelet_settings,
        user_access=run.plan.keep != "never" or experiment.runs_in_containers,
        isolated=experiment.node.real_images,
    )


def _start_services(run: CellRun) -> None:
    if not run.lab.experiment.uses_services:
        return
    cluster = run.get_cluster()
    assert cluster.extend is not None
    assert cluster.read_again is not None
    if reason := run.lab.kubernetes.prepare_addons(run.cell).problem:
        run.log(f"warning: the pods have no Services or DNS: {reason}")
        return
    run.show_status("install", "starting kube-proxy and CoreDNS")
    cluster.extend(with_services=True, is_for_work=False)
    run.cluster = cluster.read_again()


def _import_images(node: Node, run: CellRun) -> None:
    images = run.lab.fetch_images(run.plan)
    if images.digests:
        # Unpacking is computation, which gains from more cores.
        run.confinement.release()
        run.show_status("install", "importing images")
        images.import_on(node.host)


def _start_program(run: CellRun) -> None:
    program = run.lab.experiment.program
    if program:
        start_program(program, run.get_cluster())


def _check_node(node: Node, run: CellRun) -> None:
    run.get_cluster().check_node(run.lab.experiment, is_fresh=True)
    run.end_phase("install")
    run.log(f"Kubernetes is ready on {node.id}")


def _announce_deletion(node: Node, run: CellRun) -> None:
    """Say what the lab waits for after it has given up a connection. The same outage may delay the deletion."""
    display = run.lab.display
    rental = run.lab.provider.last_rental
    action = f"deleting the {rental.noun} {node.id}" if rental else f"removing Kubernetes from {node.host.name}"
    display.pause(run.cell.label, action)
    display.notify(
        f"{run.cell.label}: {action}, which can take several minutes. "
        "If you kill the lab, `lab gc` on this machine finishes that"
    )


def _keep_node(node: Node, run: CellRun, on_kept: Callable[[str], None]) -> None:
    """Leave the node running for the user (``--keep``), and call ``on_kept`` with the instructions for reaching it.

    The cluster is first prepared for the user's work. The node is not kept if its virtual machine has exited, or if a
    full disk may have damaged it.
    """
    lab = run.lab
    if cause := node.explain_full_disk():
        run.log("the node is not kept, because a full disk may have damaged it")
        if run.has_aborted:
            return
        raise DiskFull(cause)
    if cause := node.explain_exit():
        _give_up_node(cause, run)
        return
    # The closing lines are lost if the main process is killed.
    run.log(f"handing the node over; `lab down {node.id}` deletes it")
    limits = keeping.describe_failed_hand_over(lab)
    instructions = ""
    try:
        if run.cluster is not None:
            limits = _hand_over(run.cluster, run)
    except LabError as error:
        if isinstance(error, TransportError):
            instructions = keeping.describe_unreachable_node(run.cell, node, lab)
        if not node.explain_exit():
            _raise_or_report(error, run)
    finally:
        cause = node.explain_exit()
        if not cause:
            run.is_kept = True
            on_kept(instructions or keeping.describe_kept_node(run.cell, node, run.cluster, lab, limits))
    if cause:
        _give_up_node(cause, run)


def _give_up_node(cause: str, run: CellRun) -> None:
    run.log("the node is not kept, because it no longer runs")
    _raise_or_report(NodeFault(cause), run)


def _raise_or_report(error: LabError, run: CellRun) -> None:
    """Raise or print an ``error`` that occurred while the lab prepared a node to stay running (``--keep``).

    The error is printed instead of raised if an earlier one, such as a failed installation, has already ended the work
    on this node. That way it does not hide the earlier error.
    """
    if not run.has_aborted:
        raise error
    if str(error) not in run.bug_report.errors:
        run.lab.display.report_error(f"{run.cell.label}: {run.lab.mask(str(error))}")


def _hand_over(cluster: Cluster, run: CellRun) -> str:
    lab = run.lab
    lab.display.update(run.cell.label, "preparing the cluster for your work", HAND_OVER_S)
    is_for_work = run.plan.keep == "always" and not run.has_aborted
    missing_services = ""
    if is_for_work and lab.needs_addons(run.plan):
        missing_services = lab.kubernetes.prepare_addons(run.cell).problem
    limits = keeping.hand_over(cluster, lab, is_for_work=is_for_work, missing_services=missing_services)
    keeping.check_reachable(cluster)
    return limits
