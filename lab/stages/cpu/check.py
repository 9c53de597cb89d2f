"""Which of an experiment's pods would wait in vain for a place next to the busy neighbour, before a node boots."""

from __future__ import annotations

import math
from fractions import Fraction

from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.rules.defaults import amounts, apply_defaults
from lab.rules.pods import pod_request
from lab.rules.qos import Behaviour
from lab.stages.cpu import stage as cpu
from lab.stages.eviction.check import spec_of


def cpus_needed(experiment: Experiment) -> dict[str, int]:
    """By pod that is compared: CPUs of a node on which it fits next to the neighbour."""
    around = sum((_request(experiment, name) for name in (cpu.neighbour_of(experiment), "critical")), Fraction(0))
    return {name: math.ceil(around + _request(experiment, name)) for name in cpu.compared(experiment)}


def check(experiment: Experiment, node_cpus: int) -> None:
    """UsageError for the first pod that does not fit on a node with so many CPUs."""
    for name, cpus in cpus_needed(experiment).items():
        if cpus > node_cpus:
            raise UsageError(
                f"stage cpu: pod {name} does not fit next to the busy neighbour on a node with {node_cpus} CPUs: "
                f"it takes {cpus} (`[node] cpus` in cases.toml)"
            )


def _request(experiment: Experiment, name: str) -> Fraction:
    spec = spec_of(experiment, name)
    # Any of the behaviours: they differ in what the pod-level block completes, not in what it asks for.
    return pod_request(apply_defaults(spec, Behaviour.FIXED.defaults), "cpu", amounts(spec, "overhead"))
