"""Parse the JSON Lines output of node scripts, which begins with a "start" record and finishes with an "end" record."""

import json
from collections.abc import Iterable
from typing import Any

from lab.core.model import ParseError

Record = dict[str, Any]


def parse_records(text: str, program: str, version: int = 1, *, or_version: int | None = None) -> list[Record]:
    """Return the records, each with its ``line``. ``or_version`` is a compatible older format version.

    Raise ParseError if the output is truncated or comes from another program or version.
    """
    parsed: list[Record] = []
    for number, line in enumerate(text.splitlines(), start=1):
        try:
            record = json.loads(line)
        except ValueError as error:
            raise ParseError(f"{program}: a line is not JSON", line) from error
        if not isinstance(record, dict) or "kind" not in record:
            raise ParseError(f"{program}: a line is not a record", line)
        parsed.append({**record, "line": number})
    start = parsed[0] if parsed else {}
    if start.get("kind") != "start" or start.get("program") != program:
        raise ParseError(f"not the output of {program}", text)
    found_version = start.get("version")
    if found_version not in (version, or_version or version):
        raise ParseError(f"{program}: format version {found_version}, this lab reads {version}", text)
    if parsed[-1]["kind"] != "end":
        raise ParseError(f"{program}: truncated output, the end record is missing", text[-200:])
    return parsed


def filter_by_kind(parsed: Iterable[Record], kind: str) -> list[Record]:
    return [record for record in parsed if record["kind"] == kind]


def add_sources(parsed: Iterable[Record], file: str) -> list[Record]:
    """Return the records, each with its ``source``, such as ``cgroups.jsonl:12``."""
    return [{**record, "source": f"{file}:{record['line']}"} for record in parsed]
