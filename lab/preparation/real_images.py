"""What the stages share that run pods with their own images."""

from collections.abc import Sequence

from lab.core.model import UsageError
from lab.experiment.model import Experiment
from lab.preparation.masks.masked_output import list_objects
from lab.preparation.masks.secrets import validate_values

UNREPRESENTATIVE = (
    "Without KVM, timings and CPU throttling are unrepresentative, and probes may time out: system calls and clock "
    "readings cost over 100 times more, and the threads of a process share one CPU."
)


def validate_pods(experiment: Experiment, names: Sequence[str]) -> None:
    """Raise UsageError unless these pods can run their own programs."""
    for name in names:
        if experiment.cases[name].has_load:
            raise UsageError(f"cases.{name}: a load would replace the pod's own command: remove it, or real_images")
    validate_values(list_objects(experiment))
