"""The preparation of a user's pods, as the runner gets it from the command line."""

from pathlib import Path
from types import SimpleNamespace

from lab.preparation.hook import UserPods
from lab.preparation.submission.gate import AdmissionGate
from lab.stages import by_name
from lab.stages.common.admissions import placement
from lab.stages.common.collecting.context import StageContext


def prepare_with(fetch):
    """Return a preparation that gets its images from a function."""
    preparation = UserPods(Path("unused"), print)
    preparation.images = SimpleNamespace(fetch=fetch)
    return preparation


def build_context(cluster, experiment, save, stage="class", **fields):
    """Return the context of an attempt whose pods are judged as they were written."""
    gate = AdmissionGate({})
    fields = {"params": {}, "progress": print, "stamped": by_name[stage].hash_inputs(experiment), **fields}
    experiment = placement.place(by_name[stage], experiment)
    return StageContext(cluster=cluster, experiment=experiment, save=save, seed=0, gate=gate, **fields)
