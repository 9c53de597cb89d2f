"""Find the same part in what each version was asked. A chart can render other objects for each."""

from collections.abc import Hashable, Mapping, Sequence

from lab.core.formatting import group_pairs
from lab.core.model import Cell
from labtools.reader.parts import ObjectPart


def pair_parts(by_version: Mapping[Cell, Sequence[ObjectPart]]) -> list[dict[Cell, ObjectPart]]:
    """Return the copies of each part, in the order of the input.

    Parts are paired by their keys. A generated name differs in each rendering, but its length does not. So the objects
    of a template that remain are paired if they have the same kind and the same size.

    For example, these objects of one chart give three groups::

        v1.35               v1.37
        Service web         Service web         paired by their key
        Job migrate-x7k2p   Job migrate-9qd4m   paired by their template, kind and size
                            Ingress web         alone in its group, so there is nothing to compare
    """
    groups: list[dict[Cell, ObjectPart]] = []
    previous: dict[str, dict[Cell, ObjectPart]] = {}
    for cell, parts in by_version.items():
        keys = {part.key for part in parts}
        left = [key for key in previous if key not in keys]
        unpaired = group_pairs((_measure(next(reversed(previous[key].values()))), key) for key in left)
        for part in parts:
            if part.key not in previous:
                earlier = unpaired and unpaired.get(_measure(part))
                previous[part.key] = previous.pop(earlier.pop(0)) if earlier else {}
                if not previous[part.key]:
                    groups.append(previous[part.key])
            previous[part.key][cell] = part
    return groups


def _measure(part: ObjectPart) -> Hashable:
    return part.unit.name, part.item.file, part.noun, part.group_kind, len(part.title), len(repr(part.value))
