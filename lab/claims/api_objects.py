"""Objects of the Kubernetes API that a claim reads as they were stored.

The API omits a field that is not set, so the stored JSON cannot tell an absent key from a mistyped one. An object
therefore carries the keys that it may have. With ``limits`` stored as ``{"memory": "80Mi"}``:

* ``'cpu' not in limits`` is true, and ``'cpus' not in limits`` is UNKNOWN.
* ``limits.cpu != '1'`` is UNKNOWN, because only ``in`` and ``not in`` accept an absent key.
"""

from collections.abc import Collection, Mapping
from typing import Any

from lab.stages.common.values.declarations import Shape


class ApiShape(dict[str, Shape]):
    """The fields of a type of the API. A newer Kubernetes may have more, which a claim names in brackets."""


class ApiObject(dict[str, Any]):
    """A stored object. A claim may test for the absence of its ``possible_keys``, and of no other key."""

    def __init__(self, values: Mapping[str, Any], possible_keys: Collection[str]) -> None:
        super().__init__(values)
        self.possible_keys = possible_keys
