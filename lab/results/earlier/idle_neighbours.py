"""Recognize a cpu measurement of an earlier release whose neighbour was busy although cases.toml has ``busy = 0``.

The measurement itself does not show that line, so this is decided from today's file.
"""

from lab.core.model import sha256_text
from lab.experiment.model import Experiment
from lab.results.store import Attempt
from lab.stages.cpu import loads


def list_kept_busy(attempt: Attempt, experiment: Experiment) -> list[str]:
    """Return the keys in the measurement's stamp of the neighbours that ran the default load, and would now sleep."""
    if attempt.stage != "cpu" or experiment.load_error:
        return []
    keys = []
    for name in loads.select_neighbours(experiment):
        if loads.is_idle(experiment, name):
            load = loads.choose_load(experiment, name) | {"busy": loads.choose_default(experiment, name)}
            key = f"manifest/{name}"
            keys += [key] if attempt.stamp.inputs.get(key) == sha256_text(experiment.render(name, **load)) else []
    return keys
