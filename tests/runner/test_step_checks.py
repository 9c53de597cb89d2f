"""The steps before a component's exit or a lost connection count, but only with the evidence of a whole stage."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.claims.judge import CRASH, VALID_STEPS
from lab.claims.language import parse_claims
from lab.core.blame import Blame
from lab.core.model import ComponentCrash, ComponentExit, ConnectionLost, Interrupted, LabError, NodeFault, WaitTimeout
from lab.nodes.contract import Node
from lab.nodes.remote.host import RemoteHost
from lab.results.reading import read
from lab.results.store import Store
from lab.runner import monitor
from lab.runner.attempt import store_attempt
from lab.runner.cell_run import CellRun
from lab.stages import by_name
from tests.conftest import ROOT
from tests.runner.fakes import lab, notes, plan  # noqa: F401

RECORDED = Store(ROOT / "experiments/resize/results").attempts(stage="steps")[-1]
EXIT = ComponentExit("kubelet was killed by SIGKILL")
PANIC = ComponentCrash("kubelet exited: panic: nil map", "kubelet", "panic: nil map")
LOST = ConnectionLost("had not returned after 5 minutes")
PREDICTIONS = {
    "earlier": "steps['one limit'].answer == 'refused' and not steps['pods'].killed",
    "broken-answer": "steps['both'].answer == 'accepted'",
    "broken-state": "not steps['both'].killed",
    "broken-problem": "steps['both'].problem == ''",
    "later": "not steps['to Guaranteed'].killed",
    "whole": "not any(len(steps[name].evicted) > 0 for name in steps)",
}
CLAIMS = "".join(
    f'```yaml\nid: {name}\nstage: steps\ntitle: T\nwhen: "True"\npredict: "{text}"\nfalsify: "not ({text})"\n```\n'
    for name, text in PREDICTIONS.items()
)
ONLY_EARLIER = dict.fromkeys(PREDICTIONS, "UNKNOWN") | {"earlier": "HELD"}
NOTHING = dict.fromkeys(PREDICTIONS, "UNKNOWN")


class Scene:
    """A stage of which two steps end. The third saves all its output, and then the stage meets an error."""

    def __init__(self, lab):
        self.lab = replace(lab, claims=replace(lab.claims, claims=parse_claims(CLAIMS)))
        self.cluster = Mock(cell=RECORDED.cell, texts={}, has_services=False, environment=RECORDED.environment)
        self.cluster.read_clock_s = lambda: None
        self.cluster.plane_cpu_s = dict
        host = Mock(RemoteHost, outages_s=[])
        self.cluster.node = Node(id="node", provider="host", host=host, folder=lab.logs, facts={"vcpus": "2"})
        self.during = {}

    def fail(self, error):
        """Return the stored attempt, or None."""

        def collect(ctx):
            for name, text in RECORDED.raw().items():
                if name.partition("-")[0] in ("1", "2", "3") or not (name[0].isdigit() or name == "load.jsonl"):
                    ctx.save(name, text)
            for number in (1, 2, 3):
                self.during.get(number, str)()
                if number < 3:
                    ctx.end_step(number)
            raise error

        stage = replace(by_name["steps"], collect=collect)
        planned = plan(stage, cells=(RECORDED.cell,))
        run = CellRun(RECORDED.cell, [stage], planned, self.lab)
        run.cluster = self.cluster
        with pytest.raises((LabError, Interrupted)):
            store_attempt(stage, run)
        attempts = self.lab.store.attempts()
        return read(replace(attempts[0], quick=True), self.lab.claims) if attempts else None


@pytest.fixture
def scene(lab, monkeypatch):
    monkeypatch.setattr(monitor, "Stream", lambda host, argv: Mock(read_lines=list))
    return Scene(lab)


def list_verdicts(reading):
    return {judgement.claim: judgement.verdict for judgement in reading.judgements}


@pytest.mark.parametrize("error", [EXIT, LOST])
def test_only_the_earlier_steps_are_judged_and_the_stage_is_still_missing(scene, error):
    reading = scene.fail(error)

    assert list_verdicts(reading) == ONLY_EARLIER
    assert reading.problem == str(error)
    assert not reading.is_complete
    assert reading.blame is Blame.CONNECTION


@pytest.mark.parametrize(("checks", "valid"), [([None, None], 2), ([None, PANIC], 1), ([PANIC], 0)])
def test_a_crash_is_stored_with_its_record_even_in_the_first_step(scene, checks, valid):
    scene.cluster.check_node.side_effect = checks

    reading = scene.fail(PANIC)

    assert json.loads(reading.raw()[CRASH]) == {"component": "kubelet", "dump": "panic: nil map"}
    assert reading.raw()[VALID_STEPS] == f"{valid}\n"
    assert reading.problem == str(PANIC)
    assert reading.blame is Blame.CRASH
    assert all(judgement.counts for judgement in reading.judgements)


def test_another_exit_has_no_such_record(scene):
    assert CRASH not in scene.fail(EXIT).raw()


def test_another_exit_in_the_first_step_stores_nothing(scene):
    scene.cluster.check_node.side_effect = EXIT
    assert scene.fail(EXIT) is None


def test_an_exit_may_first_show_as_a_timeout(scene):
    scene.cluster.check_node.side_effect = [None, None, EXIT]
    assert list_verdicts(scene.fail(WaitTimeout("no answer"))) == ONLY_EARLIER


def test_a_step_does_not_count_if_the_check_after_it_finds_the_exit(scene):
    scene.cluster.check_node.side_effect = [None, EXIT]
    reading = scene.fail(EXIT)
    assert [step["answer"] for step in reading.view["steps"].values()][:3] == ["accepted", None, None]


@pytest.mark.parametrize("error", [NodeFault("the node has rebooted"), Interrupted(2)])
def test_other_endings_discard_the_stage(scene, error):
    assert scene.fail(error) is None


@pytest.mark.parametrize("cause", ["explain_exit", "explain_full_disk"])
@pytest.mark.parametrize("error", [LOST, PANIC])
def test_a_fault_of_this_machine_discards_the_stage(scene, cause, error):
    scene.cluster.node = replace(scene.cluster.node, **{cause: lambda: "it ran out"})
    assert scene.fail(error) is None


@pytest.mark.parametrize(("is_last", "is_stored"), [(True, False), (False, True)])
def test_a_failed_node_check_discards_the_steps_unless_a_later_one_passes(scene, is_last, is_stored):
    foreign = NodeFault("the node has pods that the lab did not create")
    scene.cluster.check_node.side_effect = [None, foreign] if is_last else [foreign, None]
    assert (scene.fail(EXIT) is not None) == is_stored


def test_a_hung_program_discards_the_steps(scene, monkeypatch):
    monkeypatch.setattr(monitor, "_choose_hang_check", lambda context: lambda: "a program hangs")
    assert scene.fail(EXIT) is None


@pytest.mark.parametrize(("step", "expected"), [(2, NOTHING), (3, ONLY_EARLIER)])
def test_only_the_outages_of_the_broken_step_are_no_pause(scene, step, expected):
    scene.during[step] = lambda: scene.cluster.node.host.outages_s.extend([60, 300])
    assert list_verdicts(scene.fail(LOST)) == expected


def test_a_clock_that_stood_still_is_noticed_before_the_connection_is_lost(scene):
    scene.cluster.read_clock_s = Mock(side_effect=[100, 101, 40])
    reading = scene.fail(LOST)

    assert list_verdicts(reading) == NOTHING
    assert "the node's clock stood still" in reading.problem
