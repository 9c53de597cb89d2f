"""The run lifecycle without a node: a fake provider that records events, and an installer that replays captures."""

import json
import multiprocessing
import os
import signal
import time
from collections import Counter
from dataclasses import replace
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.core.model import (
    EXIT_BUG,
    EXIT_INTERRUPTED,
    EXIT_LEFT_BEHIND,
    EXIT_NODE,
    EXIT_OK,
    CleanupError,
    Interrupted,
    NodeError,
    NodeFault,
    ProviderRefusal,
    TransportError,
)
from lab.core.signals import interrupt_on_signal
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.kubernetes.health.logs import collect_logs
from lab.results.reading import read
from lab.runner.schedule import assess_plan, drop_measured, list_reusable
from lab.stages import by_name
from lab.stages.common.contract import Options
from tests.helpers.captures import cell_of
from tests.runner.fakes import NEW, OLD, SCRIPTS, lab, notes, plan, raising, replaying, run, usual_signals  # noqa: F401


def run_missing(plan, lab):
    return run(drop_measured(plan, list_reusable(assess_plan(plan, lab))), lab)


def verdicts(lab):
    """Outcomes by cell and stage, of the newest attempts."""
    return {
        (attempt.cell, attempt.stage): {judgement.verdict for judgement in read(attempt, lab.claims).judgements}
        for attempt in lab.store.attempts()
    }


def test_a_failed_stage_is_unknown_and_the_next_stage_runs(lab, notes):
    stages = replaying("class", raising(NodeError("no pod came up"))), replaying("kernel")

    assert run(plan(*stages, keep="failed"), lab) == EXIT_OK
    assert verdicts(lab) == {(OLD, "class"): {"UNKNOWN"}, (OLD, "kernel"): {"HELD"}}
    assert lab.store.attempts(stage="class")[0].raw()["problem.txt"].startswith("no pod came up")
    assert notes.read() == ["made", "kept"]


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("failure", "code"),
    [
        (raising(TransportError("the node is lost")), EXIT_NODE),
        (raising(ZeroDivisionError("a fault of the lab")), EXIT_BUG),
        (lambda: os.kill(os.getpid(), signal.SIGTERM), EXIT_INTERRUPTED),
        (lambda: os.kill(os.getpid(), signal.SIGHUP), EXIT_INTERRUPTED),
    ],
    ids=["lost", "fault", "SIGTERM", "SIGHUP"],
)
def test_every_exit_path_deletes_the_node_and_discards_partial_attempts(lab, notes, failure, code):
    assert run(plan(replaying("class", failure), replaying("kernel")), lab) == code
    assert notes.read() == ["made", "gone"]
    assert lab.store.attempts() == []
    assert not list(lab.store.root.rglob("*.partial"))
    assert list(lab.logs.glob("*/raw/node-facts.txt"))


@pytest.mark.matrix
@pytest.mark.parametrize("symptom", [lambda: None, raising(NodeError("timed out"))], ids=["unnoticed", "timeout"])
def test_a_node_fault_during_a_stage_stores_nothing_and_replaces_no_verdict(lab, notes, symptom, capfd):
    run(plan(replaying("class")), lab)
    install = lab.kubernetes.install

    def check_node(experiment, is_fresh=False):
        if not is_fresh:
            raise NodeFault("scheduler exited")

    lab.kubernetes.install = lambda *args, **kwargs: replace(install(*args, **kwargs), check_node=check_node)

    assert run(plan(replaying("class", symptom), replaying("kernel")), lab) == EXIT_NODE
    assert len(lab.store.attempts()) == 1
    assert verdicts(lab) == {(OLD, "class"): {"HELD"}}
    assert "scheduler exited" in capfd.readouterr().err


def test_the_error_and_the_logs_of_a_failed_stage_contain_no_secret(lab, tmp_path):
    secret = {"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "hunter2"}}
    cases = {"web": Case(name="web", spec={"containers": [{"name": "a"}]}), "db": Case(template="", objects=(secret,))}
    lab = replace(lab, experiment=assemble_experiment(tmp_path, {"node": {"real_images": True}}, cases))
    node = Mock(folder=tmp_path)
    node.host.run.return_value.stdout = "line\n" * 500 + "probe output: hunter2"
    node.host.run.return_value.stderr = ""
    lab.kubernetes.collect_logs = lambda *_: collect_logs(node, None)

    run(plan(replaying("class", raising(NodeError("the kubelet logged hunter2")))), lab)

    assert next(lab.logs.rglob("journal.log")).read_text().endswith("probe output: ***[db/password]***")
    assert "the kubelet logged ***[db/password]***\n" in lab.store.attempts()[0].raw().values()


def test_a_signal_does_not_interrupt_node_deletion(lab, notes):
    lab.provider.removing = lambda: os.kill(os.getpid(), signal.SIGINT)

    assert run(plan(replaying("class")), lab) == EXIT_OK
    assert notes.read() == ["made", "gone"]


@pytest.mark.parametrize("parallel", [1, 2])
def test_a_refusal_starts_no_further_cell(lab, notes, parallel):
    def refuse(*_, **__):
        notes.add("requested")
        raise ProviderRefusal("this size is restricted")

    lab.provider.node = refuse
    stages = replaying("class"), replaying("kernel", quiet=True)
    with pytest.raises(ProviderRefusal, match="restricted"):
        run(plan(*stages, cells=(OLD, NEW, cell_of("v1.36.5")), parallel=parallel), lab)
    assert notes.read() == ["requested"] * parallel


def test_a_refusal_does_not_hide_a_leaked_node(lab, notes):
    def fail(*_, **__):
        notes.add("requested")
        raise CleanupError("droplet 104") if len(notes.read()) == 1 else ProviderRefusal("over the limit")

    lab.provider.node = fail
    assert run(plan(replaying("class"), cells=(OLD, NEW)), lab) == EXIT_LEFT_BEHIND


def test_a_killed_cell_is_reported(lab, capfd):
    assert run(plan(replaying("class", lambda: os.kill(os.getpid(), signal.SIGKILL))), lab) == EXIT_NODE
    assert "lab gc" in capfd.readouterr().err


def test_missing_measures_only_stages_without_results(lab, notes):
    works = replaying("class")
    fails = replaying("kernel", raising(NodeError("once")))
    again = [replaying(name, lambda name=name: notes.add(name)) for name in ("class", "kernel")]

    def list_events(*stages):
        before = len(notes.read())
        run_missing(plan(*stages), lab)
        return notes.read()[before:]

    assert list_events(works, fails) == ["made", "gone"]
    assert list_events(*again) == ["made", "kernel", "gone"]
    assert list_events(*again) == []
    edited = replace(again[0], manifests=lambda _: {})
    assert list_events(edited, again[1]) == ["made", "class", "gone"]


def test_missing_repeats_attempts_from_another_kind_of_node(lab, notes):
    work = plan(replaying("class"))
    run_missing(work, lab)
    lab.provider.engine_name = "kvm"
    run_missing(work, lab)
    assert notes.read() == ["made", "gone"] * 2


def test_a_distributions_script_is_only_in_its_own_stamp(lab):
    changed = replace(lab, scripts={**SCRIPTS, "k3s_facts.sh": "another program"})
    k3s = replace(OLD, distro="k3s")
    stamps = [
        [runner.compute_stamp(by_name["class"], cell, Options()) for runner in (lab, changed)] for cell in (OLD, k3s)
    ]

    assert [old.difference(new) for old, new in stamps] == [[], ["script/k3s_facts.sh"]]


def test_a_quick_run_is_never_valid(lab):
    run(replace(plan(replaying("class")), options=Options(quick=True)), lab)
    assert lab.store.attempts() == []
    assert [attempt.is_counted for attempt in lab.store.attempts(quick=True)] == [False]


def test_results_are_invalid_if_their_claims_cannot_be_dated(lab):
    run(plan(replaying("class")), replace(lab, claims=replace(lab.claims, state="untracked")))
    assert [attempt.is_counted for attempt in lab.store.attempts()] == [False]


def test_cells_run_in_parallel_except_in_quiet_stages(lab, notes):
    def together():
        notes.add("shared")
        notes.wait_for("shared", 2)

    stages = replaying("class", together), replaying("kernel", lambda: notes.add("quiet"), quiet=True)

    assert run(plan(*stages, cells=(OLD, NEW), parallel=2), lab) == EXIT_OK
    assert notes.read()[-6:] == ["made", "quiet", "gone"] * 2
    assert Counter(notes.read()) == {"made": 4, "gone": 4, "shared": 2, "quiet": 2}
    assert set(verdicts(lab)) == {(cell, stage) for cell in (OLD, NEW) for stage in ("class", "kernel")}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("number", "removing", "code"),
    [
        (signal.SIGTERM, lambda: None, EXIT_INTERRUPTED),
        (signal.SIGINT, lambda: None, EXIT_INTERRUPTED),
        (signal.SIGINT, raising(CleanupError("droplet 104")), EXIT_LEFT_BEHIND),
    ],
)
@pytest.mark.parametrize("is_local", [True, False], ids=["forked", "spawned"])
def test_a_signal_to_the_run_lets_every_cell_clean_up(lab, notes, number, removing, code, is_local):
    lab.provider.is_local = is_local
    lab.provider.removing = removing

    def hang():
        notes.add("measuring")
        time.sleep(600)

    def start():
        with interrupt_on_signal():
            try:
                run(plan(replaying("class", hang), cells=(OLD, NEW), parallel=2), lab)
            except (Interrupted, CleanupError) as error:
                raise SystemExit(error.exit_code) from None

    process = multiprocessing.get_context("fork").Process(target=start)
    process.start()
    notes.wait_for("measuring", 2)
    os.kill(process.pid, number)
    process.join(60)
    assert process.exitcode == code
    deletions = {"gone": 2} if code == EXIT_INTERRUPTED else {}
    assert Counter(notes.read()) == {"made": 2, "measuring": 2, **deletions}


@pytest.mark.matrix
@pytest.mark.parametrize("is_local", [True, False], ids=["forked", "spawned"])
def test_the_cells_of_a_killed_run_delete_their_nodes(lab, notes, is_local):
    lab.provider.is_local = is_local

    def hang():
        notes.add("measuring")
        time.sleep(90)

    work = plan(replaying("class", hang), cells=(OLD, NEW), parallel=2)
    process = multiprocessing.get_context("fork").Process(target=lambda: run(work, lab))
    process.start()
    notes.wait_for("measuring", 2)
    process.kill()
    process.join()
    notes.wait_for("gone", 2)
    assert lab.store.attempts() == []


def test_the_stamp_changes_with_the_digest_of_an_image(lab, monkeypatch):
    def compute_stamp(digest):
        monkeypatch.setattr(lab.preparation, "fetch_images", lambda *_: Mock(digests={"app:1": digest}, archives={}))
        return lab.compute_stamp(by_name["class"], NEW, Options())

    assert compute_stamp("a" * 64) == compute_stamp("a" * 64) != compute_stamp("b" * 64)


@pytest.fixture
def suspend(monkeypatch):
    """Return a function that advances only the wall clock that the pause detector reads."""
    offsets = []
    clocks = SimpleNamespace(monotonic=time.monotonic, time=lambda: time.time() + sum(offsets))
    monkeypatch.setattr("lab.runner.pauses.time", clocks)
    return lambda: offsets.append(600)


def test_a_paused_stage_has_no_values_and_is_measured_again(lab, suspend):
    timed = replaying("class", suspend, measures_time=True)

    run(plan(timed, replaying("kernel", suspend)), lab)

    assert verdicts(lab) == {(OLD, "class"): {"UNKNOWN"}, (OLD, "kernel"): {"HELD"}}
    reading = read(lab.store.attempts(stage="class")[0], lab.claims)
    assert reading.observation is None
    assert all("paused for 600 s (this machine was suspended" in judgement.reason for judgement in reading.judgements)
    assert json.loads(reading.raw()["pauses.json"])[0]["seconds"] == pytest.approx(600, abs=1)

    run_missing(plan(replaying("class", measures_time=True), replaying("kernel")), lab)

    assert verdicts(lab)[OLD, "class"] == {"HELD"}
    assert len(lab.store.attempts(stage="kernel")) == 1


def test_a_pause_is_named_before_the_timeout_that_it_caused(lab, suspend):
    def time_out():
        suspend()
        raise NodeError("timed out")

    run(plan(replaying("class", time_out, measures_time=True)), lab)

    problem = lab.store.attempts()[0].raw()["problem.txt"]
    assert problem.startswith("the run was paused")
    assert problem.endswith("; timed out\n")
