"""Checks of real images and kernel parameters before any node starts."""

from __future__ import annotations

from lab.core.model import UsageError
from lab.experiment.images import list_sources
from lab.runner.records import Lab, Plan


def prepare(plan: Plan, lab: Lab) -> None:
    """Check that the nodes support the settings, and fetch the images, which the cells' processes inherit."""
    for key in ("real_images", "kernel_parameters"):
        if getattr(lab.experiment.node, key) and any(cell.distro != "upstream" for cell in plan.cells):
            raise UsageError(
                f"{key.replace('_', ' ')} need upstream Kubernetes on a local node: use --provider local, without k3s"
            )
    if None in list_sources(lab.experiment).values():
        # Nothing is downloaded from a registry for a node that cannot start.
        lab.provider.require_ready()
    lab.fetch_images()
