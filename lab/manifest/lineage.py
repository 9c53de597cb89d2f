"""Trace which name and namespace the objects of each file get in the build of a kustomization."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator
from typing import NamedTuple

from lab.manifest.kustomize import Kustomization, Patch

Loader = Callable[[str], Kustomization | None]


class Contribution(NamedTuple):
    """A file of resources or a ``patch``, and what the build does afterwards to the names that it uses."""

    file: str
    patch: Patch | None = None
    prefix: str = ""
    suffix: str = ""
    namespace: str | None = None

    def rename(self, name: str) -> str:
        """Return the name that an object has in the output."""
        return f"{self.prefix}{name}{self.suffix}"


def trace(root: str, load: Loader) -> list[Contribution]:
    """Return the contributions to a build. A file occurs once for each way in which it is included."""
    return _accumulate(os.path.realpath(root), [], load, ())


def _accumulate(folder: str, earlier: list[Contribution], load: Loader, outer: tuple[str, ...]) -> list[Contribution]:
    """Follow the order of Kustomize: resources, components, patches, names. A component also changes ``earlier``."""
    entry = load(folder)
    if entry is None or folder in outer:
        return earlier
    outer = (*outer, folder)
    contributions = list(earlier)
    for resource in entry.resources:
        if os.path.isdir(resource):
            contributions += _accumulate(resource, [], load, outer)
        else:
            contributions.append(Contribution(resource))
    for component in entry.components:
        contributions = _accumulate(component, contributions, load, outer)
    contributions += list(_list_patches(entry, contributions))
    return list(dict.fromkeys(_transform(contribution, entry) for contribution in contributions))


def _list_patches(entry: Kustomization, contributions: list[Contribution]) -> Iterator[Contribution]:
    """A patch may name an object as it is called now, or as it was called in its file."""
    affixes = dict.fromkeys([("", ""), *((other.prefix, other.suffix) for other in contributions)])
    for patch in entry.all_patches:
        for prefix, suffix in affixes:
            yield Contribution(patch.file, patch, prefix, suffix)


def _transform(contribution: Contribution, entry: Kustomization) -> Contribution:
    return contribution._replace(
        prefix=entry.prefix + contribution.prefix,
        suffix=contribution.suffix + entry.suffix,
        namespace=entry.namespace or contribution.namespace,
    )
