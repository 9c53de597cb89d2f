"""The whole life of a pod: its start, restarts and shutdown. tests/data/captures/life/pods.yaml has the pods."""

import json
from dataclasses import replace

import pytest

from lab.cli.main import main
from lab.parsers.starvation import Bottleneck, Starvation, Waits
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.history import MOST_CHANGES, History
from lab.workload_stages.watch.outcome import decide as decide_outcome
from labtools.tryout.output import cells, shutdown
from labtools.tryout.output.cells import MeasuredCell
from tests.conftest import NEWEST, ROOT
from tests.helpers.captures import edit_records
from tests.helpers.raw import decide, read_raw

RAW = read_raw("tests/data/captures/life/raw")


def read_pod(name, raw=RAW):
    pods = stage.parse(raw).runs[0]
    (pod,) = [pod for key, pod in pods.items() if key.rpartition("-")[0] == name]
    return pod


def drop_lines(raw, file, text):
    lines = raw[file].splitlines(keepends=True)
    return {**raw, file: "".join(line for line in lines if text not in line)}


@pytest.mark.parametrize(
    ("name", "outcome", "ending", "exit_code"),
    [
        ("polite", "ready for the 21 s watched", None, 0),
        ("deaf", "ready for the 29 s watched", "container app did not exit within 9 s of SIGTERM and was killed", 0),
        ("overrun", "ready for the 22 s watched", "used up the grace period of 4 s, and the container was killed", 0),
        ("no-program", "ready for the 25 s watched", "the preStop hook of container app failed", 0),
        ("in-hook", "container app is still in its postStart hook", "still there after 28 s", 3),
        ("all-again", "container app exited with code 7", None, 1),
        ("evicted", "Evicted: Pod ephemeral local storage usage exceeds the total limit of containers 1Mi.", None, 1),
        ("migration", "completed", None, 0),
    ],
)
def test_the_outcome_and_the_shutdown(name, outcome, ending, exit_code):
    pod = read_pod(name)
    sentence = shutdown.describe_problems(pod)

    assert stage.describe_outcome(pod) == outcome
    assert ending in sentence if ending else sentence == ""
    assert decide_outcome(pod).exit_code == exit_code


def test_a_starved_node_does_not_hide_a_running_hook(monkeypatch):
    starvation = Starvation(cause=Bottleneck.POD, seconds=53, waited_s=6, ran_s=1, cpus=1)
    monkeypatch.setattr(Waits, "find", lambda *_: starvation)

    outcome = stage.describe_outcome(read_pod("in-hook"))

    assert outcome.startswith("container app is still in its postStart hook, but the node was starved")


@pytest.mark.parametrize(
    ("name", "seen"), [("no-program", "the preStop hook of container app failed; "), ("overrun", "")]
)
def test_a_starved_shutdown_names_a_failed_hook_before_the_doubt(name, seen):
    starvation = Starvation(cause=Bottleneck.SERVICES, seconds=8, waited_s=6, ran_s=1, cpus=1)
    pod = read_pod(name)
    starved = replace(pod, shutdown=replace(pod.shutdown, starvation=starvation, duration_s=8))

    doubt = "the lab cannot tell whether it stops cleanly, because the node was starved"
    assert shutdown.describe_problems(starved) == f"when deleted, {seen}{doubt}"


@pytest.mark.parametrize(
    ("name", "signal_s", "problem"),
    [
        ("polite", 0.1, ("container app was OOM-killed", shutdown.MORE_MEMORY)),
        ("polite", None, ("container app was OOM-killed", "")),
        ("polite", 2.0, ("container app was OOM-killed", "")),
        ("two-causes", 0.1, ("container app was OOM-killed again", "")),
    ],
)
def test_only_a_first_oom_kill_after_sigterm_is_blamed_on_the_shutdown(name, signal_s, problem):
    polite = read_pod("polite").shutdown
    stop = replace(polite.containers["app"], signal_s=signal_s, end_s=1, exit_code=137, is_oom_killed=True, pre_stop={})
    pod = replace(read_pod(name), shutdown=replace(polite, containers={"app": stop}))

    assert shutdown.list_problems(pod) == [problem]


def test_the_shutdown_changes_no_value_of_the_watch():
    without = {name: text for name, text in RAW.items() if "shutdown" not in name}
    assert stage.STAGE.view(stage.parse(without)) == stage.STAGE.view(stage.parse(RAW))


def test_an_evicted_container_has_its_own_exit_code_and_its_log():
    container = read_pod("evicted").containers["app"]
    assert (container.exit_code, container.restarts, list(container.tail)) == (0, 0, ["last words"])


@pytest.mark.parametrize("name", ["evicted", "all-again"])
def test_without_other_evidence_a_placeholder_is_no_exit_code(name):
    raw = {key: text for key, text in RAW.items() if key not in ("kubelet-1.log", "history-1.json")}
    assert '"exitCode": 137' in raw["pods-1.json"]
    assert read_pod(name, raw).containers["app"].exit_code is None


def test_every_restart_has_its_cause():
    assert stage.list_exit_causes(read_pod("two-causes").containers["app"]) == ["code 3", "OOM kill"]


def test_readiness_is_timed_at_the_start_and_in_the_shutdown():
    pod = read_pod("polite")
    assert pod.ready_s == 10
    assert cells.list_pod_details(pod, "")["readiness in shutdown"].text == "lost after 5 s"
    assert cells.list_pod_details(read_pod("deaf"), "")["readiness in shutdown"].text == "stayed ready"


def test_a_shutdown_that_was_not_seen_is_not_called_clean():
    history = json.loads(RAW["history-shutdown.json"])["items"]
    at_deletion = {pod["metadata"]["uid"]: pod for pod in reversed(history)}
    raw = drop_lines(RAW, "kubelet-shutdown.log", "container finished")
    raw["history-shutdown.json"] = json.dumps({"items": list(at_deletion.values())})

    assert shutdown.describe_problems(read_pod("deaf", raw)) == "when deleted, the lab cannot tell how it stopped"


def change_stop(name, **fields):
    pod = read_pod(name)
    stop = replace(pod.shutdown.containers["app"], **fields)
    return replace(pod, shutdown=replace(pod.shutdown, containers={"app": stop}))


def test_exit_code_137_before_the_grace_period_ends_is_no_kill():
    assert (
        shutdown.describe_problems(change_stop("deaf", end_s=3.0)) == "when deleted, container app exited with code 137"
    )


def test_an_exit_long_after_the_grace_period_is_not_called_clean():
    assert "beyond the grace period of 6 s" in shutdown.describe_problems(change_stop("deaf", end_s=15.0, exit_code=0))


def test_an_instance_that_starts_after_the_deletion_decides_the_shutdown():
    (pod,) = [pod for pod in json.loads(RAW["pods-1.json"])["items"] if pod["metadata"]["name"] == "deaf-2"]
    pod["status"]["containerStatuses"][0]["containerID"] = "containerd://new"
    raw = {**RAW, "pods-shutdown.json": json.dumps({"items": [pod]})}

    assert "container app still ran after 28 s" in shutdown.describe_problems(read_pod("deaf", raw))


def test_a_pre_install_hook_ends_before_the_other_pods_start():
    (end,) = [event for event in read_pod("migration").events if event.kind is Kind.TERMINATED]
    (start,) = [event for event in read_pod("deaf").events if event.kind is Kind.STARTED]
    assert end.time_s <= start.time_s


@pytest.mark.parametrize(
    "expression",
    [
        "pods['deaf-2'].ready and pods['deaf-2'].phase == 'Running' and pods['deaf-2'].status_class == 'BestEffort'",
        "pods['evicted-6'].reason == 'Evicted' and 'last words' in pods['evicted-6'].containers.app.log_tail",
        "pods['two-causes-8'].restarts == 2 and pods['two-causes-8'].containers.app.ended == 'OOMKilled'",
    ],
)
def test_the_names_of_the_steps_stage_work(expression):
    (judgement,) = decide(stage.STAGE, RAW, expression)
    assert judgement.verdict == "HELD"


@pytest.mark.parametrize(
    ("first", "second", "differs"),
    [
        ((30, 1.2), (30, 3.0), False),
        ((30, 1.2), (30, 31.0), True),
        ((None, 100), (None, 110), False),
        ((64, 40), (128, 40), True),
        ((None, 3.0), (None, None), False),
    ],
)
def test_versions_differ_by_more_than_noise(first, second, differs):
    assert cells.differ([MeasuredCell("", *first), MeasuredCell("", *second)]) == differs


def test_a_container_whose_status_lagged_behind_its_exit_is_not_blamed_for_its_shutdown():
    identifier = read_pod("deaf").containers["app"].status.id
    raw = dict(RAW)
    edit_records(
        raw, "watch-1.jsonl", lambda record: record | {"populated": 0} if record.get("id") == identifier else record
    )
    assert shutdown.list_problems(read_pod("deaf", raw)) == []


def test_the_history_has_each_change_once_and_is_bounded():
    history = History()
    pod = json.loads(RAW["pods-1.json"])["items"][0]
    for number in range(2 * MOST_CHANGES):
        history.add([pod | {"status": {"message": str(number // 2)}}])
        history.add([pod | {"status": {"message": str(number // 2)}}])
    history.add([pod])

    messages = [item["status"]["message"] for item in json.loads(history.format())["items"]]
    assert messages == [str(number) for number in range(MOST_CHANGES)]


@pytest.mark.e2e
@pytest.mark.alone
def test_on_a_real_node(cache, artifacts, tmp_path, monkeypatch, capsys):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    manifest = str(ROOT / "tests/data/captures/life/pods.yaml")

    code = main(["try", manifest, "--real-images", "--duration=30", "--versions", NEWEST, f"--artifacts={artifacts}"])

    output = " ".join(capsys.readouterr().out.split())
    assert code == 1
    for text in (
        "Skipped Pod check",
        "Pod migration: completed.",
        # Nine pods that start on one CPU can starve each other, which the sentence then adds.
        "Pod in-hook: container app is still in its postStart hook",
        "Pod all-again: container app exited with code 7.",
        "Pod deaf: ready for the",
        "s watched. When deleted, container app did not exit within",
        "the preStop hook of container app failed",
    ):
        assert text in output
