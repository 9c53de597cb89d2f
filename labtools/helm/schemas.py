"""Tell whether helm might download a schema.

Helm has no offline mode. It downloads what the schema of the values refers to
(``pkg/chart/common/util/jsonschema.go``).
"""

import json
import re
from typing import Any

from labtools.helm.chart import Chart

_URL = re.compile(r"\s*https?:", re.IGNORECASE)
_SCHEMA_REFERENCES = ("$ref", "$dynamicRef", "$recursiveRef")
_BUILT_IN_DRAFT = re.compile(r"https?://json-schema\.org/(?:draft-0[467]/|draft/2019-09/|draft/2020-12/)?schema#?")


def may_fetch_schema(chart: Chart) -> bool:
    """Return whether validating the values of a chart or of its subcharts may download a schema."""
    parts = [part for part, _ in chart.walk()]
    return any(part.unreadable or _has_outside_reference(part.read_bytes("values.schema.json")) for part in parts)


def _has_outside_reference(schema: bytes) -> bool:
    pairs: list[tuple[str, Any]] = []
    try:
        json.loads(schema or "{}", object_pairs_hook=pairs.extend)
    except ValueError, RecursionError:
        return True
    bases = []
    for key, value in pairs:
        if not isinstance(value, str):
            continue
        if key in _SCHEMA_REFERENCES and not value.startswith("#"):
            return True
        if key == "$schema" and not _BUILT_IN_DRAFT.fullmatch(value):
            return True
        if (key == "$id" and not value.startswith("#")) or (key == "id" and _URL.match(value)):
            bases.append(value)
    # Up to 3.18.4, Helm resolves even a local reference against its base, unless that is the plain ID of the file.
    has_reference = any(key in _SCHEMA_REFERENCES for key, _ in pairs)
    return has_reference and (len(bases) > 1 or any("#" in base.removesuffix("#") for base in bases))
