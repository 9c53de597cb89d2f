"""Complete the record of what the user had written for an attempt.

Releases up to 0.19 stored none, 0.20 not what controllers read, and 0.21 no Services, so the current files stand for
those. They cannot tell whether a load that does nothing was meant at the time.
"""

from msgspec import structs

from lab.claims.stand_ins.written import Written
from lab.results.earlier.revisions import find_revision
from lab.results.store import Attempt

_FIRST_WITH_OMITTED_WEBHOOKS = 15


def complete_written(attempt: Attempt, then: Written, today: Written | None) -> Written:
    """Return the record ``then``, completed from the stamp and from that of the current files, if they can be read."""
    if then.kubelet is not None:
        return structs.replace(then, services=today.services) if today else then
    settings = tuple(key.removeprefix("kubelet/") for key in attempt.stamp.inputs if key.startswith("kubelet/"))
    if today is None:
        return structs.replace(then, kubelet=settings)
    pods = dict(then.pods)
    for name, pod in today.pods.items():
        recorded = then.pods.get(name) or structs.replace(pod, loaded=())
        pods[name] = structs.replace(pod, loaded=recorded.loaded, replicas=max(pod.replicas, recorded.replicas))
    webhooks = today.webhooks if find_revision(attempt) >= _FIRST_WITH_OMITTED_WEBHOOKS else ()
    return structs.replace(today, pods=pods, webhooks=webhooks, kubelet=settings)
