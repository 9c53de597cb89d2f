"""Select the pods of the cpu stage and check that they fit on the node."""

from __future__ import annotations

import math
from fractions import Fraction

from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.experiment.schema import to_tuple
from lab.rules.defaults import apply_defaults, parse_resource_list
from lab.rules.pods import compute_pod_request
from lab.rules.qos import Behaviour
from lab.stages.contract import Setup


def select_neighbour(experiment: Experiment) -> str:
    """Return the busy neighbour: by default, the built-in one."""
    return experiment.get_settings("cpu").neighbour or "neighbour"


def select_pods(experiment: Experiment) -> tuple[str, ...]:
    """Return the pods to compare, the baseline first."""
    return to_tuple(experiment.get_settings("cpu").compare, experiment.pods)


def compute_required_cpus(experiment: Experiment) -> dict[str, int]:
    """Return, for every pod, how many CPUs a node needs to schedule it next to the neighbour."""
    reserved = _compute_request(experiment, select_neighbour(experiment)) + _compute_request(experiment, "critical")
    return {name: math.ceil(reserved + _compute_request(experiment, name)) for name in select_pods(experiment)}


def validate(setup: Setup) -> None:
    """Raise UsageError if a pod would be unschedulable."""
    for name, cpus in compute_required_cpus(setup.experiment).items():
        if setup.node and cpus > setup.node.cpus:
            raise UsageError(
                f"stage cpu: pod {name} does not fit next to the busy neighbour on a node with {setup.node.cpus} CPUs: "
                f"set `[node] cpus = {cpus}` in cases.toml"
            )


def _compute_request(experiment: Experiment, name: str) -> Fraction:
    spec = experiment.render_spec(name)
    # Any behaviour will do: they default spec.resources differently, but the effective request is the same.
    return compute_pod_request(
        apply_defaults(spec, Behaviour.FIXED.defaults), "cpu", parse_resource_list(spec, "overhead")
    )
