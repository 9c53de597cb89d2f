"""Run a scenario, and return its transcript and the identity that its attempts have."""

import sys
from functools import partial
from pathlib import Path

import pytest

from lab.core.model import LabError, Stamp
from lab.experiment.model import Experiment
from lab.kubernetes.contract import Cluster
from lab.stages import by_name
from lab.stages.common.contract import Options, Setup, Stage
from tests.conftest import ROOT
from tests.helpers.preparation import build_context
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.history import Entry
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import SCRIPTS, install, redirect_to
from tests.stages.requests.journal import describe_coverage
from tests.stages.requests.scenarios import Scenario
from tests.stages.requests.transcript import collapse_polls, compute_digest

OPTIONS = Options(reps=2)


def record(scenario: Scenario, folder: Path) -> tuple[str, Entry]:
    """Return the transcript of a scenario and its entry for the history. ``folder`` must be empty."""
    experiment = scenario.load(folder)
    stamp = _compute_stamp(scenario, experiment)
    host = RecordingHost(FakeCluster())
    with redirect_to(host):
        cluster = install(host, scenario.cell, experiment, folder, user_access=scenario.user_access)
        if scenario.stage:
            host.lines.clear()
            _collect(scenario, experiment, cluster, host)
    text = "".join(f"{line}\n" for line in collapse_polls(host.lines))
    for path, name in ((folder, "FOLDER"), (sys.executable, "PYTHON")):
        text = text.replace(str(path), name)
    text = text.replace(f"PYTHONPATH={ROOT} ", "PYTHONPATH=LAB ")
    return text, Entry(transcript=compute_digest(text), stamp=stamp.digest[:12])


def _collect(scenario: Scenario, experiment: Experiment, cluster: Cluster, host: RecordingHost) -> None:
    def save(name: str, text: str) -> None:
        coverage = describe_coverage(text)
        host.lines.append(f"save {name}: {coverage}" if coverage else f"save {name}")

    stage = by_name[scenario.stage]
    stage.validate(Setup(experiment=experiment, cells=[scenario.cell]))
    host.cluster.leave_pod("leftover")
    for delay_s, event in scenario.events.items():
        host.cluster.clock.schedule(delay_s, partial(event, host.cluster))
    host.cluster.clock.advance(0)
    context = build_context(
        cluster, experiment, save, stage.name, params=stage.params(OPTIONS), progress=lambda _: None
    )
    if scenario.error:
        with pytest.raises(LabError, match=scenario.error):
            stage.collect(context)
    else:
        stage.collect(context)
    assert context.problems == []


def _compute_stamp(scenario: Scenario, experiment: Experiment) -> Stamp:
    """The installation affects every stage, so its stamp has only the inputs that all stages share."""

    def stamp(stage: Stage) -> Stamp:
        return stage.stamp(experiment, SCRIPTS, OPTIONS, scenario.cell.distro)

    if scenario.stage:
        return stamp(by_name[scenario.stage])
    first, *others = map(stamp, by_name.values())
    shared = dict(first.inputs)
    for other in others:
        for name in first.difference(other):
            shared.pop(name, None)
    return Stamp(inputs=shared)
