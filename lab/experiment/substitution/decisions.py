"""The measured values that the rows of the substitution table decide, and what the user can do about it.

A value is ``OWNER.NAME``: the name in claims, after ``container``, ``pod``, ``step`` or, for the rest, ``stage``.
``OWNER.len(NAME)`` stands for how many and which pods a list has, as opposed to their order.

A row *decides* a value if the value may be different without that row. For example, removing a readiness probe decides
``pod.ready``, so :mod:`lab.claims.caveats` warns about a claim that reads it.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass, replace

from lab.experiment.substitution.edited import EditedPod, SubstitutionEffect
from lab.manifest.workloads import get_mapping, list_mappings
from lab.rules.cgroups import UNITS


@dataclass(frozen=True, slots=True, kw_only=True)
class Decision:
    """Values that a row decides. ``action`` follows the words "the lab".

    ``applies`` is asked once for each container that notices the row, with a pod that has only this container.
    """

    values: frozenset[str]
    action: str
    remedy: str
    applies: Callable[[EditedPod], bool] = lambda pod: True

    def list_containers(self, pod: EditedPod, effect: SubstitutionEffect) -> list[str]:
        """Return the containers through which a row with this effect decides the values."""
        reached = [name for name in pod.container_names if effect.reaches(name)]
        return [name for name in reached if self.applies(pod.select_container(name))]


def _name(owner: str, *names: str) -> frozenset[str]:
    return frozenset(f"{owner}.{name}" for name in names)


RESTARTS = _name("pod", "restarts", "events") | _name("container", "restarts")
EXIT = _name("container", "ended", "reason", "exit_code", "run_s", "previous_log") | _name("pod", "events")
SHUTDOWN_VALUES = _name("pod", "shutdown_s")
PHASE = _name("pod", "phase", "reason", "message", "events")
READINESS = _name("pod", "ready", "events") | _name("container", "ready") | _name("step", "became_ready")
STARTED = _name("container", "started")
LOG_VALUES = _name("container", "log", "log_tail", "previous_log")
COMMAND_VALUES = _name("step", "exit_code", "output", "error_output")
"""The result of an ``exec`` step."""
USAGE = _name("pod", "peak_mib") | _name("container", "peak_mib", "throttled_periods")
OOM_KILLS = _name("step", "killed", "killed_containers") | _name("container", "oom_kills") | _name("stage", "oom_kills")
EVICTIONS = _name("step", "evicted", "ranked") | _name("stage", "orders", "rankings")
SCHEDULING = PHASE | _name("step", "preempted", "rejected")
QUOTA = _name("pod", "answer")
_SCORES = ("oom_score_adj", "oom_score_adj_all", "oom_score")
_CGROUP_VALUES = [file.replace(".", "_") for file in UNITS]
CONTAINER_SETTINGS = _name("pod", "container", *_SCORES) | _name("container", *_SCORES, *_CGROUP_VALUES)
WRITE = _name("container", "write")
OUTCOME = RESTARTS | EXIT | PHASE | READINESS | STARTED | LOG_VALUES
"""What depends on whether a program works."""

USE_REAL_IMAGES = "set real_images = true in [node]"
USE_YOUR_CLUSTER = "confirm the answer on a cluster that has them"


def _affect_programs(
    action: str, remedy: str, applies: Callable[[EditedPod], bool] = lambda pod: True
) -> tuple[Decision, ...]:
    """Declare a change that ``exec`` sees, and that the pod's own program may fail on, but the lab's does not."""

    def applies_to_own_program(pod: EditedPod) -> bool:
        runs_own_program = "image-and-command" not in pod.effects
        return runs_own_program and applies(pod)

    return (
        Decision(values=COMMAND_VALUES, action=action, remedy=remedy, applies=applies),
        Decision(values=OUTCOME, action=action, remedy=remedy, applies=applies_to_own_program),
    )


def _remove_from_containers(what: str, path: tuple[str, ...], values: frozenset[str]) -> Decision:
    return Decision(
        values=values,
        action=f"removes the {what} of {{pods}}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.sets(*path),
    )


def _has_host_port(pod: EditedPod) -> bool:
    for container in pod.containers:
        for port in list_mappings(container, "ports"):
            if port.get("hostPort") or pod.original.get("hostNetwork"):
                return True
    return False


def _has_lost_grace_period(pod: EditedPod) -> bool:
    key = "terminationGracePeriodSeconds"
    return bool(pod.original.get(key) != 0 and pod.substituted.get(key) == 0)


def _has_lost_hostname(pod: EditedPod) -> bool:
    if not pod.original.get("hostname"):
        return False
    return bool(pod.substituted.get("hostNetwork") != pod.original.get("hostNetwork"))


def _has_lost_restarts(pod: EditedPod) -> bool:
    if all(container.get("restartPolicy") for container in pod.containers):
        return False
    return bool(pod.substituted.get("restartPolicy") == "Never")


def _has_own_account(pod: EditedPod) -> bool:
    account = pod.original.get("serviceAccountName", "default")
    return account != "default" or "service-account" in pod.effects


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


def _limits_ephemeral_storage(pod: EditedPod) -> bool:
    """An emptyDir counts against that limit, and a persistent volume does not."""
    return pod.sets("resources", "limits", "ephemeral-storage")


def _decide_runtime(action: str, applies: Callable[[EditedPod], bool] = lambda pod: True) -> tuple[Decision, ...]:
    """A sandboxed runtime has its own kernel, which holds the containers' cgroups and processes."""
    remedy = "confirm the answer on a cluster with that runtime"
    decision = Decision(values=CONTAINER_SETTINGS | USAGE | OOM_KILLS, action=action, remedy=remedy, applies=applies)
    return (decision, *_affect_programs(action, remedy, applies))


NOTHING: tuple[Decision, ...] = ()
DEFAULT_ACCOUNT = _affect_programs(
    "gives {pods} the token of the default ServiceAccount",
    "add the ServiceAccount to manifests/",
    lambda pod: pod.substituted.get("automountServiceAccountToken") is not False,
)
PRIORITY = (
    Decision(
        values=EVICTIONS | QUOTA | _name("step", "preempted") | _name("stage", "critical_last"),
        action="removes the priorityClassName of {pods}",
        remedy="add the PriorityClass to manifests/",
        applies=lambda pod: "priorityClassName" in pod.effects["priority-class"].names,
    ),
)
RUNTIME = (
    Decision(
        values=QUOTA | _name("pod", "pod") | _name("stage", "parents"),
        action="runs {pods} without the overhead of a RuntimeClass",
        remedy="add the RuntimeClass to manifests/",
        applies=lambda pod: "runtimeClassName" in pod.effects["runtime-class"].names,
    ),
    *_decide_runtime("runs {pods} on runc", _has_own_runtime),
)
HANDLER_DECISION = _decide_runtime("runs {pods} on runc", lambda pod: pod.effects["runtime-handler"].names != ("runc",))
PROGRAM = (
    Decision(
        values=OUTCOME | SHUTDOWN_VALUES | COMMAND_VALUES | USAGE | OOM_KILLS | _name("step", "evicted", "ranked"),
        action="replaces the program of {pods}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.has_program and not pod.has_load,
    ),
    # The eviction stages cannot run real images.
    Decision(
        values=_name("stage", "orders", "rankings"),
        action="replaces the program of {pods}",
        remedy="set memory_mib in cases.toml to what the program uses",
        applies=lambda pod: pod.has_program and not pod.has_load,
    ),
    Decision(
        values=COMMAND_VALUES,
        action="replaces the image of {pods}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.has_real_image and pod.has_load,
    ),
)
GRACE_PERIOD = (
    Decision(
        values=SHUTDOWN_VALUES,
        action="gives {pods} a grace period of 0",
        remedy="set terminationGracePeriodSeconds in the manifest",
        applies=_has_lost_grace_period,
    ),
)
DEFAULT_DECISIONS = (
    *GRACE_PERIOD,
    Decision(
        values=COMMAND_VALUES,
        action="gives {pods} the node's hostname",
        remedy=USE_REAL_IMAGES,
        applies=_has_lost_hostname,
    ),
)
RESTART_POLICY = (
    Decision(
        values=RESTARTS,
        action="gives {pods} restartPolicy: Never",
        remedy="set restartPolicy in the manifest",
        applies=_has_lost_restarts,
    ),
)
PROBES_AND_HOOKS = (
    _remove_from_containers("liveness probe", ("livenessProbe",), OUTCOME),
    _remove_from_containers("readiness probe", ("readinessProbe",), READINESS),
    # A sidecar that has not started holds up the other containers, also at shutdown.
    _remove_from_containers("startup probe", ("startupProbe",), OUTCOME | SHUTDOWN_VALUES),
    # The kubelet does not stop a pod while its postStart hook runs.
    _remove_from_containers("postStart hook", ("lifecycle", "postStart"), OUTCOME | COMMAND_VALUES | SHUTDOWN_VALUES),
    _remove_from_containers("preStop hook", ("lifecycle", "preStop"), SHUTDOWN_VALUES | EXIT),
)
VARIABLES = (
    Decision(
        values=COMMAND_VALUES,
        action="removes variables of {pods}",
        remedy=f"add their ConfigMaps and Secrets to manifests/, or for PATH {USE_REAL_IMAGES}",
    ),
)
VOLUME_DECISIONS = (
    Decision(
        values=COMMAND_VALUES,
        action="removes volumes or mounts of {pods}",
        remedy="use an emptyDir, or add their ConfigMaps and Secrets to manifests/",
    ),
)
NETWORK = (
    Decision(
        values=SCHEDULING, action="removes the host ports of {pods}", remedy=USE_REAL_IMAGES, applies=_has_host_port
    ),
    Decision(
        values=COMMAND_VALUES,
        action="removes hostUsers or hostnameOverride from {pods}",
        remedy=USE_REAL_IMAGES,
        applies=lambda pod: pod.effects["network"].names != ("ports",),
    ),
)
USER = (
    Decision(values=COMMAND_VALUES | WRITE, action="runs {pods} as user 65534", remedy="set runAsUser in the manifest"),
)
PAGE_CACHE = (
    Decision(
        values=COMMAND_VALUES | WRITE,
        action="runs {pods} as root with a writable root filesystem",
        remedy="remove file_mib from the load",
    ),
)
PROFILES = _affect_programs("removes the security profiles of {pods}", USE_YOUR_CLUSTER)
PLACEMENT = (
    Decision(
        values=SCHEDULING,
        action="removes the scheduling constraints of {pods}",
        remedy="apply the manifest with kubectl after `lab try --keep`",
    ),
)
_PROVIDE_DEVICES = "provide them with a program in [node], and define any resource claims in manifests/"
DEVICES = (
    Decision(values=SCHEDULING, action="removes the devices of {pods}", remedy=_PROVIDE_DEVICES),
    *_affect_programs("removes the devices of {pods}", _PROVIDE_DEVICES),
)
DEVICE_QUOTA = (
    Decision(values=SCHEDULING, action="starts {pods} without the scheduler or devices", remedy=_PROVIDE_DEVICES),
    *_affect_programs("starts {pods} without the scheduler or devices", _PROVIDE_DEVICES),
)
TOKEN = _affect_programs(
    "gives {pods} no API token", "set automountServiceAccountToken in the manifest", _has_own_account
)
NO_API_ACCESS = _affect_programs(
    "keeps {pods} from the API server", "apply the manifest with kubectl after `lab try --keep`"
)
_REPLACE_NEW_VOLUMES = "replaces the new volumes of {pods} with an emptyDir"
NEW_VOLUMES = (
    Decision(values=COMMAND_VALUES | _name("step", "evicted"), action=_REPLACE_NEW_VOLUMES, remedy=USE_YOUR_CLUSTER),
    Decision(values=OUTCOME, action=_REPLACE_NEW_VOLUMES, remedy=USE_YOUR_CLUSTER, applies=_limits_ephemeral_storage),
    Decision(
        values=OUTCOME,
        action="loses the data in the volumes of {pods} when the pod is deleted",
        remedy=USE_YOUR_CLUSTER,
        applies=lambda pod: pod.is_recreated,
    ),
    Decision(
        values=OUTCOME,
        action="lets any user write to the volumes of {pods}",
        remedy="set fsGroup in the manifest",
        applies=_may_lack_write_access,
    ),
)
STORAGE = (
    Decision(
        values=OUTCOME | COMMAND_VALUES | _name("step", "evicted"),
        action="replaces the persistent volumes of {pods} with an emptyDir",
        remedy=USE_YOUR_CLUSTER,
    ),
)
MISSING_OBJECTS = _affect_programs("runs {pods} without some ConfigMaps or Secrets", "add them to manifests/")
HOSTS = _affect_programs("cannot provide some hosts for {pods}", "add them to manifests/, each as a pod and a Service")
EARLY_EVICTION = (
    Decision(
        values=PHASE | EVICTIONS,
        action="measures the volumes of {pods} more often than a stock kubelet",
        remedy="apply the pod to a cluster from --keep without --real-images, whose kubelet is stock",
    ),
)
_FROM_RESOURCES = _name("pod", "status_class", "cgroup_class", "qos", "slice", "pod", "cores") | _name("stage", "ratio")
_SET_NAMESPACES = "set metadata.namespace in both manifests"
ASSUMED_POLICIES = (
    Decision(
        values=_FROM_RESOURCES | CONTAINER_SETTINGS | EVICTIONS | OOM_KILLS | QUOTA,
        action="puts {pods} in the namespace of a LimitRange",
        remedy=_SET_NAMESPACES,
        applies=lambda pod: "LimitRange" in pod.effects["namespace"].names,
    ),
    Decision(
        values=QUOTA,
        action="puts {pods} in the namespace of a ResourceQuota",
        remedy=_SET_NAMESPACES,
        applies=lambda pod: "ResourceQuota" in pod.effects["namespace"].names,
    ),
)
_ONE_POD = Decision(
    values=QUOTA,
    action="charges the quota only one pod for each workload",
    remedy="to see whether all are admitted, apply the manifests with kubectl after `lab try --keep`",
)
OWN_REPLICAS = (_ONE_POD,)
OTHER_REPLICAS = (replace(_ONE_POD, values=QUOTA | _FROM_RESOURCES | CONTAINER_SETTINGS),)

# What a stage adds around the pods.
DEFAULT_QUOTA = Decision(
    values=QUOTA,
    action="adds the article's quota against BestEffort pods",
    remedy="set stages.quota.default_quota = false in cases.toml",
)
HOG = Decision(
    values=_name("stage", "len(orders)", "len(spared)"),
    action="takes back the memory that each eviction frees",
    remedy='to see which pods survive a shortage, use a `press` step with once = true and until = "60 s"',
)
PRESS = Decision(
    values=_name("step", "len(evicted)"),
    action=HOG.action,
    remedy='to see which pods survive a shortage, add once = true to `press`, with until = "60 s"',
)
PRESSED_PODS = replace(PRESS, values=PHASE | READINESS | _name("container", "ended", "reason"))
EARLY_END = Decision(
    values=PRESS.values | PRESSED_PODS.values,
    action="ends the `press` step while the kubelet may still be evicting",
    remedy='to see which pods survive the shortage, give the step until = "60 s"',
)
