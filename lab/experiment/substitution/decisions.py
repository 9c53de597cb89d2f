"""The measured values that the rows of the substitution table decide, and what the user can do about it.

A row *decides* a value if the value may be different without that row. For example, removing a readiness probe decides
``pod.ready``, so a verdict that reads it is UNKNOWN. See :mod:`lab.claims.stand_ins`.
"""

from collections.abc import Callable
from dataclasses import dataclass, replace

from lab.experiment.substitution.edited import EditedPod, SubstitutionEffect
from lab.experiment.substitution.needs import TOKEN_CONFIG_MAP, find_references
from lab.experiment.substitution.scheduling import is_constrained
from lab.experiment.substitution.values import (
    ADDRESS,
    ANSWER,
    COMMAND,
    CONTAINER_SETTINGS,
    EVICTIONS,
    EXISTENCE,
    EXIT,
    FROM_RESOURCES,
    NODE_ROOM,
    OOM_KILLS,
    ORDERS,
    OUTCOME,
    PHASE,
    QUOTA,
    READINESS,
    RESTARTS,
    ROOM,
    RUNNING,
    SCHEDULING,
    SHORTAGE,
    SHUTDOWN,
    STARTED,
    USAGE,
    WRITE,
)
from lab.manifest.workloads import get_mapping, list_mappings

Condition = Callable[[EditedPod], bool]
USE_REAL_IMAGES = "set real_images = true in [node]"
KEEP_A_CLUSTER = "apply the manifests to the cluster that `lab try manifests/ --keep --provider local` starts"
ONLY_YOUR_CLUSTER = "only your own cluster can tell"


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """Values that a stand-in decides. ``action`` follows the words "the lab".

    ``applies`` is asked once for each container that notices the row, with a pod that has only this container.
    """

    values: frozenset[str]
    action: str
    remedy: str
    applies: Condition = lambda pod: True
    needs_node: bool = True
    """Whether it decides nothing about a pod that the scheduler or the kubelet has kept off the node."""
    ends_with_load: bool = False
    """Whether it decides nothing about a container with a load, which is the user's choice of a program."""

    def list_containers(self, pod: EditedPod, effect: SubstitutionEffect) -> list[str]:
        """Return the containers through which a row with this effect decides the values."""
        if self.needs_node and not pod.state.is_on_node:
            return []
        reached = {name: pod.select_container(name) for name in pod.container_names if effect.reaches(name)}
        return [name for name, part in reached.items() if self._applies_to(part)]

    def _applies_to(self, container: EditedPod) -> bool:
        return self.applies(container) and not (self.ends_with_load and container.has_load)


def _affect_programs(action: str, remedy: str, applies: Condition = lambda pod: True) -> tuple[Decision, ...]:
    """Declare a change that ``exec`` sees, and that the pod's own program may notice, but the lab's does not."""
    return (
        Decision(values=COMMAND, action=action, remedy=remedy, applies=applies),
        Decision(
            values=OUTCOME, action=action, remedy=remedy, applies=lambda pod: pod.runs_own_program and applies(pod)
        ),
    )


def _cause_crashes(action: str, remedy: str, applies: Condition = lambda pod: True) -> Decision:
    """Declare the lack of something that a program may need. A program that works has not needed it."""
    return Decision(
        values=OUTCOME,
        action=action,
        remedy=remedy,
        applies=lambda pod: pod.state.has_failed and pod.runs_own_program and applies(pod),
    )


def _cause_failures(action: str, remedy: str) -> tuple[Decision, ...]:
    """Declare the lack of something that a program or the command of an ``exec`` may need."""
    command = Decision(values=COMMAND, action=action, remedy=remedy, applies=lambda pod: pod.state.has_failed_command)
    return command, _cause_crashes(action, remedy)


def _remove(
    what: str,
    path: str,
    values: frozenset[str],
    applies: Condition = lambda pod: True,
    *,
    ends_with_load: bool = False,
) -> Decision:
    return Decision(
        values=values,
        action=f"removes the {what} of {{pods}}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.sets(*path.split(".")) and applies(pod),
        ends_with_load=ends_with_load,
    )


def _has_lost_grace_period(pod: EditedPod) -> bool:
    key = "terminationGracePeriodSeconds"
    return bool(pod.original.get(key) != 0 and pod.substituted.get(key) == 0)


def _has_lost_network(pod: EditedPod) -> bool:
    return bool(pod.substituted.get("hostNetwork") and not pod.original.get("hostNetwork"))


def _has_lost_restart(pod: EditedPod) -> bool:
    if all(container.get("restartPolicy") for container in pod.containers):
        return False
    return pod.substituted.get("restartPolicy") == "Never" and not pod.state.exited.isdisjoint(pod.container_names)


def _would_run_again(pod: EditedPod) -> bool:
    """Return whether a cluster would have restarted a container before this step."""
    return not pod.state.exited_earlier.isdisjoint(pod.container_names) and _has_lost_restart(pod)


def _could_be_killed_again(pod: EditedPod) -> bool:
    return _would_run_again(pod) and not pod.state.is_stopping


def _has_lost_objects(pod: EditedPod) -> bool:
    """Return whether the pod has required a ConfigMap or a Secret that it no longer refers to."""
    kept = {(kind, name) for kind, name, _ in find_references(pod.substituted)} | {TOKEN_CONFIG_MAP}
    required = {(kind, name) for kind, name, source in find_references(pod.original) if not source.get("optional")}
    return not required <= kept


def _precedes_containers(pod: EditedPod) -> bool:
    """An init container that is not a sidecar has exited before its pod runs, and then uses no memory."""
    return not pod.original["containers"] and pod.runs_to_completion(pod.container_names[0])


def _has_own_runtime(pod: EditedPod) -> bool:
    """A bare spec.overhead gets a RuntimeClass of the lab, which stands for no other runtime."""
    name = str(pod.original.get("runtimeClassName"))
    return not name.startswith("lab-")


def _may_lack_write_access(pod: EditedPod) -> bool:
    """Anyone can write to an emptyDir. A new persistent volume usually belongs to root, unless there is an fsGroup.

    Only the manifest is checked, not the ``USER`` of the image.
    """
    context = dict(get_mapping(pod.original, "securityContext"))
    for container in pod.containers:
        context |= get_mapping(container, "securityContext")
    return "fsGroup" not in context and bool(context.get("runAsUser") or context.get("runAsNonRoot"))


def limits_ephemeral_storage(pod: EditedPod) -> bool:
    """Return whether a container has that limit. An emptyDir counts against it, and a persistent volume does not."""
    return pod.sets("resources", "limits", "ephemeral-storage")


def _limits_disk(pod: EditedPod) -> bool:
    """The kubelet evicts a pod for files above such a limit, also after their writer has exited."""
    volumes = list_mappings(pod.original, "volumes")
    return limits_ephemeral_storage(pod) or any("sizeLimit" in get_mapping(volume, "emptyDir") for volume in volumes)


def _decide_runtime(action: str, applies: Condition) -> tuple[Decision, ...]:
    """A sandboxed runtime has its own kernel, which holds the containers' cgroups and processes."""
    values = CONTAINER_SETTINGS | USAGE | OOM_KILLS
    decision = Decision(values=values, action=action, remedy=ONLY_YOUR_CLUSTER, applies=applies)
    return (decision, *_affect_programs(action, ONLY_YOUR_CLUSTER, applies))


def _omit_reference(
    kind: str, field: str, row: str, of_answer: frozenset[str], on_node: frozenset[str]
) -> tuple[Decision, ...]:
    """Declare that a pod loses its reference to an object. The API server refuses a pod whose object is absent."""

    def applies(pod: EditedPod) -> bool:
        return any(name.startswith(field) for name in pod.effects[row].names)

    action = f"runs {{pods}} without the {kind}"
    remedy = f"add the {kind} to manifests/"
    return (
        Decision(values=ANSWER | of_answer, action=action, remedy=remedy, applies=applies, needs_node=False),
        Decision(values=RUNNING | on_node, action=action, remedy=remedy, applies=applies),
    )


NOTHING: tuple[Decision, ...] = ()
ACCOUNT = (
    *_omit_reference("ServiceAccount", "serviceAccount", "service-account", frozenset(), frozenset()),
    *_affect_programs(
        "runs {pods} without the ServiceAccount",
        "add the ServiceAccount to manifests/",
        lambda pod: pod.substituted.get("automountServiceAccountToken") is not False,
    ),
)
PRIORITY = _omit_reference(
    "PriorityClass",
    "priorityClassName",
    "priority-class",
    QUOTA | SCHEDULING,
    EVICTIONS | SHORTAGE | {"stage.critical_last"},
)
RUNTIME = (
    *_omit_reference(
        "RuntimeClass", "runtimeClassName", "runtime-class", QUOTA, frozenset({"pod.pod", "stage.parents"})
    ),
    *_decide_runtime("runs {pods} on runc", _has_own_runtime),
)
HANDLER_DECISION = _decide_runtime("runs {pods} on runc", lambda pod: pod.effects["runtime-handler"].names != ("runc",))
REPLACE_PROGRAM = "replaces the program of {pods}"


def _replace_program(values: frozenset[str], applies: Condition = lambda pod: True) -> Decision:
    return Decision(
        values=values,
        action=REPLACE_PROGRAM,
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.has_program and applies(pod),
        ends_with_load=True,
    )


PROGRAM = (
    _replace_program(OUTCOME | SHUTDOWN | USAGE | OOM_KILLS),
    _replace_program(SHORTAGE | (EVICTIONS - ORDERS), lambda pod: not _precedes_containers(pod) or _limits_disk(pod)),
    _replace_program(EXISTENCE | ROOM, lambda pod: pod.state.may_linger),
    # The program of a Job would end.
    _replace_program(
        ROOM, lambda pod: pod.runs_to_completion(pod.container_names[0]) and not _precedes_containers(pod)
    ),
    # A command sees the processes and files of the program.
    _replace_program(COMMAND, lambda pod: not pod.has_real_image),
    Decision(
        values=COMMAND,
        action="replaces the image of {pods}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.has_real_image,
    ),
    # The eviction stages cannot run real images.
    Decision(
        values=ORDERS,
        action=REPLACE_PROGRAM,
        remedy=f"{ONLY_YOUR_CLUSTER}. To assume how much memory the program uses, set memory_mib in cases.toml",
        applies=lambda pod: pod.has_program and not pod.has_load and not _precedes_containers(pod),
    ),
)


def _lose_grace_period(values: frozenset[str], applies: Condition) -> Decision:
    return Decision(
        values=values,
        action="gives {pods} a grace period of 0",
        remedy="set terminationGracePeriodSeconds in the manifest (the default is 30)",
        applies=lambda pod: _has_lost_grace_period(pod) and applies(pod),
    )


GRACE_PERIOD = (
    _lose_grace_period(SHUTDOWN, lambda pod: True),
    _lose_grace_period(OUTCOME | COMMAND, lambda pod: pod.state.is_stopping),
    _lose_grace_period(EXISTENCE, lambda pod: pod.state.may_linger),
)
HOST_NETWORK = Decision(
    values=ADDRESS,
    action="gives {pods} the node's network",
    remedy="add an `exec` step that enters the pod",
    applies=_has_lost_network,
)
DEFAULT_DECISIONS = (
    *GRACE_PERIOD,
    HOST_NETWORK,
    # Up to release 0.19, this row also applied to a pod that an exec step entered.
    Decision(values=COMMAND, action="gave {pods} the node's network, and no API token", remedy="measure again"),
)
_NO_RESTART = Decision(
    values=RESTARTS | RUNNING | {"container.len(oom_kills)"},
    action="gives {pods} restartPolicy: Never",
    remedy="set restartPolicy in the manifest (the default is Always)",
    applies=_has_lost_restart,
)
RESTART_POLICY = (
    _NO_RESTART,
    replace(_NO_RESTART, values=frozenset({"step.killed", "step.killed_containers"}), applies=_could_be_killed_again),
    replace(_NO_RESTART, values=USAGE, applies=_would_run_again),
)
PROBES_AND_HOOKS = (
    _remove("liveness probe", "livenessProbe", OUTCOME, ends_with_load=True),
    _remove("readiness probe", "readinessProbe", READINESS),
    _remove("startup probe", "startupProbe", READINESS | STARTED),
    # A sidecar that has not started holds up the other containers, also at shutdown.
    _remove("startup probe", "startupProbe", OUTCOME | SHUTDOWN, ends_with_load=True),
    # The kubelet does not stop a pod while its postStart hook runs.
    _remove("postStart hook", "lifecycle.postStart", OUTCOME | COMMAND | SHUTDOWN),
    _remove("preStop hook", "lifecycle.preStop", SHUTDOWN),
    _remove("preStop hook", "lifecycle.preStop", EXIT | PHASE, lambda pod: pod.state.is_stopping),
    _remove("preStop hook", "lifecycle.preStop", EXISTENCE, lambda pod: pod.state.may_linger),
)
_OMIT_OBJECTS = "runs {pods} without some ConfigMaps or Secrets"
_ADD_OBJECTS = "add them to manifests/"
_LOST_OBJECTS = Decision(values=RUNNING | COMMAND, action=_OMIT_OBJECTS, remedy=_ADD_OBJECTS, applies=_has_lost_objects)
VARIABLES = (
    _LOST_OBJECTS,
    Decision(
        values=COMMAND,
        action="removes variables of {pods}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: not _has_lost_objects(pod),
    ),
)
VOLUME_DECISIONS = (
    _LOST_OBJECTS,
    Decision(
        values=COMMAND,
        action="removes volumes or mounts of {pods}",
        remedy=ONLY_YOUR_CLUSTER,
        applies=lambda pod: not _has_lost_objects(pod),
    ),
)
USER = (
    # With runAsNonRoot, the kubelet refuses to start an image whose user is root.
    Decision(
        values=RUNNING | COMMAND | WRITE, action="runs {pods} as user 65534", remedy="set runAsUser in the manifest"
    ),
)
PAGE_CACHE = (
    Decision(
        values=COMMAND | WRITE,
        action="runs {pods} as root with a writable root filesystem",
        remedy="remove file_mib from the load",
    ),
)
PROFILES = _affect_programs("removes the security profiles of {pods}", ONLY_YOUR_CLUSTER)
_REMOVE_CONSTRAINTS = "removes the scheduling constraints of {pods}"
PLACEMENT = (
    Decision(
        values=SCHEDULING | NODE_ROOM,
        action=_REMOVE_CONSTRAINTS,
        remedy=ONLY_YOUR_CLUSTER,
        applies=lambda pod: is_constrained(pod.original, pod.state),
    ),
    # The kubelet rejects a pod that the scheduler would leave Pending.
    Decision(
        values=SCHEDULING,
        action="removes the nodeName of {pods}",
        remedy="replace it with bound = true in cases.toml",
        applies=lambda pod: bool(pod.original.get("nodeName")) and not pod.substituted.get("nodeName"),
        needs_node=False,
    ),
)
_PROVIDE_DEVICES = "provide them with a program in [node], and define any resource claims in manifests/"
DEVICES = (
    Decision(values=SCHEDULING | NODE_ROOM, action="removes the devices of {pods}", remedy=_PROVIDE_DEVICES),
    *_affect_programs("removes the devices of {pods}", _PROVIDE_DEVICES),
)
_BYPASS_SCHEDULER = "starts {pods} without the scheduler or devices"
DEVICE_QUOTA = (
    Decision(values=SCHEDULING, action=_BYPASS_SCHEDULER, remedy=_PROVIDE_DEVICES, needs_node=False),
    *_affect_programs(_BYPASS_SCHEDULER, _PROVIDE_DEVICES),
)
TOKEN = _cause_failures("gave {pods} no API token", "measure again")
# For an exec that needs the API server or a Service, see lab.claims.stand_ins.services.
NO_API_ACCESS = (
    _cause_crashes("keeps {pods} from the API server", KEEP_A_CLUSTER, lambda pod: not pod.state.fails_only_probes),
)
_ANY_USER = Decision(
    values=OUTCOME | COMMAND,
    action="lets any user write to the volumes of {pods}",
    remedy="set fsGroup in the manifest",
    applies=_may_lack_write_access,
)


def _replace_volumes(action: str) -> tuple[Decision, ...]:
    return (
        Decision(
            values=OUTCOME | {"step.evicted"}, action=action, remedy=ONLY_YOUR_CLUSTER, applies=limits_ephemeral_storage
        ),
        Decision(
            values=OUTCOME | COMMAND,
            action="loses the data in the volumes of {pods} when the pod is deleted",
            remedy=ONLY_YOUR_CLUSTER,
            applies=lambda pod: pod.state.is_recreated,
        ),
        _ANY_USER,
    )


_REPLACE_STORAGE = "replaces the persistent volumes of {pods} with an emptyDir"
NEW_VOLUMES = _replace_volumes("replaces the new volumes of {pods} with an emptyDir")
STORAGE = (*_replace_volumes(_REPLACE_STORAGE), *_cause_failures(_REPLACE_STORAGE, ONLY_YOUR_CLUSTER))
MISSING_OBJECTS = _affect_programs(_OMIT_OBJECTS, _ADD_OBJECTS)
HOSTS = _cause_failures("cannot provide some hosts for {pods}", "add them to manifests/, each as a pod and a Service")
MISSING_HOSTS = HOSTS[0]
"""What they decide about an ``exec``."""
NO_CLUSTER_DNS = (_cause_crashes("cannot provide Services or DNS for {pods} on this node", ONLY_YOUR_CLUSTER),)
EARLY_EVICTION = (
    Decision(
        values=PHASE | EVICTIONS,
        action="measures the volumes of {pods} more often than a stock kubelet",
        remedy=KEEP_A_CLUSTER,
    ),
)
ASSUMED_POLICIES = (
    Decision(
        values=FROM_RESOURCES | CONTAINER_SETTINGS | EVICTIONS | OOM_KILLS | QUOTA,
        action="put {pods} in the namespace of a LimitRange",
        remedy="measure again",
        applies=lambda pod: "LimitRange" in pod.effects["namespace"].names,
        needs_node=False,
    ),
    Decision(
        values=QUOTA,
        action="put {pods} in the namespace of a ResourceQuota",
        remedy="measure again",
        applies=lambda pod: "ResourceQuota" in pod.effects["namespace"].names,
        needs_node=False,
    ),
)
