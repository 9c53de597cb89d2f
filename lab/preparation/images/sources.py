"""The container images that an experiment needs, and where each comes from."""

from collections.abc import Iterator
from pathlib import Path

from lab.core.model import JSON, UsageError
from lab.experiment.model import Experiment
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.preparation.images.reference import Reference

BUILT_IN = Reference("lab.local/busybox", "1")


def list_sources(experiment: Experiment) -> dict[Reference, Path | None]:
    """Return the archive of every image that the pods use, or None if it comes from its registry."""
    if not experiment.node.real_images:
        if experiment.images:
            raise UsageError("[images] has no effect without real_images = true in [node]: add that, or remove it")
        return {}
    sources: dict[Reference, Path | None] = {}
    for pod in experiment.pods:
        for name in _list_names(experiment.render_spec(pod)):
            reference = Reference.parse(name)
            if reference != BUILT_IN:
                sources[reference] = None
    for name, archive in experiment.images.items():
        reference = Reference.parse(name)
        if reference not in sources:
            used = ", ".join(map(str, sources)) or "only the lab's image"
            raise UsageError(f"an archive is given for the image {name}, but the pods use {used}; correct the name")
        if sources[reference] not in (None, archive):
            raise UsageError(f"two archives are given for the image {reference}; remove one")
        sources[reference] = archive
    return sources


def _list_names(spec: JSON) -> Iterator[str]:
    names = [container.get("image") for container in list_containers(spec)]
    names += [get_mapping(volume, "image").get("reference") for volume in list_mappings(spec, "volumes")]
    for name in names:
        # The API server reports a container or volume without an image.
        if name and isinstance(name, str):
            yield name
