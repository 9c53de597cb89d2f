"""Helm hooks: `helm template` prints them like any object, but an installation runs only some, each in its turn."""

from lab.manifest.workloads import Workload, get_mapping

ANNOTATION = "helm.sh/hook"
PRE_INSTALL = "pre-install"
POST_INSTALL = "post-install"


def list_hooks(workload: Workload) -> list[str]:
    """Return the hooks for which a workload is created, such as ``test``. An ordinary workload has none."""
    annotations = get_mapping(get_mapping(workload.owner, "metadata"), "annotations")
    names = str(annotations.get(ANNOTATION) or "").lower().split(",")
    return [name.strip() for name in names if name.strip()]


def find_install_hook(workload: Workload) -> str:
    """Return the first hook of an installation that waits for a workload to complete, or an empty string."""
    hooks = list_hooks(workload) if workload.kind in ("Job", "Pod") else []
    return next((hook for hook in (PRE_INSTALL, POST_INSTALL) if hook in hooks), "")


def is_installed(workload: Workload) -> bool:
    """Return whether `helm install` creates a workload."""
    hooks = list_hooks(workload)
    return not hooks or PRE_INSTALL in hooks or POST_INSTALL in hooks
