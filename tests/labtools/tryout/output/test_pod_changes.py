"""How `lab try` compares its measured pods, on the output of the survey's nodes."""

import json
import logging
from dataclasses import fields, replace
from functools import cache
from types import SimpleNamespace

import pytest

from lab.core.model import Cell
from lab.manifest.pods import make_pod_name
from lab.report.changes.effects import Effect
from lab.results.reading import Reading
from lab.results.store import Store
from lab.rules.cgroups import WEIGHT
from lab.rules.expected import PodTree
from lab.stages import kernel
from lab.workload_stages.watch.outcome import Assessment, Cause, Indication, Outcome
from labtools.check.comparing import Comparison
from labtools.check.verdict import CheckVerdict
from labtools.tryout import renderings, strict
from labtools.tryout.kernel_stage import FAILURES_FILE
from labtools.tryout.output import cgroups, opening, pod_changes
from labtools.tryout.output.measured import MeasuredPod, VersionResult
from labtools.tryout.output.pod_changes import Measured, compare_versions
from labtools.tryout.output.table import TableLine
from labtools.unjudged.exclusions import Exclusions
from tests.conftest import ROOT
from tests.labtools.manifests import load_workloads

SURVEY = ROOT / "experiments/survey"
WORKLOADS = {workload.name: workload for workload in load_workloads(str(SURVEY / "manifests/pods.yaml"))}
TITLES = {name: workload.title for name, workload in WORKLOADS.items()}


@cache
def load(version):
    return next(
        attempt for attempt in Store(SURVEY / "results").attempts(stage="kernel") if attempt.cell.version == version
    )


def measure(version, *pods, edit=lambda statuses: None, failures=None):
    """Return an attempt as `lab try` stores it. ``edit`` changes the statuses of the pods, by name."""
    attempt = load(version)
    raw = dict(attempt.raw())
    listing = json.loads(raw["pods.json"])
    edit({pod["metadata"]["name"]: pod["status"] for pod in listing["items"]})
    raw |= {"pods.json": json.dumps(listing), FAILURES_FILE: json.dumps(failures or {})}
    stored = {field.name: getattr(attempt, field.name) for field in fields(attempt)}
    files = {f"raw/{name}": text.encode() for name, text in raw.items()}
    stored |= {"files": tuple(files), "packed": files}
    reading = Reading(**stored, observation=kernel.STAGE.parse(raw), view=None, problem="", judgements=())
    return Measured(reading=reading, workloads={name: WORKLOADS[name] for name in pods})


def compare(*runs):
    changes = compare_versions(runs, TITLES, ())
    verdict = CheckVerdict(versions=[run.reading.cell for run in runs], unanswered=(), results=(), comparisons=())
    return changes, strict.list_failures(verdict, changes, runs, 0)


def test_a_higher_class_is_listed_and_passes(capsys):
    pods = ("range-pod-empty", "range-pod-absent")
    changes, failures = compare(measure("v1.37.1", *pods), measure("v1.36.5", *pods))
    cells = [changes[0].before, changes[0].now]
    servers = Comparison(before=cells[0], now=cells[1], entries=())
    opening.show(CheckVerdict(versions=cells, unanswered=(), results=(), comparisons=[servers]), changes, Exclusions())

    text = " ".join(capsys.readouterr().out.split())
    assert text.startswith(
        "From v1.36.5 to v1.37.1, 1 pod gets another class, of 0 objects compared. "
        "On the nodes, 1 pod has the same class and cgroup settings. "
        "Another QoS class - BestEffort becomes Burstable Pod range-pod-empty ("
    )
    assert "oom_score_adj: 1000 → 993" in text
    assert failures == []


def test_a_lower_class_fails():
    def lower(statuses):
        statuses["range-pod-absent"]["qosClass"] = "BestEffort"

    _, failures = compare(measure("v1.36.5", "range-pod-absent"), measure("v1.37.1", "range-pod-absent", edit=lower))
    assert failures == ["1 pod with a lower class"]


def test_ephemeral_storage_that_comes_and_goes_in_a_status_is_no_change():
    def report_storage(statuses):
        statuses["range-pod-absent"]["resources"]["requests"]["ephemeral-storage"] = "256Mi"

    runs = (measure("v1.37.1", "range-pod-absent"), measure("v1.37.1", "range-pod-absent", edit=report_storage))
    [changes], _ = compare(*runs)
    assert list(changes.entries) == []


def stop(statuses):
    statuses["range-pod-absent"]["phase"] = "Pending"


def test_a_pod_that_no_longer_runs_fails():
    _, failures = compare(measure("v1.36.5", "range-pod-absent"), measure("v1.37.1", "range-pod-absent", edit=stop))
    assert failures == ["1 pod no longer running"]


def test_a_pod_that_runs_nowhere_is_not_the_same():
    runs = [
        measure(version, "range-pod-absent", edit=stop, failures={"range-pod-absent": "no room"})
        for version in ("v1.36.5", "v1.37.1")
    ]
    [changes], failures = compare(*runs)
    assert (changes.same, len(changes.uncompared), failures) == ([], 1, [])


def test_with_one_version_a_rejection_by_the_kubelet_fails():
    def reject(statuses):
        statuses["range-pod-absent"].update(phase="Failed", reason="SysctlForbidden", containerStatuses=[])

    assert compare(measure("v1.37.1", "range-pod-absent", edit=reject))[1] == ["1 pod rejected"]
    assert compare(measure("v1.37.1", "range-pod-absent"))[1] == []


def judge(outcome, *causes):
    assessment = Assessment(outcome, tuple(Indication(cause, "app") for cause in causes))
    return SimpleNamespace(assessment=assessment, pod=SimpleNamespace(qos="Burstable"))


CRASHED = judge(Outcome.FAILED, Cause.ERROR_EXIT)


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("old", "new", "effects", "is_same"),
    [
        (judge(Outcome.READY), CRASHED, [Effect.STOPPED], False),
        (CRASHED, judge(Outcome.READY), [Effect.STARTED], False),
        (CRASHED, judge(Outcome.FAILED, Cause.OOM_KILL), [Effect.BEHAVIOUR], False),
        (CRASHED, judge(Outcome.FAILED, Cause.RESTART), [], True),
        (judge(Outcome.READY), judge(Outcome.UNKNOWN, Cause.STARVED), [], False),
    ],
)
def test_watched_outcomes_differ_in_their_kind_and_not_in_their_timing(monkeypatch, old, new, effects, is_same):
    answers = iter((old, new))
    monkeypatch.setattr(Measured, "is_watch", True)
    monkeypatch.setattr(pod_changes, "parse_round", lambda raw: None)
    monkeypatch.setattr(pod_changes, "describe_answer", lambda answer: "its cause")
    monkeypatch.setattr(pod_changes.PodAnswer, "from_round", lambda *_: next(answers))
    [changes], _ = compare(*[measure("v1.37.1", "range-pod-absent")] * 2)

    assert [entry.effect for entry in changes.entries] == effects
    assert bool(changes.same) is is_same


def test_the_renderings_of_one_workload_get_the_same_pod():
    web = WORKLOADS["range-pod-absent"]
    workloads = [replace(web, number=1, minors=(36,)), replace(web, number=2, minors=(37,))]
    groups = renderings.group_versions(
        workloads, [Cell(distro="upstream", version=f"v1.{minor}.0") for minor in (36, 37)]
    )
    assert [(cell.minor, make_pod_name(workload)) for [cell], [workload] in groups] == [
        (36, "range-pod-absent-1"),
        (37, "range-pod-absent-1"),
    ]


def test_only_pods_whose_values_differ_have_a_tree(capsys, caplog):
    def build(title, *weights, note=""):
        results = {}
        for number, weight in enumerate(weights):
            observed = PodTree(qos="Burstable", parent="burstable", files={WEIGHT: weight}, branches=())
            results[f"v1.3{number}.0"] = VersionResult(messages=[TableLine(note)] if note else [], observed=observed)
        return MeasuredPod(title=title, caveats=(), results=results)

    pods = [build("plain", 1, 1), build("heavy", 1, 2), build("noted", 1, 1, note="a note")]
    changes = [SimpleNamespace(same=[SimpleNamespace(name="plain"), SimpleNamespace(name="noted")])]
    cgroups.show_pods(pods, changes)
    text = capsys.readouterr().out
    assert (text.count(WEIGHT), "plain" in text, "a note" in text) == (1, False, True)

    caplog.set_level(logging.DEBUG, "lab")
    cgroups.show_pods(pods, changes)
    assert capsys.readouterr().out.count(WEIGHT) == 3
