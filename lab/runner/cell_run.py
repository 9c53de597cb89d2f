"""The state of one cell (a Kubernetes version with its feature gates) while its stages run on a node."""

from collections.abc import Sequence
from dataclasses import asdict

from lab.core.formatting import MIB
from lab.core.model import Cell, TransportError
from lab.core.signals import has_received_signal
from lab.kubernetes.contract import Cluster
from lab.nodes.host import read_connected_s
from lab.runner.bug_report import BugReport
from lab.runner.confinement import Confinement
from lab.runner.estimate import describe_conditions, estimate_phases
from lab.runner.lab import Lab
from lab.runner.monitor import allows_confinement
from lab.runner.plan import Plan
from lab.runner.rounds import needs_further_round
from lab.stages.common.contract import Stage


class CellRun:
    """The state of measuring one cell (a Kubernetes version with its feature gates) on one node.

    It holds the cluster, the errors so far, the objects that were applied, and the duration of each phase.
    """

    def __init__(self, cell: Cell, stages: Sequence[Stage], plan: Plan, lab: Lab) -> None:
        self.cell = cell
        self.stages = stages
        self.plan = plan
        self.lab = lab
        self.expected_s = estimate_phases(cell, plan, lab)
        self.bug_report = BugReport(cell, [stage.name for stage in stages], plan, lab)
        self.cluster: Cluster | None = None
        """The cluster on the node, or None until Kubernetes is installed."""
        self.confinement = Confinement(lab.provider.engine(), lab.experiment.node.cpus)
        self.phase = "install"
        """The name of the current stage, or "install" before the first one."""
        self.is_kept = False
        self.has_aborted = False
        """Whether an error ended the measurement on this node. If so, the cluster may be broken."""
        self.has_lost_connection = False
        """Whether the lab has given up its connection to a droplet or an SSH host."""
        self.applied: dict[str, set[str]] = {}
        self.admissions: dict[str, str] = {}
        self._durations_s: dict[str, float] = {}
        self._phase_start_s = read_connected_s()
        self._status = ""
        self._is_reconnecting = False

    def get_cluster(self) -> Cluster:
        """Return the node's cluster. Call this only after Kubernetes has been installed."""
        assert self.cluster is not None
        return self.cluster

    @property
    def has_timer_slack(self) -> bool:
        """Whether containerd and the kubelet get timer slack: Linux may delay their timers by 10 ms, to save wake-ups.

        The slack speeds up a User-Mode Linux node. Containers inherit the slack, so it is not set if the node may run
        the user's own programs (``--real-images`` or ``--keep``).
        """
        experiment = self.lab.experiment
        if not self.confinement.is_suitable or experiment.node.real_images or self.plan.keep != "never":
            return False
        return all(allows_confinement(stage, experiment) for stage in self.stages)

    def should_keep_node(self) -> bool:
        """Return whether ``--keep`` asks that the node stays running, which ends the rounds of its version.

        ``--keep failed`` keeps the first node that fails, and ``--keep always`` that of the last round.
        """
        has_failed = bool(self.bug_report.errors)
        if self.plan.keep != "always":
            return self.plan.keep == "failed" and has_failed
        is_installed = "install" in self._durations_s
        if not has_received_signal() and needs_further_round(self.cell, self.plan, self.lab, is_installed=is_installed):
            return False
        return has_failed or is_installed

    def log(self, text: str) -> None:
        """Print a permanent log line, prefixed with the Kubernetes version and feature gates under test."""
        self.lab.log(f"{self.cell.label}: {text}")

    def show_status(self, phase: str, status: str, done: float = 0.0, *, is_announced: bool = False) -> None:
        """Show ``status`` in the node's progress line, with an estimate of the remaining time.

        ``phase`` is ``install`` or the name of a stage, and ``done`` is the completed fraction of that phase.
        """
        unfinished_s = sum(seconds for name, seconds in self.expected_s.items() if name not in self._durations_s)
        remaining_s = unfinished_s - done * self.expected_s[phase]
        self.phase = phase
        self._status = status
        self.lab.display.update(self.cell.label, self._format_status(), remaining_s, is_announced=is_announced)

    def show_reconnecting(self, is_reconnecting: bool) -> None:
        """Mark the progress line as "reconnecting" while SSH is down, or remove the mark. Any thread may call this."""
        self._is_reconnecting = is_reconnecting
        self.lab.display.update(self.cell.label, self._format_status())

    def report_lost_connection(self, error: TransportError) -> None:
        """Print why the lab no longer waits for the connection, and take "reconnecting" out of the progress line."""
        self.lab.display.report_error(f"{self.cell.label}: {self.lab.mask(str(error))}")
        error.is_reported = True
        self.has_lost_connection = True
        self._is_reconnecting = False
        self._status = "trying to save the node's logs"
        self.lab.display.pause(self.cell.label, self._status)

    def show_upload(self, sent_bytes: int, total_bytes: int) -> None:
        """Show in the node's progress line how much of Kubernetes and the images has been sent to the node."""
        self._status = f"uploading, {sent_bytes // MIB} of {total_bytes // MIB} MiB"
        self.lab.display.update_count(self.cell.label, self._format_status())

    def _format_status(self) -> str:
        return f"reconnecting ({self._status})" if self._is_reconnecting else self._status

    def end_phase(self, phase: str, lost_s: float = 0.0) -> None:
        """Record the duration of the phase that has just ended, such as ``boot`` or a stage, for later estimates.

        ``lost_s``, the time spent waiting for a busy machine to become idle, is subtracted.
        """
        now_s = read_connected_s()
        self._durations_s[phase] = round(max(0.0, now_s - self._phase_start_s - lost_s), 1)
        self._phase_start_s = now_s

    def store_durations(self) -> None:
        """Write the duration of each phase, such as ``boot``, to ``results/_runs/`` for the estimates of later runs."""
        record = {
            "conditions": describe_conditions(self.plan, self.lab),
            "cell": self.cell.as_json(),
            "run": self.plan.run_id,
            "options": asdict(self.plan.options),
            "seconds": self._durations_s,
        }
        name = f"{self.cell.name}.{self.stages[0].name}"
        self.lab.store.write_record(self.plan.run_id, name, record)
