"""Parse the logs of containers, and the values that they print as ``NAME=value``."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass

from lab.experiment.secrets import MASK
from lab.observe.inside import Sourced
from lab.observe.lines import Record, parse_records

FILE = "logs.jsonl"
_ASSIGNMENT = re.compile(r"([A-Za-z_][\w.-]{0,63})=(.*)")
_NUMBER = re.compile(r"-?\d{1,20}(\.\d+)?([eE][-+]?\d{1,2})?")


@dataclass(frozen=True, slots=True, kw_only=True)
class ContainerLog:
    """The log of one instance: the last value of every name with the number of its record, and the last lines."""

    values: Mapping[str, float | str | None]
    value_lines: Mapping[str, int]
    tail: Sequence[str]

    @classmethod
    def from_records(cls, records: Sequence[Record]) -> ContainerLog:
        """Read the "log" records of a node script."""
        values = {}
        value_lines = {}
        for record in records:
            if match := _ASSIGNMENT.match(record["text"]):
                values[match[1]] = _parse_value(match[2].strip())
                value_lines[match[1]] = record["line"]
        tail = [record["text"] for record in records if record["tail"]]
        return cls(values=values, value_lines=value_lines, tail=tail)


def _parse_value(text: str) -> float | str | None:
    if MASK in text or text.endswith("…"):
        return None
    if match := _NUMBER.fullmatch(text):
        fraction, exponent = match.groups()
        return float(text) if fraction or exponent else int(text)
    return text


@dataclass(frozen=True, slots=True, kw_only=True)
class Instance:
    """One run of a container. Its first record is at ``line`` of ``file``."""

    file: str
    line: int
    log: ContainerLog

    def locate(self) -> str:
        """Return the source of the log."""
        return f"{self.file}:{self.line}"

    def read_values(self) -> dict[str, Sourced]:
        """Return the values that the container printed, with their sources."""
        values = {}
        for name, value in self.log.values.items():
            values[name] = Sourced(value, f"{self.file}:{self.log.value_lines[name]}")
        return values


def parse_logs(file: str, text: str) -> dict[str, dict[str, list[Instance]]]:
    """Parse the output of pod_logs.py. Return the instances by pod UID and container, the newest last."""
    sections: list[list[Record]] = []
    for record in parse_records(text, "pod-logs"):
        if record["kind"] == "instance":
            sections.append([record])
        elif record["kind"] == "log":
            sections[-1].append(record)
    pods: dict[str, dict[str, list[Instance]]] = {}
    for header, *lines in sections:
        containers = pods.setdefault(header["uid"], {})
        instance = Instance(file=file, line=header["line"], log=ContainerLog.from_records(lines))
        containers.setdefault(header["container"], []).append(instance)
    return pods
