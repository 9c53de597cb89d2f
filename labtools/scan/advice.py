"""How to fix a wrong class, and what does not help."""

from lab.rules.cgroups import GUARANTEED
from labtools.scan.facts import COMPLETED_BLOCK, EMPTY_BLOCK, Facts, Situation
from labtools.scan.producers import POD_KEYS, RUNNER, Producer, sends_empty_block

ROLLOUT_KINDS = ("Deployment", "StatefulSet", "DaemonSet")
"""Owners that replace their pods when their template changes, and on ``kubectl rollout restart``."""

REMOVE_BLOCK = "remove the empty `resources` next to `containers`"
RECREATE = "recreate the pods: they keep the class that they were created with"
RUNNER_UPGRADE = "upgrade GitLab Runner to 19.5.0 or later (Helm chart 0.94.0)"
RUNNER_PATCH = "or add what `lab cure --for runner` prints to the runner's configuration"
RUNNER_CHECK = "or scan the runner's configuration to learn whether `lab cure --for runner` is safe for it"
RUNNER_FIXES = (RUNNER_UPGRADE, RUNNER_PATCH)
RUNNER_FIXES_WITHOUT_PATCH = (RUNNER_UPGRADE, "or, on Kubernetes 1.36, apply the admission policy of `lab cure`")
RUNNER_OWN_BLOCK = "remove the empty `resources` from the pod_spec patch"
RUNNER_POD_VALUES = (
    f"set all of {', '.join(POD_KEYS)} in the runner's configuration; a job fails if its containers need more"
)

_CONTAINER_VALUES = "requests or limits on the containers: an empty block hides them"
_LIMIT_RANGE = "a LimitRange: it fills the containers and leaves the block empty"
_KUBELET = "a newer kubelet, or the gate on the kubelet alone: the API server computes and stores the class"
TEMPLATE_NON_FIXES = (_CONTAINER_VALUES, _LIMIT_RANGE, _KUBELET)
RUNNER_NON_FIXES = (
    _CONTAINER_VALUES,
    _LIMIT_RANGE,
    "a newer helper_image: the runner builds the job pod, not the helper",
    _KUBELET,
)
RUNNER_POD_VALUES_NON_FIXES = (
    "an upgrade of GitLab Runner: it still sends these pod-level values",
    "the admission policy of `lab cure`: it removes only an empty block",
    _KUBELET,
)

_MANAGERS_NOTE = (
    "the static CPU and memory managers ignore every pod with pod-level values (gate PodLevelResourceManagers, off by "
    "default up to 1.37)"
)


def list_fixes(facts: Facts) -> tuple[str, ...]:
    """Return the fixes, most direct first."""
    recreate = facts.situation is Situation.RECREATE
    if facts.static:
        return (
            "remove `resources` next to `containers` from the static pod's file on its node",
            "or upgrade that kubelet to 1.37 or later",
        )
    is_job = facts.producer is not None and facts.producer.name == RUNNER
    if recreate and is_job:
        return ("let these jobs finish: new job pods get the right class",)
    if recreate:
        return (RECREATE + _advise_export(facts),)
    if facts.rejected:
        return ("remove `resources` next to `containers`, or all in it but cpu, memory and huge pages",)
    if is_job:
        if facts.reason == COMPLETED_BLOCK:
            return (RUNNER_POD_VALUES,)
        if facts.reason == EMPTY_BLOCK:
            return _advise_job_pod(facts.producer)
    fixes = _list_manifest_fixes(facts)
    suffix = f", then recreate the pod{_advise_export(facts)}" if facts.stored else ""
    if fixes and not _is_rolled_out(facts):
        fixes[0] += suffix
    if facts.reason == EMPTY_BLOCK and not facts.posted and facts.minor in (None, 36):
        fixes.append(f"or remove it from every new pod of a 1.36 cluster: `lab cure | kubectl apply -f -`{suffix}")
    if facts.minor is None or facts.minor >= 34:
        fixes.append(f"or upgrade the API server to 1.37 or later{suffix}")
    return tuple(fixes)


def _list_manifest_fixes(facts: Facts) -> list[str]:
    fixes = []
    if facts.reason == COMPLETED_BLOCK:
        # With requests alone, 1.37 defaults the limits and the classes would still differ.
        fixes = ["set both requests and limits for cpu and memory in `resources` next to `containers`"]
    elif facts.reason == EMPTY_BLOCK:
        fixes = [REMOVE_BLOCK]
        if facts.right != GUARANTEED:
            # Pod-level values would cost a Guaranteed pod its exclusive CPUs.
            fixes.append("or set real requests and limits for cpu and memory in it, which then hold for the whole pod")
    if fixes and facts.producer is not None and facts.producer.where:
        fixes[0] += f" in {facts.producer.where}"
    if facts.posted:
        # API servers up to 1.36 store the posted class unchecked.
        fixes = [" and ".join(["delete `status` from the manifest", *fixes[:1]])]
    return fixes


def _advise_export(facts: Facts) -> str:
    """Return a warning for API servers up to 1.36, which would store the class in the exported status again."""
    if facts.exported and (facts.minor is None or facts.minor < 37):
        return " (without `status`, if you apply this export)"
    return ""


def _is_rolled_out(facts: Facts) -> bool:
    """Return whether the top-level owner replaces the pod when its template changes."""
    if not facts.owners:
        return False
    kind, _, _ = facts.owners[-1].partition("/")
    return kind in ROLLOUT_KINDS


def _advise_job_pod(runner: Producer | None) -> tuple[str, ...]:
    """Return the fixes for a job pod with an empty block. Only its runner's configuration shows if a patch is safe."""
    if runner and runner.detail and not sends_empty_block(runner.detail):
        return (f"{runner} sends no empty block: remove it from the pod_spec patch or webhook that adds it",)
    return (RUNNER_UPGRADE, RUNNER_CHECK)


def advise_runner(cure_risk: str) -> tuple[str, ...]:
    """Return the fixes for a runner's configuration. ``cure_risk`` is the harm that the patch would do there."""
    if not cure_risk:
        return RUNNER_FIXES
    return (*RUNNER_FIXES_WITHOUT_PATCH, f"do not use `lab cure --for runner`: it would {cure_risk}")


def needs_runner_upgrade(fixes: tuple[str, ...]) -> bool:
    """Return whether the first fix is the upgrade of GitLab Runner. The last one is then about the patch."""
    return fixes[:1] == (RUNNER_UPGRADE,)


def select_primary(fixes: tuple[str, ...]) -> tuple[str, ...]:
    """Return the first fix, or all fixes for a runner, since not everyone can upgrade it."""
    return fixes if needs_runner_upgrade(fixes) else fixes[:1]


def list_non_fixes(facts: Facts) -> tuple[str, ...]:
    """Return the changes that look like fixes but do not help."""
    is_empty = facts.reason == EMPTY_BLOCK
    recreate = facts.situation is Situation.RECREATE
    if facts.rejected:
        return ("an upgrade: 1.37 rejects such a block too",)
    changes = []
    if is_empty and not recreate:
        changes += [_CONTAINER_VALUES, _LIMIT_RANGE]
        if facts.right == GUARANTEED:
            changes.append(f"real values at pod level if exclusive CPUs or pinned memory count: {_MANAGERS_NOTE}")
    if facts.stored:
        changes.append("a change to the running pod: the class is computed once, when a pod is created")
    if not facts.static:
        changes.append(_KUBELET)
    if not recreate:
        changes.append("an upgrade to 1.37 without recreating the pods: the stored class stays")
    return tuple(changes)
