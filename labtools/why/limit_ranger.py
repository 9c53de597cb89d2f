"""Read which requests and limits the LimitRanger admission plugin has added to a stored pod."""

import re
from typing import NamedTuple

from lab.manifest.workloads import Object, get_mapping

LIMIT_RANGER = "kubernetes.io/limit-ranger"
_CLAUSE = re.compile(r"([^ ;,]+(?:, [^ ;,]+)*) (request|limit) for (?:init )?container ([^ ;]+)")


class AddedDefault(NamedTuple):
    """The resources for which a container got a default. ``field`` is ``request`` or ``limit``."""

    container: str
    field: str
    resources: tuple[str, ...]


def get_annotation(metadata: Object) -> str:
    return str(get_mapping(metadata, "annotations").get(LIMIT_RANGER) or "")


def read_added_defaults(metadata: Object) -> list[AddedDefault]:
    """Parse the annotation, which has clauses such as ``cpu, memory limit for init container setup``."""
    clauses = _CLAUSE.findall(get_annotation(metadata))
    return [AddedDefault(container, field, tuple(names.split(", "))) for names, field, container in clauses]
