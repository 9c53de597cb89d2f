"""The node check: verifies what every stage relies on, so that a faulty node causes an error and never a verdict.

It runs after the installation, every step and every stage. The components must run, the journal be readable, and every
pod be known to the lab. ``/var/lib`` needs STAGE_DISK_MIB above the eviction threshold of k3s; if the pods write files,
that is checked only at the start. A local node also fails if this machine's cache disk, or the ``/dev/shm`` that holds
its memory, has been nearly full.
"""

import math
import time
from collections.abc import Callable, Collection, Sequence

from lab.core.model import JSON, CommandError, ComponentExit, ComponentRefusal, NodeFault, WaitTimeout
from lab.experiment.model import Experiment
from lab.experiment.substitution.table import NO_SCHEDULER
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.client.status import Status, read_status
from lab.kubernetes.contract import advise_disk_thresholds
from lab.kubernetes.health.component_log import (
    build_exit_error,
    explain_delay,
    explain_exit,
    find_crash,
    find_last_error,
    find_refusal,
)
from lab.nodes import disk, journal
from lab.nodes.host import Command, Deadline, Host

CHECK_INTERVAL_S = 3.0
STAGE_DISK_MIB = 200
K3S_CONTAINERD_LOG = "/var/lib/rancher/k3s/agent/containerd/containerd.log"
"""The containerd of k3s logs only to this file."""


class NodeCheck:
    """Checks a cluster whose components have been started. Every method raises NodeFault.

    ``units`` are its systemd units on the node, the kubelet's first. ``check_control_plane`` checks the processes
    and disks outside the node. ``stopped_units`` are known not to run; the caller may add to it at any time.
    """

    def __init__(
        self,
        host: Host,
        kubectl: Kubectl,
        units: Sequence[str],
        check_control_plane: Callable[[], None] = lambda: None,
        stopped_units: Collection[str] = (),
    ) -> None:
        self._host = host
        self._kubectl = kubectl
        self._units = units
        self._stopped_units = stopped_units
        self._check_control_plane = check_control_plane
        self._checked_at = time.monotonic()

    def check_node(self, experiment: Experiment, *, is_fresh: bool = False) -> None:
        """Check everything. ``is_fresh`` means that no pod of the experiment has run yet."""
        self.check_processes(force=True)
        # Evictions are read from the kubelet's log.
        journal.find_end(self._host, self._units[0])
        # A full disk is the subject of some experiments.
        needs_disk = is_fresh or not experiment.writes_to_disk
        if needs_disk:
            reason = disk.explain_shortage(self._host, STAGE_DISK_MIB)
            if reason:
                advice = "" if is_fresh else advise_on_full_disk(experiment)
                raise NodeFault(f"the node's disk is too full: {reason}{advice}")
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
        """Check that no component has exited. Unless forced, ask the node at most once per CHECK_INTERVAL_S."""
        self._check_control_plane()
        if not force and time.monotonic() - self._checked_at < CHECK_INTERVAL_S:
            return
        self._checked_at = -math.inf
        states = _read_property(self._host, "ActiveState", *self._units).split()
        for unit, state in zip(self._units, states, strict=True):
            if state != "active" and unit not in self._stopped_units:
                raise _build_exit_fault(self._host, unit)
        self._checked_at = time.monotonic()

    def read_clock_s(self) -> float:
        """Return the node's monotonic clock, which stands still while its machine is suspended."""
        return float(_run(self._host, "python3", "-S", "-c", "import time; print(time.monotonic())"))

    def wait_ready(
        self, since: str, deadline: Deadline, observe: Callable[[Status], None] = lambda status: None
    ) -> None:
        """Wait as :meth:`lab.kubernetes.client.kubectl.Kubectl.wait_ready` does, but only while the components run."""
        while True:
            try:
                return self._kubectl.wait_ready(since, Deadline.after(5), observe)
            except (CommandError, WaitTimeout) as error:
                self.check_processes(force=True)
                if not deadline.remaining_s():
                    unit = self._units[0]
                    cause = explain_delay(_name_component(unit), read_log(self._host, unit))
                    raise WaitTimeout(f"{cause}\n{error}") from error
                time.sleep(1)


def advise_on_full_disk(experiment: Experiment) -> str:
    """Return the sentence to append to an error if the pods have filled the disk, which a default kubelet prevents."""
    if "evictionHard" in experiment.kubelet:
        return ""
    remedy = advise_disk_thresholds(has_article_threshold=any(step.press for step in experiment.steps))
    return f". To have the kubelet evict pods first, as a default one does, {remedy}"


def start_units(host: Host, command: Command, units: Sequence[str]) -> str:
    """Run a command that starts systemd units and return its output. If a unit fails, raise NodeFault with its log."""
    try:
        return host.run(command).stdout
    except CommandError as error:
        for unit in units:
            # A unit that was never started, or was stopped, has no failure to explain.
            if _read_property(host, "Result", unit).strip() != "success":
                raise _build_exit_fault(host, unit) from error
        raise


def _build_exit_fault(host: Host, unit: str) -> ComponentExit:
    component = _name_component(unit)
    log = read_log(host, unit)
    if find_crash(log):
        return build_exit_error(component, log)
    message = explain_exit(component, log)
    if unit == "k3s" and "containerd" in message:
        command = Command(argv=("tail", "--lines=2000", K3S_CONTAINERD_LOG), repeatable=True, check=False)
        containerd_log = host.run(command).stdout
        if find_crash(containerd_log):
            return build_exit_error("containerd", containerd_log)
        if error := find_last_error(containerd_log):
            message += f"\nThe last error of its containerd: {error}"
    if refusal := find_refusal(log):
        return ComponentRefusal(message, component, refusal)
    return ComponentExit(message)


def _name_component(unit: str) -> str:
    return unit.removeprefix("lab-")


def read_log(host: Host, unit: str) -> str:
    # The last lines of a unit that has just exited may not have been written yet.
    host.run(Command(argv=("journalctl", "--sync"), timeout_s=90, repeatable=True, check=False))
    argv = ("journalctl", "--unit", unit, "--lines=20000", "--output=cat", "--all", "--no-pager", "--quiet")
    return journal.run_reader(host, Command(argv=argv, timeout_s=90, repeatable=True)).stdout


def _read_property(host: Host, name: str, *units: str) -> str:
    return _run(host, "systemctl", "show", f"--property={name}", "--value", *units)


def _run(host: Host, *argv: str) -> str:
    return host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout


def find_foreign_pods(pods: Sequence[JSON], objects: Collection[tuple[str, str]]) -> list[str]:
    """Describe the active pods that are not among ``objects`` (namespace, name) and were not created for one."""
    descriptions = []
    for pod in pods:
        status = read_status(pod)
        if status.is_finished:
            continue
        metadata = pod["metadata"]
        if _is_own(metadata, objects):
            continue
        if pod.get("spec", {}).get("schedulerName") == NO_SCHEDULER:
            continue
        descriptions.append(f"{metadata['namespace']}/{metadata['name']} ({status.summarize()})")
    return descriptions


def _is_own(metadata: JSON, objects: Collection[tuple[str, str]]) -> bool:
    for namespace, name in objects:
        if namespace != metadata["namespace"]:
            continue
        if metadata["name"] == name:
            return True
        # Mirror pods and the pods of a controller have an owner, and a suffix after the object's name.
        if metadata.get("ownerReferences") and metadata["name"].startswith(f"{name}-"):
            return True
    return False
