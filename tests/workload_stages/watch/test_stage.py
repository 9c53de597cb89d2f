"""The watch stage on real output and on damaged copies. The expected values were read from the raw files.

tests/data/captures/watch/pods.yaml describes the pods. The build-time experiment has a neighbour and three repetitions.
"""

import json
import re

import pytest

from lab.core.model import Verdict
from lab.core.partial_text import CUT, UnknownPart
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.outcome import decide as decide_outcome
from tests.helpers.captures import cut, edit_json, edit_records, edit_text, emptied, read_tables, without
from tests.helpers.raw import ABSENT, decide, edit_pod, read_raw, set_fields

RAW = read_raw("tests/data/captures/watch/raw")
BUILD = read_raw("tests/data/captures/experiments/build-time")
STATUS = "status.containerStatuses.0"
FIELDS = ("ready", "restarts", "reason", "exit_code", "run_s", "peak_mib", "throttled_periods", "oom_kills")
TRUE = [
    "pods['ready-1'].containers.app.ready and pods['ready-1'].qos == 'Guaranteed'",
    "pods['ready-1'].containers.app.log['workers'] == 4",
    "pods['restarted-2'].containers.app.restarts == 1",
    "pods['oom-4'].containers.app.oom_kills == 2 and pods['oom-4'].peak_mib == 32",
    "runs[0].pods['init-fails-9'].containers.setup.exit_code == 2",
]


def set_pod(name, fields, number=1):
    return lambda raw: edit_pod(raw, f"pods-{number}.json", name, fields)


def set_line(line, number=1, **fields):
    """Return a change to one record of the node script. Without fields, it removes the record."""

    def change(raw):
        records = list(map(json.loads, raw[f"watch-{number}.jsonl"].splitlines()))
        index = line - 1
        changes = {f"{index}.{key}": value for key, value in fields.items()}
        set_fields(records, changes or {str(index): ABSENT})
        raw[f"watch-{number}.jsonl"] = "".join(json.dumps(record) + "\n" for record in records)

    return change


def set_build_cgroup(number, **fields):
    def change(record):
        return record | fields if record.get("container") == "build" else record

    return lambda raw: edit_records(raw, f"watch-{number}.jsonl", change)


def damage(raw, *changes):
    raw = dict(raw)
    for change in changes:
        change(raw)
    return raw


MASKED = UnknownPart("hides key user of Secret db", min_length=1)


def read_container(raw, pod, container="app"):
    pods = stage.STAGE.view(stage.parse(raw))["pods"]
    return pods[pod]["containers"][container]


def read_outcome(raw, name):
    pod = stage.parse(raw).runs[0][name]
    return stage.describe_outcome(pod), decide_outcome(pod).exit_code


@pytest.fixture(scope="module")
def watched():
    return stage.parse(RAW)


@pytest.mark.parametrize(
    ("pod", "container", "expected"),
    [
        ("ready-1", "app", (True, 0, "Running", None, None, 3.2, 13, 0)),
        # The peak is that of the second instance, and the throttled periods are those of both.
        ("restarted-2", "app", (True, 1, "Completed", 0, None, 20.6, 7 + 23, 0)),
        ("crash-loop-3", "app", (False, 3, "Error", 3, 0.123, 3.1, 0, 0)),
        ("oom-4", "app", (False, 0, "OOMKilled", 137, 2.724, 31.8, 0, 2)),
        ("probe-5", "app", (True, 2, "Error", 137, 31.626, 3.1, 0, 0)),
        ("never-ready-7", "app", (False, 0, "Running", None, None, 2.8, 0, 0)),
        # containerd recorded its start after its end.
        ("init-fails-9", "setup", (False, 0, "Error", 2, None, 2.9, 0, 0)),
        ("init-fails-9", "app", (False, *[None] * 7)),
        ("sidecar-11", "setup", (True, 0, "Completed", 0, None, 3.1, 0, 0)),
        ("sidecar-11", "proxy", (False, 0, "Error", 137, 14.878, 3.0, 0, 0)),
        ("sidecar-11", "app", (False, 0, "Completed", 0, 1.74, 3.0, 0, 0)),
        ("no-command-12", "app", (False, 0, "StartError", 128, None, 2.6, 0, 0)),
        ("non-root-13", "app", (False, *[None] * 7)),
        # The kubelet has lost the container, and makes up a restart and the exit code 137.
        ("evicted-14", "app", (False, 0, "ContainerStatusUnknown", None, None, 4.5, 0, 0)),
        ("rejected-15", "app", (None,) * 8),
    ],
)
def test_container_values(watched, pod, container, expected):
    values = stage.STAGE.view(watched)["pods"][pod]["containers"][container]
    assert tuple(values[key] for key in FIELDS) == expected


@pytest.mark.parametrize(
    ("pod", "log"),
    [("ready-1", {"workers": 4, "ratio": 0.5, "mode": "fast"}), ("restarted-2", {"run": 1}), ("no-command-12", None)],
)
def test_log_values_are_those_of_the_last_termination(watched, pod, log):
    assert stage.STAGE.view(watched)["pods"][pod]["containers"]["app"]["log"] == log


@pytest.mark.parametrize(
    ("name", "pattern", "code"),
    [
        ("ready-1", r"^ready for the \d+ s watched$", 0),
        ("restarted-2", "app exited with code 0 and restarted", 1),
        ("crash-loop-3", "app exited with code 3", 1),
        ("oom-4", "app was OOM-killed.*31.8 of 32 MiB", 1),
        ("probe-5", "app was killed.*liveness probe", 1),
        ("probe-once-6", "app was killed.*liveness probe", 1),
        ("never-ready-7", "app never became ready", 3),
        ("was-ready-8", "app is no longer ready", 3),
        ("init-fails-9", "setup exited with code 2", 1),
        ("init-hangs-10", "^init container setup still runs after", 3),
        ("sidecar-11", "^completed$", 0),
        ("no-command-12", "app never started.*command", 1),
        ("non-root-13", "^never started.*runAsNonRoot", 3),
        ("evicted-14", "^Evicted.*ephemeral local storage", 1),
        ("rejected-15", "^never started: rejected.*cpu limit of 100m", 3),
    ],
)
def test_the_outcome_names_its_cause(watched, name, pattern, code):
    pod = watched.runs[0][name]
    assert re.search(pattern, stage.describe_outcome(pod))
    assert decide_outcome(pod).exit_code == code


@pytest.mark.parametrize(
    ("pod", "texts"),
    [
        ("ready-1", []),
        ("sidecar-11", []),
        ("oom-4", []),
        ("crash-loop-3", ["name lookup"]),
        ("probe-5", ["Liveness probe failed"]),
        ("was-ready-8", ["File exists"]),
        ("no-command-12", ["executable file not found"]),
        ("evicted-14", ["ephemeral local storage"]),
    ],
)
def test_notes_explain_a_failure(watched, pod, texts):
    notes = [str(note) for note in stage.notes(watched, {pod: "label"}) if note.place == "label, repetition 1"]
    assert len(notes) == len(texts)
    assert all(text in note for text, note in zip(texts, notes, strict=True))


def test_every_value_links_to_its_raw_line(watched):
    known = [value for value in stage.STAGE.values(watched) if value.value is not None]
    values = {(value.pod, value.quantity): value for value in known}
    assert all(value.source for value in values.values())
    lines = {
        ("restarted-2", "app peak_mib"): 29,
        ("restarted-2", "app log run"): 57,
        ("oom-4", "app run_s"): 42,
        ("sidecar-11", "(pod) peak_mib"): 11,
    }
    for key, line in lines.items():
        assert values[key].source == f"watch-1.jsonl:{line}", key
    texts = {
        ("crash-loop-3", "app restarts"): '"restartCount": 3',
        ("init-fails-9", "setup exit_code"): '"exitCode": 2',
        ("oom-4", "app reason"): '"reason": "OOMKilled"',
    }
    for key, text in texts.items():
        file, line = str(values[key].source).split(":")
        assert text in RAW[file].splitlines()[int(line) - 1]


def test_the_table_marks_failed_containers(watched):
    entries = stage.tables(watched, {})[0].entries
    marked = {entry.column for entry in entries if entry.tone == "bad"}
    assert marked - {"probe-once-6: app"} == {
        "restarted-2: app",
        "crash-loop-3: app",
        "oom-4: app",
        "probe-5: app",
        "no-command-12: app",
        "evicted-14: app",
        "init-fails-9: setup",
    }


@pytest.mark.parametrize(("engine", "row"), [("user-mode", "run_s (unrepresentative)"), ("kvm", "run_s")])
def test_timings_without_kvm_are_marked(engine, row):
    watched = stage.parse(damage(RAW, lambda raw: edit_text(raw, "plan.json", "user-mode", engine)))
    assert read_tables(stage, watched)[row, "oom-4: app"] == "2.724"
    assert ("KVM" in stage.notes(watched, {})[0].text) is (engine == "user-mode")


# Damaged copies


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("pod", "changes", "expected"),
    [
        # A sample is a lower bound. The pod's final count of OOM kills can prove that the container had no more.
        ("oom-4", [set_line(22, final=False)], {"peak_mib": None, "throttled_periods": None}),
        (
            "oom-4",
            [set_line(22, final=False, oom_kill=0)],
            {"peak_mib": None, "throttled_periods": None, "oom_kills": None},
        ),
        (
            "oom-4",
            [set_line(22, final=False), set_line(5, final=False)],
            {"peak_mib": None, "throttled_periods": None, "oom_kills": None},
        ),
        ("oom-4", [set_line(22, peak=ABSENT)], {"peak_mib": None, "throttled_periods": None, "oom_kills": None}),
        ("oom-4", [set_line(42)], {"run_s": None, "log": None}),
        ("oom-4", [set_line(42, started_ns=None)], {"run_s": None}),
        ("restarted-2", [set_line(18)], {"peak_mib": None, "throttled_periods": None}),
        ("restarted-2", [set_line(18, nr_throttled=None)], {"throttled_periods": None}),
        ("restarted-2", [set_line(18, peak=50 << 20)], {"peak_mib": 50}),
        ("restarted-2", [set_line(57, text="run=***[db/user]***")], {"log": {"run": MASKED}}),
        ("restarted-2", [set_line(57, text=f"run={'1' * 996}…")], {"log": {"run": CUT}}),
        ("ready-1", [set_line(16, populated=0)], {"ready": None, "reason": None}),
        # The lab's node is at fault, not the pod.
        (
            "non-root-13",
            [set_pod("non-root-13", {f"{STATUS}.state.waiting.reason": "ErrImageNeverPull"})],
            {"ready": None},
        ),
        (
            "non-root-13",
            [set_pod("non-root-13", {f"{STATUS}.state.waiting.reason": "ContainerCreating"})],
            {"ready": None},
        ),
    ],
)
def test_damage_changes_only_the_values_that_depend_on_it(watched, pod, changes, expected):
    before = stage.STAGE.view(watched)["pods"][pod]["containers"]["app"]
    assert all(before[key] != value for key, value in expected.items())
    assert read_container(damage(RAW, *changes), pod) == before | expected


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("name", "change", "pattern", "code"),
    [
        ("ready-1", set_line(16, oom_kill=1), "OOM-killed", 1),
        ("ready-1", set_line(16, populated=0), "^the state of container app is exited", 3),
        ("ready-1", set_pod("ready-1", {"status.containerStatuses": ABSENT}), "did not start", 3),
        ("ready-1", set_pod("ready-1", {"metadata.name": "other"}), "deleted or preempted", 3),
        ("ready-1", without("watch-1.jsonl"), "not measured", 3),
        ("oom-4", set_pod("oom-4", {f"{STATUS}.state.terminated.reason": "Error"}), "OOM-killed", 1),
        ("oom-4", set_line(22), "OOM-killed.*not measured", 1),
        ("oom-4", set_line(22, final=False), "at least 31.8", 1),
        ("probe-5", lambda raw: edit_text(raw, "events-1.json", '"Killing"', '"Other"'), "exited with code 137", 1),
        (
            "probe-5",
            set_pod("probe-5", {f"{STATUS}.lastState.terminated.exitCode": 0, f"{STATUS}.restartCount": 0}),
            "liveness probe",
            1,
        ),
        ("sidecar-11", set_line(31, oom_kill=1), "proxy was OOM-killed", 1),
        ("sidecar-11", set_pod("sidecar-11", {"status.initContainerStatuses.1.restartCount": 1}), "proxy", 1),
        ("sidecar-11", set_pod("sidecar-11", {"spec.initContainers.1.restartPolicy": ABSENT}), "proxy.*137", 1),
    ],
)
def test_the_outcome_of_a_damaged_copy(name, change, pattern, code):
    outcome, actual_code = read_outcome(damage(RAW, change), name)
    assert re.search(pattern, outcome)
    assert actual_code == code


def test_true_claims_hold():
    for judgement in decide(stage.STAGE, RAW, *TRUE):
        assert judgement.verdict is Verdict.HELD, judgement.reason


@pytest.mark.parametrize("pod", ["init-hangs-10", "non-root-13", "rejected-15"])
def test_a_container_that_never_started_does_not_satisfy_a_claim(pod):
    expressions = [f"pods['{pod}'].containers.app.{key} == 0" for key in ("restarts", "oom_kills", "exit_code")]
    assert {judgement.verdict for judgement in decide(stage.STAGE, RAW, *expressions)} == {Verdict.UNKNOWN}


@pytest.mark.parametrize("change", [without, emptied, cut])
@pytest.mark.parametrize("file", ["plan.json", "pods-1.json", "events-1.json", "controller-1.json", "watch-1.jsonl"])
def test_a_missing_empty_or_truncated_file_makes_claims_unknown(file, change):
    judgements = decide(stage.STAGE, damage(RAW, change(file)), *TRUE)
    assert {judgement.verdict for judgement in judgements} == {Verdict.UNKNOWN}


@pytest.mark.parametrize(
    ("index", "change"),
    [
        (0, set_pod("ready-1", {f"{STATUS}.ready": ABSENT})),
        (0, set_pod("ready-1", {f"{STATUS}.state": ABSENT})),
        (0, set_pod("ready-1", {"status.qosClass": ABSENT})),
        (0, set_pod("ready-1", {"status": ABSENT})),
        (1, set_line(47)),
        (1, set_line(62)),
        (0, set_pod("ready-1", {f"{STATUS}.restartCount": ABSENT})),
        (3, set_line(22, oom_kill=ABSENT)),
        (3, set_line(5, final=ABSENT)),
        (4, set_pod("init-fails-9", {"status.initContainerStatuses.0.state.terminated.exitCode": ABSENT})),
        (4, set_pod("init-fails-9", {"status.initContainerStatuses": ABSENT})),
    ],
)
def test_an_absent_field_makes_its_claim_unknown(index, change):
    assert decide(stage.STAGE, damage(RAW, change), TRUE[index])[0].verdict is Verdict.UNKNOWN


# Repetitions next to a neighbour. The pod `plain` ran in windows 1, 4 and 5.


def test_repetitions_are_combined_by_their_median():
    watched = stage.parse(BUILD)
    pods = stage.STAGE.view(watched)["pods"]
    builds = [pods[name]["containers"]["build"] for name in ("plain", "empty-block")]
    assert [(build["log"]["compile_s"], build["run_s"]) for build in builds] == [(1.37, 1.374), (1.71, 1.872)]
    assert read_tables(stage, watched)["log compile_s", "plain: build"] == "1.21, 1.55, 1.37"


@pytest.mark.parametrize(
    ("changes", "key", "expected"),
    [
        ([set_build_cgroup(4, oom_kill=1)], "oom_kills", None),
        ([set_build_cgroup(number, oom_kill=number) for number in (1, 4, 5)], "oom_kills", 4),
        ([set_pod("plain", {f"{STATUS}.restartCount": 1}, 4)], "restarts", None),
        ([set_pod("plain", {f"{STATUS}.state.terminated.exitCode": 137}, 4)], "exit_code", None),
        ([set_pod("plain", {f"{STATUS}.ready": True}, 4)], "ready", None),
        ([without("watch-5.jsonl")], "peak_mib", None),
    ],
)
def test_a_median_does_not_hide_a_failed_or_missing_repetition(changes, key, expected):
    assert read_container(BUILD, "plain", "build")[key] is not None
    assert read_container(damage(BUILD, *changes), "plain", "build")[key] == expected


def add_other_work(local_record):
    name, user_ticks, *rest = local_record["snapshots"][-1]["stat"].split()
    local_record["snapshots"][-1]["stat"] = " ".join([name, str(int(user_ticks) + 1000), *rest])


@pytest.mark.parametrize(
    ("change", "reason"),
    [
        (set_pod("busy", {f"{STATUS}.restartCount": 1}, 4), "neighbour"),
        (set_pod("busy", {f"{STATUS}.state": {"waiting": {}}}, 4), "neighbour"),
        (set_pod("busy", {"metadata.name": "other"}, 4), "neighbour"),
        (lambda raw: edit_json(raw, "controller-4.json", add_other_work), "other work"),
    ],
)
def test_timings_need_the_neighbour_and_a_quiet_machine(change, reason):
    raw = damage(BUILD, change)
    build = read_container(raw, "plain", "build")
    assert [build[key] for key in ("run_s", "throttled_periods", "log", "exit_code")] == [None, None, None, 0]
    [note] = (str(note) for note in stage.notes(stage.parse(raw), {}) if "invalid" in note.text)
    assert re.match(f"plain, repetition 2.*{reason}", note)
