"""List the changes in how the lab measures, and find the stored measurements that each change affects.

The lab's *revision* is a number that grows with these changes, and every measurement records it. For example, revision
13 added tolerations to the pods of DaemonSets. An earlier measurement with such a pod is not comparable with new
measurements, but this change does not affect any other measurement.

A change that affects every measurement of a stage is not listed here; it increments the stage's version instead.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import cache

from lab.core.model import JSON, Stamp, sha256_text
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.kubernetes.client.status import ContainerStatus, read_status
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.parsers.pods import has_readiness_probes
from lab.results import recorded
from lab.results.earlier import (
    article_quota,
    hog_targets,
    idle_neighbours,
    retyped_values,
    surroundings,
    workload_checks,
)
from lab.results.store import Attempt
from lab.stages.cpu import loads
from lab.stages.eviction.threshold import LONG_GRACE_S, select_threshold
lazy from lab.results.earlier import cpu_windows
lazy from lab.stages import quota

SOURCES = "sources"
"""The key in ``Attempt.extra`` that holds the hash of the experiment's ``manifests/`` folder."""
REVISION = "revision"
"""The key in ``Attempt.extra`` that holds the revision of the lab's measuring method, such as 14.

The revision is a counter that increases when the lab changes how it measures.
"""
FIRST_WITH_WRITTEN_LOADS = 10
"""The first revision of the lab's measuring method whose cpu stage runs the load that is written in cases.toml.

A pod's load is, for example, its number of busy processes or the memory that it allocates.
"""
FIRST_WITH_STEADY_FILES = 10
"""The first revision of the lab's measuring method that waits for a steady working set before it causes evictions.

The wait applies to pods that write files, whose working set keeps growing for a while.
"""
FIRST_WITH_OWN_NAMESPACES = 15
"""The first revision of the lab's measuring method that creates a pod in the namespace that its manifest names."""
FIRST_WITH_KUBECTL_VALUES = 16
"""The first revision of the lab's measuring method that reads and writes the values of a manifest as kubectl does."""
FIRST_WITHOUT_GUESSES = 16
"""The first revision of the lab's measuring method that asks where a manifest without a namespace belongs.

It also submits the workload of a pod, and lets a pod that an ``exec`` step enters keep its network and its token.
"""
FIRST_WITH_IDLE_NEIGHBOURS = 16
"""The first revision of the lab's measuring method in which a neighbour with a written ``busy = 0`` sleeps."""
EVICTION_STAGES = ("eviction", "eviction-priority")
FILE_LOADS = ("dd of=/file ", "echo lab-write done")
"""Substrings that identify the command of a container that writes files.

They are used to find old eviction results that did not wait until such a container's working set was steady.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class RevisionChange:
    """A change in how the lab measures, such as adding a DaemonSet's tolerations to its pod.

    ``revision`` is the version number that the lab's measuring method got with this change. ``before`` describes the
    earlier behaviour, as in "the pod of a DaemonSet lacked the tolerations". ``affects`` returns whether the change
    would have made a difference to a given stored measurement.
    """

    revision: int
    name: str
    before: str
    affects: Callable[[Attempt, Experiment], bool]
    invalidates: bool = False
    """Whether this change to the lab corrected a fault that made pods run differently from how the user wrote them.

    If so, reports warn about each affected measurement, and `lab run --missing` measures the stage again.
    """


def _deletes_gracefully(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the experiment deleted a pod whose termination grace period is longer than one second.

    If so, the first releases of the lab cut that period short, because they gave every deleted pod only one second.
    """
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
    """Return whether a stored measurement set a feature gate that applies to the whole control plane.

    For example, ``NAME=false`` counts, but ``NAME=false@kubelet`` does not. The gate can come from the command line, or
    from a step that upgrades the API server.
    """
    if any(gate.component is None for gate in attempt.cell.gates):
        return True
    for step in recorded.read_steps(attempt):
        change = _get_upgrade(step, "apiserver")
        if "=" in change and "@" not in change:
            return True
    return False


def _has_gates_from_two_sources(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a stored measurement set the kubelet's feature gates in two places at once.

    One place is ``featureGates`` in the kubelet configuration of the experiment or of a step. The other place is a flag
    such as ``--gate NAME=false``, or a step such as ``upgrade = { kubelet = "NAME=false" }``.
    """
    steps = recorded.read_steps(attempt)
    step_tables = [step.get("kubelet") or {} for step in steps]
    tables = [experiment.kubelet, *step_tables]
    if not any(table.get("featureGates") for table in tables):
        return False
    if any(gate.component in (None, "kubelet") for gate in attempt.cell.gates):
        return True
    return any("=" in _get_upgrade(step, "kubelet") for step in steps)


def _resizes_memory_limit(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a step changed a pod's memory limit in place, and then waited for the resize to finish.

    The kubelet refuses such a resize if the pod uses more memory than the new limit.
    """
    for step in recorded.read_steps(attempt):
        limits = get_mapping(get_mapping(step, "resize"), "limits")
        if "memory" in limits and not step.get("wait") and step.get("until", "settled") == "settled":
            return True
    return False


def _has_post_start_hook(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether any pod of the experiment runs a postStart hook.

    The answer is False if the pods run the lab's busybox image, because the lab then removes their hooks.
    """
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
    """Return whether ``attempt`` is a cpu measurement that gave up on at least one pod after three invalid tries."""
    if attempt.stage != "cpu":
        return False
    return cpu_windows.ran_out_of_tries(attempt)


def _had_uneven_steal(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether ``attempt`` is a cpu measurement in which one pod met clearly more CPU steal time than another."""
    if attempt.stage != "cpu":
        return False
    return cpu_windows.had_uneven_steal(attempt)


def may_have_same_sources(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether the files in the experiment's ``manifests/`` may be unchanged since a stored measurement.

    If the measurement recorded no digest of that folder, a change cannot be detected and the answer is True.
    """
    return attempt.extra.get(SOURCES) in (None, experiment.source_digest)


def _had_foreign_policy(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether an old measurement may have applied a LimitRange or quota to the wrong pods.

    Old releases of the lab put all pods and policies into one namespace. A result does not record the original
    namespaces, so this function reads them from the current manifests. If those have been edited since, it cannot tell,
    and returns False.
    """
    if not experiment.places_pods or not may_have_same_sources(attempt, experiment):
        return False
    return surroundings.has_foreign_policy(attempt, experiment)


def _had_load_replaced(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether an old cpu measurement ignored the load that the user had set for a pod.

    A load is, for example, a number of busy processes or an amount of memory to allocate. Earlier releases of the lab
    always ran just one busy process in each measured pod.
    """
    if attempt.stage != "cpu" or experiment.load_error:
        return False
    cpus = int(attempt.environment.must_agree.get("vcpus", 0))
    for name in (*loads.select_neighbours(experiment), *loads.select_pods(experiment)):
        if loads.is_default(experiment, name, cpus):
            continue
        digest = sha256_text(experiment.render(name, **loads.choose_load(experiment, name)))
        stored = attempt.stamp.inputs.get(f"manifest/{name}")
        if may_have_same_sources(attempt, experiment) or stored == digest:
            return True
    return False


def _needs_other_pressure(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a stored eviction measurement needed more or longer memory pressure than the lab applied.

    Earlier releases of the lab filled the node until 1000 MiB remained, and held that level for at most four minutes.
    That is not enough for a low eviction threshold, or for a soft threshold with a grace period of four minutes or
    more.
    """
    if attempt.stage not in EVICTION_STAGES:
        return False
    threshold = select_threshold(recorded.read_kubelet_config(attempt), experiment.node.memory_mib)
    return 0 < threshold.target_mib < 1000 or threshold.grace_s >= LONG_GRACE_S


def _had_higher_target(attempt: Attempt, experiment: Experiment) -> bool:
    return attempt.stage in EVICTION_STAGES and hog_targets.had_higher_target(attempt)


def _did_not_wait_for_files(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether an old eviction measurement failed to wait for the working set of a file-writing pod to settle.

    The page cache of the pod's files may not yet have counted towards that working set.
    """
    if attempt.stage not in EVICTION_STAGES or find_revision(attempt) >= FIRST_WITH_STEADY_FILES:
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
    return not quota.has_only_default_quota(experiment)


def _list_awaited(attempt: Attempt, state: str) -> list[ContainerStatus]:
    """Return the recorded container statuses of each pod that the experiment expected to reach ``state``.

    For example, a step in cases.toml says ``until = "pod web Running"``. For the state ``Running``, the result then has
    every recorded status of the containers of ``web``.
    """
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
    """Return whether an old measurement may have waited too long for a pod with a terminated container.

    If an experiment asked to wait until a pod was Running, early releases of the lab waited until it was also Ready. A
    pod with a terminated container is not Ready. This check covers only pods with the lab's busybox image.
    """
    if experiment.node.real_images:
        return False
    return any(status.terminations for status in _list_awaited(attempt, "Running"))


def _may_have_brief_states(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether a pod of the ``steps`` stage had a readiness probe, and so may have been briefly ready or unready.

    Earlier releases of the lab read a pod's status only at the end of each step, and could miss such a state.
    """
    if attempt.stage != "steps" or not experiment.node.real_images:
        return False
    return any(has_readiness_probes(experiment.render_spec(name)) for name in experiment.pods)


def _waited_in_vain(attempt: Attempt, experiment: Experiment) -> bool:
    """Return whether an old measurement may have timed out because of a fault in how the lab waited for pods.

    Early releases never regarded a Running pod as settled if it had a terminated container, or had no
    ``metadata.generation``. This function looks for such a pod in the output of a measurement that failed.
    """
    for name in attempt.files:
        if attempt.stage == "steps" and name.endswith("-problem.txt"):
            snapshot = recorded.read_json(attempt, name.replace("-problem.txt", "-pods.json"))
            return any(map(_could_not_settle, list_mappings(snapshot, "items")))
    return False


def _could_not_settle(pod: JSON) -> bool:
    status = read_status(pod)
    has_ended = any(container.state.terminated for container in status.container_statuses)
    return status.phase == "Running" and (has_ended or "generation" not in pod["metadata"])


def _sent_other_values(attempt: Attempt, experiment: Experiment) -> bool:
    return retyped_values.had_other_values(attempt, experiment, is_unedited=may_have_same_sources(attempt, experiment))


def _get_upgrade(step: JSON, component: str) -> str:
    """Return what an entry of ``[[steps]]`` in cases.toml changes in a component such as the kubelet.

    The change is a new version, such as ``v1.37.1``, or a feature gate setting, such as ``NAME=false``. Return an empty
    string if the step does not change that component.
    """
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
        revision=FIRST_WITH_WRITTEN_LOADS,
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
    RevisionChange(
        revision=FIRST_WITH_OWN_NAMESPACES,
        name="placement",
        before="pods and objects ran in the namespace lab, whichever they named",
        affects=surroundings.depends_on_namespaces,
    ),
    RevisionChange(
        revision=FIRST_WITH_KUBECTL_VALUES,
        name="values",
        before='a value such as "Y", 12:30 or an emoji could change on its way to the API server',
        affects=_sent_other_values,
        invalidates=True,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="guess",
        before="the lab guessed the namespace of a manifest that names none",
        affects=surroundings.had_guessed_namespace,
        invalidates=True,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="references",
        before="all pods ran in the namespace lab if a manifest or a step referred to it",
        affects=surroundings.refers_to_lab,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="workloads",
        before="the API server judged only the pod of a workload, without its owner",
        affects=workload_checks.had_unjudged_workload,
        invalidates=True,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="finalizers",
        before="on k3s, the deletion of a Namespace did not wait for its finalizers",
        affects=surroundings.deleted_namespace_on_k3s,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="exec",
        before="a pod that an exec step entered had the node's network, and no API token",
        affects=surroundings.entered_shared_network,
        invalidates=True,
    ),
    RevisionChange(
        revision=FIRST_WITHOUT_GUESSES,
        name="quota",
        before="the article's quota applied beside those of the experiment",
        affects=article_quota.has_omitted_quota,
    ),
    RevisionChange(
        revision=FIRST_WITH_IDLE_NEIGHBOURS,
        name="idle",
        before="a neighbour with busy = 0 kept every CPU busy",
        affects=lambda attempt, experiment: bool(idle_neighbours.list_kept_busy(attempt, experiment)),
        invalidates=True,
    ),
)
CURRENT = 16


def find_revision(attempt: Attempt) -> int:
    """Return the revision of the measuring method with which a stored measurement was made, such as 14.

    The oldest measurements did not record a revision. They count as revision 2 if they have a hash of ``manifests/``,
    and otherwise as revision 1.
    """
    if REVISION in attempt.extra:
        return int(attempt.extra[REVISION])
    return 2 if SOURCES in attempt.extra else 1


@cache
def _describe_unknown(revision: int) -> RevisionChange:
    """Return a placeholder for the changes of a ``revision`` that is newer than this release of the lab.

    This release cannot know those changes, so the placeholder counts as affecting every measurement.
    """
    return RevisionChange(
        revision=revision,
        name="unknown",
        before=f"stages behave as in revision {revision}, which is newer than this lab, so consider updating it",
        affects=lambda _attempt, _experiment: True,
    )


def list_missed_changes(attempt: Attempt, experiment: Experiment) -> tuple[RevisionChange, ...]:
    """Return each change to the lab's measuring method that makes a stored measurement incomparable with a new one."""
    revision = find_revision(attempt)
    if revision > CURRENT:
        return (_describe_unknown(revision),)
    later = [change for change in CHANGES if change.revision > revision]
    return tuple(change for change in later if change.affects(attempt, experiment))


def mark_changes(stamp: Stamp, missed_changes: Sequence[RevisionChange]) -> Stamp:
    """Return a copy of a measurement's stamp (its recorded inputs) with a marker for each of ``missed_changes``.

    Those are changes to the lab that were made after the measurement and that affect it. A marker, such as
    ``behaviour/tolerations``, makes the stamp differ from a new measurement's, so that reports do not mix the two.
    """
    marks = {f"behaviour/{change.name}": change.before for change in missed_changes}
    return Stamp(inputs={**stamp.inputs, **marks})
