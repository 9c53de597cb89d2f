"""Recognize a patch of a workload that the lab has replaced by one of its pods. That workload does not exist."""

from collections.abc import Collection, Mapping

from lab.manifest.owners import is_workload_resource


def explain_replaced(target: str | None, pods: Collection[str], kinds: Mapping[str, str] = {}) -> str:
    """Return why a patch cannot reach its ``object``, such as ``jobs.batch/queued``, or an empty string.

    Only ``kinds``, by pod, tells a custom workload. A stored attempt does not have them.
    """
    resource, _, name = (target or "").partition("/")
    if not is_workload_resource(resource, kinds.get(name, "Pod")) or name not in pods:
        return ""
    return (
        f'the lab creates only a pod in place of {target}: patch that with pod = "{name}", '
        "or apply and patch the workload in a cluster from `lab try --keep`"
    )
