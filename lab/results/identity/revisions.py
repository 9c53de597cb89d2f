"""Changes in what the lab does on a node that matter only to some experiments.

An attempt records the lab's revision. It belongs to an earlier release if a later change would have affected it, and
stays comparable otherwise. A change that affects every attempt of a stage increments the stage's version instead.
An attempt of a revision that is newer than this release is always set apart.
"""

from __future__ import annotations

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache

from lab.core.model import JSON, Stamp, sha256_text
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.kubernetes.client.status import ContainerStatus, read_status
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.observe.pods import has_readiness_probes
from lab.results.identity import hog_targets, recorded, surroundings
from lab.results.store import Attempt
from lab.stages.cpu import loads
from lab.stages.eviction.threshold import LONG_GRACE_S, select_threshold

SOURCES = "sources"
"""The key in an attempt's ``extra`` of :attr:`lab.experiment.model.Experiment.source_digest`."""
REVISION = "revision"
"""The key in an attempt's ``extra`` of the revision that measured it."""
WRITTEN_LOADS = 10
"""The first revision whose cpu stage runs the loads as they are written."""
STEADY_FILES = 10
"""The first revision whose eviction stages wait until the working sets of pods with files are steady."""
EVICTION_STAGES = ("eviction", "eviction-priority")
FILE_LOADS = ("dd of=/file ", "echo lab-write done")
"""Parts of the commands that earlier revisions gave a container with ``file_mib`` or ``write_mib``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class RevisionChange:
    """A change that ``revision`` introduced. ``before`` says what earlier revisions did."""

    revision: int
    name: str
    before: str
    affects: Callable[[Attempt, Experiment], bool]
    invalidates: bool = False
    """Whether an affected attempt is not about the user's pods. Reports warn, and ``--missing`` measures it again."""


def _deletes_gracefully(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a step deleted a pod whose grace period is longer than one second."""
    deleted: set[str] = set()
    for step in recorded.read_steps(attempt):
        deleted.update(to_tuple(step.get("delete")))
    if not deleted:
        return False
    pods = recorded.list_step_pods(attempt)
    specs = [pod["spec"] for pod in pods if pod["metadata"]["name"] in deleted]
    # A version that rejected the pod has no record of it, but belongs in the same table as the others.
    specs += [experiment.render_spec(name) for name in experiment.pods if name in deleted]
    return any(map(_has_grace_period, specs))


def _has_grace_period(spec: JSON) -> bool:
    seconds = spec.get("terminationGracePeriodSeconds")
    return seconds not in (0, 1)


def _waits_before_a_step(attempt: Attempt, experiment: Experiment) -> bool:
    return any(step.get("after") for step in recorded.read_steps(attempt))


def _sets_a_gate_for_the_control_plane(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the cell, or a step that replaces the control plane, has a gate without a component."""
    if any(gate.component is None for gate in attempt.cell.gates):
        return True
    for step in recorded.read_steps(attempt):
        change = _get_upgrade(step, "apiserver")
        if "=" in change and "@" not in change:
            return True
    return False


def _has_gates_from_two_sources(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the cell or an upgrade gives the kubelet a gate, and its configuration has further ones."""
    steps = recorded.read_steps(attempt)
    step_tables = [step.get("kubelet") or {} for step in steps]
    tables = [experiment.kubelet, *step_tables]
    if not any(table.get("featureGates") for table in tables):
        return False
    if any(gate.component in (None, "kubelet") for gate in attempt.cell.gates):
        return True
    return any("=" in _get_upgrade(step, "kubelet") for step in steps)


def _resizes_memory_limit(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a step waits for a resize that the kubelet refuses if the pod uses more memory."""
    for step in recorded.read_steps(attempt):
        limits = get_mapping(get_mapping(step, "resize"), "limits")
        if "memory" in limits and not step.get("wait") and step.get("until", "settled") == "settled":
            return True
    return False


def _has_post_start_hook(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a pod runs a postStart hook. Without real images, the lab removes hooks."""
    if not experiment.node.real_images:
        return False
    for name in experiment.pods:
        spec = experiment.render_spec(name)
        for container in list_containers(spec):
            if get_mapping(container, "lifecycle").get("postStart"):
                return True
    return False


def _submits_under_admission_objects(attempt: Attempt, experiment: Experiment) -> bool:
    if attempt.stage != dry_runs.STAGE_NAME:
        return False
    kinds = {obj.get("kind") for obj in dry_runs.list_objects(experiment)}
    return not kinds.isdisjoint(("ResourceQuota", "ValidatingAdmissionPolicy"))


def _ran_out_of_tries(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the cpu stage left a pod without a valid window. Other attempts have the same windows now."""
    if attempt.stage != "cpu":
        return False
    from lab.results.identity import cpu_windows

    return cpu_windows.ran_out_of_tries(attempt)


def _had_uneven_steal(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the cpu stage would now have repeated valid windows."""
    if attempt.stage != "cpu":
        return False
    from lab.results.identity import cpu_windows

    return cpu_windows.had_uneven_steal(attempt)


def may_have_same_sources(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether ``manifests/`` is unchanged, or the attempt is too old to tell."""
    return attempt.extra.get(SOURCES) in (None, experiment.source_digest)


def _had_foreign_policy(attempt: Attempt, experiment: Experiment) -> bool:
    """Only the files have the namespaces of the pods, so they must be those that were measured."""
    if not experiment.merges_namespaces or not may_have_same_sources(attempt, experiment):
        return False
    return surroundings.has_foreign_policy(attempt, experiment)


def _had_load_replaced(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the cpu stage ran its own load for a pod that has another."""
    if attempt.stage != "cpu" or experiment.load_error:
        return False
    cpus = int(attempt.environment.must_agree.get("vcpus", 0))
    for name in (loads.select_neighbour(experiment), *loads.select_pods(experiment)):
        if loads.is_default(experiment, name, cpus):
            continue
        digest = sha256_text(experiment.render(name, **loads.choose_load(experiment, name)))
        stored = attempt.stamp.inputs.get(f"manifest/{name}")
        if may_have_same_sources(attempt, experiment) or stored == digest:
            return True
    return False


def _needs_other_pressure(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the hog would now leave less memory, or wait longer for a soft threshold."""
    if attempt.stage not in EVICTION_STAGES:
        return False
    threshold = select_threshold(recorded.read_kubelet_config(attempt), experiment.node.memory_mib)
    return 0 < threshold.target_mib < 1000 or threshold.grace_s >= LONG_GRACE_S


def _had_higher_target(attempt: Attempt, experiment: Experiment) -> bool:
    return attempt.stage in EVICTION_STAGES and hog_targets.had_higher_target(attempt)


def _did_not_wait_for_files(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the hog may have started before the files of a pod were in its working set."""
    if attempt.stage not in EVICTION_STAGES or find_revision(attempt) >= STEADY_FILES:
        return False
    for pod in list_mappings(recorded.read_json(attempt, "raw/1-pods-before.json"), "items"):
        spec = get_mapping(pod, "spec")
        for container in list_containers(spec):
            command = " ".join(container.get("command", ()))
            if any(load in command for load in FILE_LOADS):
                return True
    return False


def _has_further_quotas(attempt: Attempt, experiment: Experiment) -> bool:
    if attempt.stage != "quota" or not experiment.select_objects("quota"):
        return False
    from lab.stages import quota

    return not quota.has_only_default_quota(experiment)


def _list_awaited(attempt: Attempt, state: str) -> list[ContainerStatus]:
    """Return the containers in all snapshots of the pods for which a step waited with ``pod NAME STATE``."""
    conditions: set[str] = set()
    for step in recorded.read_steps(attempt):
        conditions.update(str(step.get(key)) for key in ("after", "wait", "until"))
    if not any(condition.endswith(f" {state}") for condition in conditions):
        return []
    statuses: list[ContainerStatus] = []
    for pod in recorded.list_step_pods(attempt):
        if f"pod {pod['metadata']['name']} {state}" in conditions:
            statuses += read_status(pod).containers.values()
    return statuses


def _took_eviction_for_restart(attempt: Attempt, experiment: Experiment) -> bool:
    return any(status.restarts != status.written_restart_count for status in _list_awaited(attempt, "restarted"))


def _waited_beyond_the_phase(attempt: Attempt, experiment: Experiment) -> bool:
    """Without real images, a pod runs but is not ready only after one of its containers has ended."""
    if experiment.node.real_images:
        return False
    return any(status.terminations for status in _list_awaited(attempt, "Running"))


def _may_have_brief_states(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether the readiness of a pod in the steps stage depends on a probe, which can change it at any time."""
    if attempt.stage != "steps" or not experiment.node.real_images:
        return False
    return any(has_readiness_probes(experiment.render_spec(name)) for name in experiment.pods)


def _waited_in_vain(attempt: Attempt, experiment: Experiment) -> bool:
    """Report whether a step failed beside a running pod with an ended container, or without ``generation``."""
    for name in attempt.files:
        if attempt.stage == "steps" and name.endswith("-problem.txt"):
            snapshot = recorded.read_json(attempt, name.replace("-problem.txt", "-pods.json"))
            return any(map(_could_not_settle, list_mappings(snapshot, "items")))
    return False


def _could_not_settle(pod: JSON) -> bool:
    status = read_status(pod)
    has_ended = any(container.state.terminated for container in status.container_statuses)
    return status.phase == "Running" and (has_ended or "generation" not in pod["metadata"])


def _get_upgrade(step: JSON, component: str) -> str:
    """Return the version or feature gate that a step gives a component; empty if there is none."""
    changes: dict[str, str] = step.get("upgrade") or {}
    return changes.get(component, "")


CHANGES = (
    RevisionChange(
        revision=2,
        name="delete",
        before="`delete` gave a pod one second instead of its grace period",
        affects=_deletes_gracefully,
    ),
    RevisionChange(
        revision=2,
        name="after",
        before="a step did not include the kills and evictions during its `after`",
        affects=_waits_before_a_step,
    ),
    RevisionChange(
        revision=3,
        name="gates",
        before="the scheduler and the controller manager were not given the feature gates",
        affects=_sets_a_gate_for_the_control_plane,
    ),
    RevisionChange(
        revision=3,
        name="featureGates",
        before="the cell's feature gates replaced those in the kubelet's configuration",
        affects=_has_gates_from_two_sources,
    ),
    RevisionChange(
        revision=4,
        name="resize",
        before="a step waited until its deadline for a resize that the kubelet had refused",
        affects=_resizes_memory_limit,
    ),
    RevisionChange(
        revision=4,
        name="postStart",
        before="the lab kept waiting for a pod that was in its postStart hook",
        affects=_has_post_start_hook,
    ),
    RevisionChange(
        revision=5,
        name="windows",
        before="the cpu stage allowed less other work, and did not wait for a quiet machine",
        affects=_ran_out_of_tries,
    ),
    RevisionChange(
        revision=6,
        name="restarted",
        before="an eviction ended a wait for a restart",
        affects=_took_eviction_for_restart,
    ),
    RevisionChange(
        revision=6,
        name="Running",
        before="a wait for the phase Running also waited until all containers were ready",
        affects=_waited_beyond_the_phase,
    ),
    RevisionChange(
        revision=7,
        name="steal",
        before="the cpu stage did not repeat windows in which one pod had more CPU steal time than another",
        affects=_had_uneven_steal,
    ),
    RevisionChange(
        revision=8,
        name="changes",
        before="the steps stage saw the status of a pod only at the end of each step",
        affects=_may_have_brief_states,
    ),
    RevisionChange(
        revision=9,
        name="admission",
        before="the dry-run stage did not wait until a quota or a validating admission policy applied",
        affects=_submits_under_admission_objects,
    ),
    RevisionChange(
        revision=WRITTEN_LOADS,
        name="loads",
        before="the cpu stage replaced the written loads with one busy process, and one per CPU in the neighbour",
        affects=_had_load_replaced,
        invalidates=True,
    ),
    RevisionChange(
        revision=10,
        name="threshold",
        before="the eviction stages left 1000 MiB available for at most four minutes, whatever the threshold",
        affects=_needs_other_pressure,
    ),
    RevisionChange(
        revision=10,
        name="quotas",
        before="the quota stage did not wait until your own quotas applied",
        affects=_has_further_quotas,
    ),
    RevisionChange(
        revision=11,
        name="files",
        before="the eviction stages did not wait until the working set of a pod with files was steady",
        affects=_did_not_wait_for_files,
    ),
    RevisionChange(
        revision=11,
        name="namespaces",
        before="a LimitRange or ResourceQuota applied to all pods, whatever their namespaces",
        affects=_had_foreign_policy,
        invalidates=True,
    ),
    RevisionChange(
        revision=11,
        name="helpers",
        before="your policies also applied to the lab's own pods",
        affects=surroundings.had_policy_on_helper,
        invalidates=True,
    ),
    RevisionChange(
        revision=11,
        name="shelter",
        before="the lab's own pods ran in the namespace of your LimitRanges and quotas",
        affects=surroundings.shared_policy_with_helper,
    ),
    RevisionChange(
        revision=12,
        name="target",
        before="the hog left more memory available, so the kubelet saw a smaller shortage or none",
        affects=_had_higher_target,
    ),
    RevisionChange(
        revision=13,
        name="tolerations",
        before="the pod of a DaemonSet lacked the tolerations that its controller adds",
        affects=surroundings.ran_daemon_set,
        invalidates=True,
    ),
    RevisionChange(
        revision=13,
        name="security",
        before="the Pod Security labels of a Namespace did not apply to its pods",
        affects=surroundings.ran_secured_pod,
        invalidates=True,
    ),
    RevisionChange(
        revision=14,
        name="objects",
        before="a pod of a kube-* namespace did not find the objects of that namespace that it refers to",
        affects=surroundings.left_object_behind,
        invalidates=True,
    ),
    RevisionChange(
        revision=14,
        name="settled",
        before="a step waited until its deadline for an ended container, or for resources that no status reports",
        affects=_waited_in_vain,
    ),
)
CURRENT = 14


def find_revision(attempt: Attempt) -> int:
    """Return the revision that measured an attempt. Revision 2 did not record its number, but added the sources."""
    if REVISION in attempt.extra:
        return int(attempt.extra[REVISION])
    return 2 if SOURCES in attempt.extra else 1


@cache
def _describe_unknown(revision: int) -> RevisionChange:
    """Return a change that stands for those of a newer release. This one cannot tell which attempts they affect."""
    return RevisionChange(
        revision=revision,
        name="unknown",
        before=f"stages behave as in revision {revision}, which is newer than this lab, so consider updating it",
        affects=lambda _attempt, _experiment: True,
    )


def list_missed_changes(attempt: Attempt, experiment: Experiment) -> tuple[RevisionChange, ...]:
    """Return the changes because of which this release would measure an attempt differently."""
    revision = find_revision(attempt)
    if revision > CURRENT:
        return (_describe_unknown(revision),)
    later = [change for change in CHANGES if change.revision > revision]
    return tuple(change for change in later if change.affects(attempt, experiment))


def mark_changes(stamp: Stamp, missed_changes: Sequence[RevisionChange]) -> Stamp:
    """Return a stamp that differs from those of the releases that have these changes."""
    marks = {f"behaviour/{change.name}": change.before for change in missed_changes}
    return Stamp(inputs={**stamp.inputs, **marks})
