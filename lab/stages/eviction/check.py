"""What of an experiment's pods and claims would leave the eviction stage without an answer, before a node boots."""

from __future__ import annotations

import re
from collections.abc import Mapping, Sequence
from typing import Any

import yaml

from lab.core.model import Cell, UsageError
from lab.experiment import Experiment
from lab.experiment.cases import held_mib
from lab.kubernetes.contract import EVICTION_THRESHOLD
from lab.rules import ranking
from lab.rules.defaults import amounts, read_pod
from lab.rules.pods import ranked_memory_request
from lab.rules.qos import behaviour_of, classify
from lab.rules.quantities import memory_bytes
from lab.rules.ranking import RankedPod
from lab.stages.eviction import stage as eviction
from lab.stages.eviction.repetition import LEAST_DISTANCE_MIB, MIB, short_names

SYSTEM_MIB = 300
"""What a local node needs for itself: 230 MiB were measured, and the kernel takes some that it never shows."""


def check(experiment: Experiment, cells: Sequence[Cell], asked: Sequence[str], node_mib: int | None) -> None:
    """UsageError for pods and claims that would only show to be in vain after minutes on a node.

    ``asked`` are the expressions of the stage's claims, ``node_mib`` is the memory of a node, where the lab decides it.
    """
    names = eviction.pods(experiment)
    specs = {name: spec_of(experiment, name) for name in names}
    holding = {name: held_mib(experiment.cases[name]) + eviction.OVERHEAD_MIB for name in names}
    for name, spec in specs.items():
        loads = {spec["containers"][0]["name"]: experiment.cases[name], **experiment.cases[name].get("load", {})}
        parts = [
            (spec, holding[name]),
            *((part, loads.get(part["name"], {}).get("memory_mib", 0)) for part in spec["containers"]),
        ]
        for part, held in parts:
            limit = part.get("resources", {}).get("limits", {}).get("memory")
            if held and limit is not None and memory_bytes(str(limit)) <= held * MIB:
                raise UsageError(f"pod {name} cannot hold {held} MiB of memory: its limit is {limit}")
    threshold = memory_bytes(EVICTION_THRESHOLD) // MIB
    needed = threshold + sum(holding.values()) + SYSTEM_MIB
    if node_mib is not None and node_mib < needed:
        raise UsageError(
            f"the pods hold {sum(holding.values())} MiB, and the kubelet evicts below {threshold} MiB of free memory: "
            f"that takes a node of {needed} MiB (`[node] memory_mib` in cases.toml)"
        )
    for name, short in short_names(names).items():
        full = name.partition("/")[2]
        if short != full and any(f"'{full}'" in text or f'"{full}"' in text for text in asked):
            raise UsageError(f"a claim of the stage eviction speaks of {full!r}: in its orders that pod is {short!r}")
    if any(re.search(r"\bmodels\b", text) for text in asked) and not any(map(_has_priority, specs.values())):
        for cell in cells:
            gates = {gate.name: gate.enabled for gate in cell.gates if gate.component in (None, "apiserver")}
            planned = [
                RankedPod(
                    name=name,
                    qos=classify(spec, behaviour_of(cell.minor, gates)),
                    memory_request_bytes=ranked_memory_request(read_pod(spec), amounts(spec, "overhead")),
                    usage_bytes=holding[name] * MIB,
                )
                for name, spec in specs.items()
            ]
            ranking.check_sizes(planned, LEAST_DISTANCE_MIB * MIB)


def spec_of(experiment: Experiment, name: str) -> dict[str, Any]:
    """The spec of a pod as it is applied."""
    documents = yaml.safe_load_all(experiment.render(name))
    return next(dict(document["spec"]) for document in documents if document["kind"] == "Pod")


def _has_priority(spec: Mapping[str, Any]) -> bool:
    """Then only the API server knows the number by which the pod is ranked."""
    return bool(spec.get("priorityClassName"))
