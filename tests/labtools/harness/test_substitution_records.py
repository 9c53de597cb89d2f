"""The records of the substitutions of `lab try`."""

import json

from lab.experiment.substitution.records import format_record, read_effects
from labtools.tryout.adhoc import build_experiment
from tests.experiment.awkward_pod import AWKWARD
from tests.labtools.manifests import load_workloads


def test_a_record_keeps_the_effects(tmp_path):
    pod = build_experiment(load_workloads(str(AWKWARD)), tmp_path).substitute("awkward-1")
    record = json.loads(json.dumps(format_record(pod)))
    assert read_effects(record) == pod.effects
    assert len(pod.effects) > 10
