"""How to fix a wrong class, and what does not help."""

from __future__ import annotations

from dataclasses import dataclass

from lab.rules.cgroups import GUARANTEED
from lab.scan.producers import POD_KEYS, RUNNER, Producer

ROLLED = ("Deployment", "StatefulSet", "DaemonSet")
"""Owners that replace their pods when their template changes, and on ``kubectl rollout restart``."""

RECREATE = "recreate the pods: they keep the class that they were created with"
RUNNER_UPGRADE = "upgrade GitLab Runner to 19.5.0 or later (Helm chart 0.94.0)"
RUNNER_FIXES = (
    "add what `lab cure --for runner` prints to the runner's configuration, unless the runner or its jobs set "
    "pod-level resources (it deletes them) or it has inactive pod_spec patches (it enables them)",
    f"or {RUNNER_UPGRADE}",
)
RUNNER_FIXES_WITHOUT_PATCH = (RUNNER_UPGRADE, "or, on Kubernetes 1.36, apply the admission policy of `lab cure`")

_PASSED_OVER = (
    "the static CPU and memory managers ignore every pod with pod-level values (gate PodLevelResourceManagers, off by "
    "default up to 1.37)"
)


@dataclass(frozen=True, slots=True, kw_only=True)
class Case:
    """What the advice depends on. ``empty``, ``completed`` and ``refused`` say what the pod-level block is.

    ``right`` is the class that 1.37 gives. ``posted``: a manifest has a status with a class, which an API server up to
    1.36 stores unread, so nothing else in the manifest helps there before the status is gone. ``recreate``: a new pod
    gets the right class as things are. ``minor`` is the version that runs, None if it is not known. ``owners`` leads
    from the nearest owner to the top.
    """

    empty: bool
    completed: bool
    refused: bool
    right: str
    posted: bool
    live: bool
    static: bool
    recreate: bool
    minor: int | None
    producer: Producer | None
    owners: tuple[str, ...]


def fixes(case: Case) -> tuple[str, ...]:
    """What fixes it, the nearest fix first."""
    if case.static:
        return (
            "remove `resources` next to `containers` from the static pod's file on its node",
            "or upgrade that kubelet to 1.37 or later",
        )
    if case.recreate:
        return (RECREATE,)
    if case.refused:
        return ("remove `resources` next to `containers`, or all in it but cpu, memory and huge pages",)
    if case.producer is not None and case.producer.name == RUNNER:
        if case.completed:
            return (f"set all of {', '.join(POD_KEYS)} in the runner's configuration",)
        if case.empty:
            return RUNNER_FIXES
    found = []
    if case.completed:
        # 1.37 completes requests alone, so they would be affected again.
        found = ["set both requests and limits for cpu and memory in `resources` next to `containers`"]
    elif case.empty:
        found = ["remove the empty `resources` next to `containers`"]
        if case.right != GUARANTEED:
            # A pod that is Guaranteed by its containers would lose exclusive CPUs by it.
            found.append("or set real requests and limits for cpu and memory in it, which then hold for the whole pod")
    if found and case.producer is not None and case.producer.where:
        found[0] += f" in {case.producer.where}"
    if case.posted:
        # Up to 1.36 the API server stores the class in it unread.
        found = [" and ".join(["delete `status` from the manifest", *found[:1]])]
    again = ", then recreate the pod" if case.live else ""
    if found and not (case.owners and case.owners[-1].partition("/")[0] in ROLLED):
        found[0] += again
    if case.empty and not case.posted and case.minor in (None, 36):
        found.append(f"or remove it from every new pod of a cluster 1.36: `lab cure | kubectl apply -f -`{again}")
    if case.minor is None or case.minor >= 34:
        found.append(f"or upgrade the API server to 1.37 or later{again}")
    return tuple(found)


def runner_fixes(cure_risk: str, *alternatives: str) -> tuple[str, ...]:
    """Return the fixes for a runner's configuration. ``cure_risk`` is the harm that the patch would do there."""
    if not cure_risk:
        return (*RUNNER_FIXES, *alternatives)
    return (*RUNNER_FIXES_WITHOUT_PATCH, *alternatives, f"do not use `lab cure --for runner`: it would {cure_risk}")


def nearest(fixes: tuple[str, ...]) -> tuple[str, ...]:
    """What to do first; for a runner also what else helps, as not everybody can upgrade it or change its pods."""
    return fixes if fixes and fixes[0] in (RUNNER_FIXES[0], RUNNER_UPGRADE) else fixes[:1]


def no_help(case: Case) -> tuple[str, ...]:
    """What looks like a fix and is none."""
    if case.refused:
        return ("an upgrade: 1.37 refuses such a block too",)
    found = []
    if case.empty and not case.recreate:
        found.append("requests or limits on the containers: an empty block hides them")
        found.append("a LimitRange: it fills the containers and leaves the block empty")
        if case.right == GUARANTEED:
            found.append(f"real values at pod level if exclusive CPUs or pinned memory count: {_PASSED_OVER}")
    if case.live:
        found.append("a change to the running pod: the class is computed once, when a pod is created")
    if not case.static:
        found.append("a newer kubelet, or the gate on the kubelet alone: the API server computes and stores the class")
    if not case.recreate:
        found.append("an upgrade to 1.37 without recreating the pods: the stored class stays")
    return tuple(found)
