"""The node check: verifies what every stage relies on, so that a faulty node causes an error and never a verdict."""

from __future__ import annotations

import math
import re
import time
from collections.abc import Callable, Collection, Sequence

from lab.core.model import JSON, CommandError, NodeFault, WaitTimeout
from lab.experiment import Experiment
from lab.experiment.substitution.table import NO_SCHEDULER
from lab.kubernetes.kubectl import Kubectl
from lab.kubernetes.status import read_status
from lab.nodes import disk, journal
from lab.nodes.host import Command, Deadline, Host

INTERVAL_S = 3.0
LOG_LINES = 12
STAGE_DISK_MIB = 200
CRASH = re.compile(r"^(panic: |fatal error: |SIG[A-Z]+: |F\d{4} )")
"""The first line that the Go runtime or klog prints before a goroutine dump."""


class NodeCheck:
    """Checks a cluster whose components have been started. Every method raises NodeFault.

    ``units`` are its systemd units on the node, the kubelet's first. ``check_control_plane`` checks the processes
    that run outside the node.
    """

    def __init__(
        self, host: Host, kubectl: Kubectl, units: Sequence[str], check_control_plane: Callable[[], None] = lambda: None
    ) -> None:
        self._host, self._kubectl, self._units = host, kubectl, units
        self._check_control_plane = check_control_plane
        self._checked_at = time.monotonic()

    def check_node(self, experiment: Experiment, *, is_fresh: bool = False) -> None:
        """Check everything. ``is_fresh`` means that no pod of the experiment has run yet."""
        self.check_processes(force=True)
        if journal.find_end(self._host, self._units[0]) is None:
            raise NodeFault(
                f"the journal has no readable log of {self._units[0]}, from which evictions are read; check that "
                "`journalctl` shows entries on the node, and that journald.conf does not set Storage=none"
            )
        # A full disk is the subject of some experiments.
        needs_disk = is_fresh or not experiment.writes_to_disk
        if needs_disk and (reason := disk.explain_shortage(self._host, STAGE_DISK_MIB)):
            raise NodeFault(f"the node's disk is too full: {reason}")
        try:
            pods = self._kubectl.get("pods", "-A")["items"]
        except (CommandError, WaitTimeout) as error:
            raise NodeFault(f"the API server does not respond; repeat the run: {error}") from error
        if foreign := find_foreign_pods(pods, experiment.list_object_names()):
            raise NodeFault(
                f"the node has pods that the lab did not create: {', '.join(foreign)}. They would compete for CPU and "
                "change the eviction ranking; disable whatever creates them, and repeat the run"
            )

    def check_processes(self, *, force: bool = False) -> None:
        """Check that no component has exited. Unless forced, ask the node at most once per INTERVAL_S."""
        self._check_control_plane()
        if not force and time.monotonic() - self._checked_at < INTERVAL_S:
            return
        self._checked_at = -math.inf
        states = self._run("systemctl", "show", "--property=ActiveState", "--value", *self._units).split()
        for unit, state in zip(self._units, states, strict=True):
            if state != "active":
                log = self._run("journalctl", "-u", unit, "-n", "20000", "-o", "cat", "--no-pager", "-q")
                raise build_exit_fault(unit.removeprefix("lab-"), log)
        self._checked_at = time.monotonic()

    def wait_ready(self, since: str, deadline: Deadline) -> None:
        """Wait as :meth:`lab.kubernetes.kubectl.Kubectl.wait_ready` does, but only while the components run."""
        while True:
            try:
                return self._kubectl.wait_ready(since, Deadline.after(5))
            except (CommandError, WaitTimeout):
                self.check_processes(force=True)
                if not deadline.remaining_s():
                    raise
                time.sleep(1)

    def _run(self, *argv: str) -> str:
        return self._host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout


def find_foreign_pods(pods: Sequence[JSON], objects: Collection[tuple[str, str]]) -> list[str]:
    """Describe the active pods that are not among ``objects`` (namespace, name) and were not created for one."""

    def is_own(metadata: JSON) -> bool:
        # Mirror pods and the pods of a controller have an owner, and a suffix after the object's name.
        return any(
            metadata["name"] == name or (metadata.get("ownerReferences") and metadata["name"].startswith(f"{name}-"))
            for namespace, name in objects
            if namespace == metadata["namespace"]
        )

    return [
        f"{pod['metadata']['namespace']}/{pod['metadata']['name']} ({read_status(pod).summarize()})"
        for pod in pods
        if not read_status(pod).is_finished
        and not is_own(pod["metadata"])
        and pod.get("spec", {}).get("schedulerName") != NO_SCHEDULER
    ]


def build_exit_fault(component: str, log: str) -> NodeFault:
    """Return the error for a component that exited, with the first lines of a panic or else the end of its log."""
    lines = [line[:300] for line in log.splitlines() if line.strip()]
    start = next((index for index, line in enumerate(lines) if CRASH.match(line)), -LOG_LINES)
    excerpt = "\n".join(lines[start:][:LOG_LINES]) or "(empty)"
    return NodeFault(
        f"{component} exited. Repeat the run; if it exits again, check the free memory and its log:\n{excerpt}"
    )
