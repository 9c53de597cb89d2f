"""Parsers for the output of ``node_facts.sh`` and for the feature gates in a component's metrics."""

import re
from collections.abc import Mapping
from dataclasses import dataclass
from functools import partial

from lab.core.model import Missing, ParseError

HEADER = "lab node-facts 1"
FAILED = re.compile(r"^\(exit \d+\)$", flags=re.MULTILINE)
"""The line that node_facts.sh appends to the output of a failed command."""

UNKNOWN_GATES = "gates-unknown.json"
"""The raw file that lists, by component, the gates of the cell that it does not know. Usually absent."""

KERNEL_LACKS = "kernel-lacks.txt"
"""The raw file that names the features which an outdated kernel lacks. Usually absent."""

KUBELET_VERSION_PATTERN = r"^Kubernetes (v\S+)$"


@dataclass(frozen=True, slots=True, kw_only=True)
class NodeFacts:
    """Facts about a node, parsed from ``text``. ``runc`` omits the build suffix; ``containerd`` keeps it."""

    kernel: str
    cpu_model: str
    cpus: int
    memory_kib: int
    cgroup_mode: str
    containerd: str
    runc: str
    kubelet: str
    kubelet_sha256: str
    text: str


def split_sections(text: str) -> dict[str, str]:
    """Split the output into sections by name. Raise ParseError if the header or end marker is missing."""
    lines = text.splitlines()
    if not lines or lines[0] != HEADER:
        raise ParseError("node facts have no header", text)
    if lines[-1] != "== end":
        raise ParseError("node facts are truncated", text[-200:])
    bodies: dict[str, list[str]] = {}
    current: list[str] = []
    for line in lines[1:]:
        if line.startswith("== "):
            current = bodies.setdefault(line[3:], [])
        else:
            current.append(line)
    return {name: "\n".join(body).strip() for name, body in bodies.items()}


def parse_node_facts(text: str) -> NodeFacts:
    """Parse the output of ``node_facts.sh``. Raise ParseError for a missing or malformed section."""
    sections = split_sections(text)
    extract = partial(_extract, sections)
    cgroup_type = extract("cgroup-type", r"^(\S+)$")
    return NodeFacts(
        kernel=extract("kernel", r"^(\S+)$"),
        # On arm64, /proc/cpuinfo has no model name.
        cpu_model="" if sections.get("cpu-model") == "" else extract("cpu-model", r"^(.+)$"),
        cpus=int(extract("cpus", r"^(\d+)$")),
        memory_kib=int(extract("memory-kib", r"^(\d+)$")),
        cgroup_mode="v2" if cgroup_type == "cgroup2fs" else cgroup_type,
        containerd=extract("containerd", r"\bv?(\d+\.\d+\.\d+\S*)"),
        runc=extract("runc", r"^runc version (\d+\.\d+\.\d+[^\s+]*)"),
        kubelet=extract("kubelet", KUBELET_VERSION_PATTERN),
        kubelet_sha256=extract("kubelet-sha256", r"^([0-9a-f]{64})\b"),
        text=text,
    )


def parse_kubelet_version(text: str) -> str:
    """Return the kubelet version in the output of ``node_facts.sh``, or raise ParseError."""
    return _extract(split_sections(text), "kubelet", KUBELET_VERSION_PATTERN)


def _extract(bodies: Mapping[str, str], name: str, pattern: str) -> str:
    match = re.search(pattern, bodies.get(name, ""), flags=re.MULTILINE)
    if match is None or FAILED.search(bodies[name]):
        raise ParseError(f"node facts, section {name}", bodies.get(name, "(absent)"))
    return match[1]


def parse_feature_gates(metrics: str) -> dict[str, bool]:
    pattern = r'^kubernetes_feature_enabled\{name="([^"]+)",stage="[^"]*"\} ([01])$'
    return {name: value == "1" for name, value in re.findall(pattern, metrics, re.MULTILINE)}


def require_gate(gates: Mapping[str, bool], name: str, component: str) -> bool:
    """Return a feature gate's value, or raise Missing. Components list all their gates, so there is no default."""
    if name not in gates:
        listed = f"only {', '.join(sorted(gates))}" if gates else "no gates"
        raise Missing(f"the recorded {component} metrics do not include feature gate {name} ({listed})")
    return gates[name]
