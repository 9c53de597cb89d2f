"""The timeline of real nodes, and of damaged copies of their output. The expected events were read from the raw files.

../steps/test_timeline.py describes captures/timeline. The watch and resize captures have their manifests.
"""

import json
import time

import pytest

from lab.core.model import ParseError
from lab.workload_stages.pod_history.timeline import Kind, PeriodOutput, Timeline
from tests.helpers.captures import cut, edit_json, edit_text
from tests.helpers.raw import ABSENT, edit_pod, read_raw

STATUS = "status.containerStatuses.0"
SIDECAR_STATUS = "status.initContainerStatuses.1"
FOLDERS = {
    "timeline": "tests/data/captures/timeline",
    "steps": "tests/data/captures/steps",
    "resize": "tests/data/captures/resize/raw",
    "oom": "tests/data/captures/experiments/one-process-too-many",
    "pressure": "tests/data/captures/experiments/pressure",
}


def load(capture):
    if capture == "watch":
        raw = read_raw("tests/data/captures/watch/raw")
        return {f"1-{name}.json": raw[f"{name}-1.json"] for name in ("pods", "events")}
    return read_raw(FOLDERS[capture])


def read_evidence(raw, step):
    files = {name.removeprefix(f"{step}-"): (name, text) for name, text in raw.items()}
    logs = [files[name] for name in ("evictions.log", "lifecycle.log") if name in files]
    return PeriodOutput(
        pods=files["pods.json"], events=files.get("events.json"), kubelet_logs=logs, kernel_log=files.get("kernel.log")
    )


def replay(raw, last_step):
    """Return the timeline up to a step, and the events of that step."""
    timeline = Timeline()
    return timeline, [timeline.add(read_evidence(raw, step)) for step in range(1, last_step + 1)][-1]


def summarize(events):
    """Return a line per event: the minute and second, the pod and container, the kind and the exit code."""
    lines = []
    for event in events:
        when = "--:--" if event.time_s is None else time.strftime("%M:%S", time.gmtime(event.time_s))
        subject = event.pod if event.container == "" else f"{event.pod}/{event.container}"
        line = f"{when} {subject} {event.kind.name}"
        if event.exit_code is not None:
            line += f" {event.exit_code}"
        lines.append(line)
    return lines


def select(events, kind):
    return [event for event in events if event.kind is kind]


def find_exit_codes(timeline, uid):
    return {name: event.exit_code for name, event in timeline.find_terminations(uid).items()}


def find_uid(raw, step, name):
    items = json.loads(raw[f"{step}-pods.json"])["items"]
    return next(pod["metadata"]["uid"] for pod in items if pod["metadata"]["name"] == name)


def remove_lines(raw, file, text):
    assert text in raw[file]
    raw[file] = "".join(line for line in raw[file].splitlines(keepends=True) if text not in line)


def edit_condition(raw, step, kind, **fields):
    def change(listing):
        conditions = []
        for pod in listing["items"]:
            conditions += pod["status"]["conditions"]
        [condition] = [item for item in conditions if item["type"] == kind]
        condition.update(fields)

    edit_json(raw, f"{step}-pods.json", change)


@pytest.mark.parametrize(
    ("capture", "step", "expected"),
    [
        ("timeline", 1, "09:35 scratch EVICTING, 09:38 scratch/app TERMINATED 137, 09:40 scratch EVICTED"),
        (
            "timeline",
            2,
            "09:49 batch/app STARTED, 09:50 loop/app STARTED, 09:50 batch READY, 09:58 loop/app TERMINATED 0, "
            "10:02 loop/app RESTARTED, 10:02 loop READY",
        ),
        ("timeline", 3, "10:05 loop RESIZE_PENDING"),
        ("timeline", 4, "10:10 loop/app TERMINATED 0, 10:26 loop/app RESTARTED, 10:26 loop READY"),
        ("timeline", 5, "10:29 loop DELETED, 10:33 loop/app TERMINATED 137"),
        (
            "timeline",
            6,
            "10:39 batch PREEMPTED, 10:39 batch DELETED, 11:00 batch/app TERMINATED 137, "
            "11:07 urgent/app STARTED, 11:07 urgent READY",
        ),
        (
            "timeline",
            9,
            "11:39 filler PREEMPTED, 11:43 filler/main TERMINATED 137, 11:50 vip/main STARTED, 11:50 vip READY",
        ),
        ("resize", 2, "00:42 web RESIZED"),
        ("resize", 3, "00:48 web RESIZED"),
        ("resize", 4, "00:52 web RESIZE_FAILED"),
        ("resize", 5, "01:02 web DELETED, 01:09 web/main TERMINATED 137"),
        ("resize", 6, "01:46 web/main STARTED, 01:47 web READY"),
        # The eviction manager did not log the end of the first eviction.
        (
            "steps",
            7,
            "09:50 over-its-request EVICTING, 10:11 asks-nothing EVICTING, 10:19 asks-nothing EVICTED, "
            "10:20 blocked EVICTING, --:-- over-its-request EVICTED",
        ),
        # The kernel log and the status report the first kill. The status does not have the second yet.
        (
            "oom",
            1,
            "34:50 by-default/app STARTED, 34:56 by-default/app OOM_KILL, 34:57 by-default/app TERMINATED 137, "
            "35:09 by-default/app RESTARTED, 35:10 by-default READY, 35:16 by-default/app OOM_KILL",
        ),
        # The pod is gone, and no status had this container ID.
        ("oom", 2, "35:51 by-default/? OOM_KILL"),
    ],
)
def test_the_events_of_a_step(capture, step, expected):
    assert summarize(replay(load(capture), step)[1]) == expected.split(", ")


@pytest.mark.parametrize(
    ("pod", "expected"),
    [
        ("oom-4", "58:13 /app STARTED, 58:16 /app OOM_KILL, 58:16 /app TERMINATED 137"),
        (
            "probe-5",
            "58:17 READY, 58:49 /app RESTARTED, 59:18 /app PROBE_FAILED, 59:18 /app PROBE_KILL, "
            "59:20 /app TERMINATED 137, 59:22 /app RESTARTED",
        ),
        ("never-ready-7", "58:20 /app STARTED, 59:19 /app PROBE_FAILED"),
        ("was-ready-8", "58:16 /app STARTED, 58:34 UNREADY, 59:25 /app PROBE_FAILED"),
        (
            "sidecar-11",
            "58:11 /setup STARTED, 58:11 /setup TERMINATED 0, 58:30 /proxy STARTED, 58:36 /app STARTED, "
            "58:38 /app TERMINATED 0, 58:45 /proxy TERMINATED 137",
        ),
        # Its start time is in 1970.
        ("no-command-12", "58:20 /app TERMINATED 128"),
        ("non-root-13", ""),
        # The kubelet has lost the container, so the exit code and the restart in its status are guesses.
        ("evicted-14", "--:-- EVICTED"),
    ],
)
def test_the_events_of_a_pod_without_logs(pod, expected):
    lines = summarize(event for event in replay(load("watch"), 1)[1] if event.pod == pod)
    assert ", ".join(" ".join(line.replace(pod, "").split()) for line in lines) == expected


@pytest.mark.parametrize(
    ("capture", "step", "kind", "message", "source"),
    [
        ("timeline", 1, Kind.EVICTING, 'Usage of EmptyDir volume "v" exceeds the limit "1Mi".', "1-evictions.log:24"),
        ("timeline", 2, Kind.TERMINATED, "Completed", "2-lifecycle.log:1"),
        (
            "timeline",
            3,
            Kind.RESIZE_PENDING,
            "Deferred: Node didn't have enough resource: cpu, requested: 1000, used: 1200, capacity: 1900",
            "",
        ),
        ("timeline", 5, Kind.DELETED, "", "5-lifecycle.log:1"),
        ("timeline", 5, Kind.TERMINATED, "", "5-lifecycle.log:3"),
        ("timeline", 9, Kind.PREEMPTED, "Preempted in order to admit critical pod", ""),
        (
            "resize",
            4,
            Kind.RESIZE_FAILED,
            (
                "Error: cannot decrease memory limits: "
                "[attempting to set pod memory limit (20971520) below current usage (53297152), "
                'attempting to set container "main" memory limit (20971520) below current usage (53297152)]'
            ),
            "",
        ),
        ("oom", 2, Kind.OOM_KILL, "", "2-kernel.log:115"),
    ],
)
def test_an_event_has_the_message_and_the_line_of_its_source(capture, step, kind, message, source):
    [event] = select(replay(load(capture), step)[1], kind)
    assert (event.message, event.source) == (message, source)


@pytest.mark.parametrize(("capture", "steps"), [("timeline", 9), ("steps", 8), ("oom", 4), ("watch", 1)])
def test_every_event_has_the_uid_of_its_pod(capture, steps):
    raw = load(capture)
    pods = [pod["metadata"] for step in range(1, steps + 1) for pod in json.loads(raw[f"{step}-pods.json"])["items"]]
    subjects = {(event.pod, event.uid) for event in replay(raw, steps)[0].events}
    assert subjects <= {(pod["name"], pod["uid"]) for pod in pods}


@pytest.mark.parametrize(("capture", "step"), [("watch", 1), ("timeline", 3), ("timeline", 9), ("resize", 3)])
def test_an_event_is_reported_once(capture, step):
    raw = load(capture)
    assert replay(raw, step)[0].add(read_evidence(raw, step)) == ()


def test_a_pod_that_the_kubelet_rejects_is_not_evicted():
    raw = load("pressure")
    assert '"reason": "Evicted"' in raw["2-pods.json"]
    assert select(replay(raw, 2)[1], Kind.EVICTED) == []


@pytest.mark.parametrize(
    ("pod", "step", "shutdown_s", "exit_codes"),
    [
        ("scratch", 1, 3.4, {"app": 137}),
        ("loop", 4, None, {"app": 0}),
        ("loop", 5, 3.7, {"app": 137}),
        ("batch", 5, None, {}),
        ("batch", 9, 21.5, {"app": 137}),
    ],
)
def test_the_shutdown_time_and_the_last_exit_codes(pod, step, shutdown_s, exit_codes):
    raw = load("timeline")
    timeline = replay(raw, step)[0]
    uid = find_uid(raw, 2, pod)
    assert (timeline.compute_shutdown_s(uid), find_exit_codes(timeline, uid)) == (shutdown_s, exit_codes)


# Damaged copies


@pytest.mark.parametrize(
    ("pod", "step", "removed", "shutdown_s", "exit_codes"),
    [
        ("scratch", 1, "exited normally", 4.8, {}),
        ("scratch", 1, "container finished", 3.4, {"app": None}),
        ("loop", 5, "exited normally", 4.3, {"app": 137}),
        ("loop", 5, "SyncLoop DELETE", None, {"app": 137}),
        # The exits before the deletion are not its result.
        ("loop", 5, "containerID", None, {"app": 0}),
    ],
)
def test_missing_lines_in_the_kubelet_log(pod, step, removed, shutdown_s, exit_codes):
    raw = load("timeline")
    remove_lines(raw, f"{step}-lifecycle.log", removed)
    timeline = replay(raw, step)[0]
    uid = find_uid(raw, 2, pod)
    assert (timeline.compute_shutdown_s(uid), find_exit_codes(timeline, uid)) == (shutdown_s, exit_codes)


def test_an_exit_in_the_second_of_the_deletion_takes_no_time():
    raw = load("timeline")
    # The status rounds the exit down to 1798236610.
    raw["4-lifecycle.log"] += raw["5-lifecycle.log"].splitlines()[0].replace("1798236629.", "1798236610.")
    assert replay(raw, 4)[0].compute_shutdown_s(find_uid(raw, 2, "loop")) == 0


def test_an_exit_code_that_is_logged_in_the_next_step_is_added():
    raw = load("timeline")
    lines = raw["5-lifecycle.log"].splitlines(keepends=True)
    raw["5-lifecycle.log"] = "".join(lines[:2])
    raw["6-lifecycle.log"] = "".join(lines[2:])
    assert find_exit_codes(replay(raw, 6)[0], find_uid(raw, 2, "loop")) == {"app": 137}


def test_a_late_log_line_does_not_repeat_a_termination():
    raw = load("timeline")
    raw["6-lifecycle.log"] = raw["5-lifecycle.log"].splitlines()[1]
    assert select(replay(raw, 6)[1], Kind.TERMINATED) == []


def test_a_late_deletion_line_is_not_about_the_new_pod_of_that_name():
    raw = load("resize")
    raw["6-lifecycle.log"] = raw["5-lifecycle.log"].splitlines()[-1]
    deletions = select(replay(raw, 6)[0].events, Kind.DELETED)
    assert [event.uid for event in deletions] == [find_uid(raw, 1, "web")]


def test_an_eviction_is_about_the_new_pod_of_that_name():
    raw = load("resize")
    uid = find_uid(raw, 6, "web")
    evictions = load("timeline")
    log = evictions["1-evictions.log"].replace(find_uid(evictions, 1, "scratch"), uid)
    raw["6-evictions.log"] = log.replace("lab/scratch", "lab/web")
    assert [event.uid for event in select(replay(raw, 6)[1], Kind.EVICTING)] == [uid]


def test_every_decision_to_evict_is_reported():
    raw = load("timeline")
    raw["1-evictions.log"] *= 2
    events = replay(raw, 1)[1]
    assert (len(select(events, Kind.EVICTING)), len(select(events, Kind.EVICTED))) == (2, 1)


def test_deleted_pods_with_unknown_uids_are_not_merged():
    raw = load("resize")
    line = raw["5-lifecycle.log"].splitlines(keepends=True)[0]
    raw["2-lifecycle.log"] = line.replace("lab/web", "lab/a") + line.replace("lab/web", "lab/b")
    assert [event.pod for event in select(replay(raw, 2)[1], Kind.DELETED)] == ["a", "b"]


def test_the_log_identifies_a_pod_that_no_list_has():
    raw = load("timeline")
    uid = find_uid(raw, 1, "scratch")
    raw["1-pods.json"] = load("resize")["5-pods.json"]
    timeline, events = replay(raw, 1)
    assert {(event.pod, event.uid) for event in events} == {("scratch", uid)}
    assert (timeline.compute_shutdown_s(uid), find_exit_codes(timeline, uid)) == (3.4, {"app": 137})


@pytest.mark.parametrize(
    ("fields", "message"),
    [
        ({}, "admit critical pod"),
        ({"status.reason": ABSENT, "status.message": ABSENT}, None),
        (
            {"status.reason": ABSENT, "status.message": ABSENT, "status.conditions.0.reason": "PreemptionByScheduler"},
            "accommodate a critical pod",
        ),
    ],
)
def test_without_events_the_status_reports_a_preemption(fields, message):
    raw = load("timeline")
    del raw["9-events.json"]
    edit_pod(raw, "9-pods.json", "filler", fields)
    events = select(replay(raw, 9)[1], Kind.PREEMPTED)
    assert summarize(events) == (["11:45 filler PREEMPTED"] if message else [])
    assert all(message in event.message for event in events)


@pytest.mark.parametrize(("fields", "count"), [({}, 0), ({"observedGeneration": 9}, 1), ({"reason": "Infeasible"}, 1)])
def test_a_pending_resize_is_reported_again_if_it_has_changed(fields, count):
    raw = load("timeline")
    edit_condition(raw, 4, "PodResizePending", **fields)
    assert len(select(replay(raw, 4)[1], Kind.RESIZE_PENDING)) == count


def test_a_resize_in_progress_has_failed_only_if_it_has_a_reason():
    raw = load("resize")
    del raw["4-events.json"]
    timeline, events = replay(raw, 4)
    assert events == ()
    for generation in (4, 5):
        edit_condition(raw, 4, "PodResizeInProgress", reason="Error", message="usage", observedGeneration=generation)
        events = timeline.add(read_evidence(raw, 4))
        assert (summarize(events), events[0].message) == (["00:52 web RESIZE_FAILED"], "Error: usage")


@pytest.mark.parametrize(
    ("capture", "step", "kinds"), [("watch", 1, {Kind.PROBE_FAILED, Kind.PROBE_KILL}), ("resize", 2, {Kind.RESIZED})]
)
def test_an_api_event_with_a_higher_count_is_a_new_event(capture, step, kinds):
    raw = load(capture)
    timeline = replay(raw, step)[0]
    edit_json(raw, f"{step}-events.json", lambda events: [event.update(count=99) for event in events["items"]])
    assert {event.kind for event in timeline.add(read_evidence(raw, step))} == kinds


@pytest.mark.parametrize(("transition", "count"), [("02:58:16", 0), ("02:58:17", 1), ("02:59:30", 1)])
def test_a_pod_is_no_longer_ready_if_the_condition_changed_after_its_start(transition, count):
    raw = load("watch")
    timeline = replay(raw, 1)[0]
    edit_text(raw, "1-pods.json", "02:58:34Z", f"{transition}Z")
    events = timeline.add(read_evidence(raw, 1))
    unready = [event.pod for event in select(events, Kind.UNREADY)]
    assert unready == ["was-ready-8"] * count


def test_a_pod_is_no_longer_ready_even_if_its_last_container_has_started_since():
    raw = load("steps")
    edit_condition(raw, 1, "Ready", status="False", lastTransitionTime="2026-12-21T03:08:10Z")
    assert [event.pod for event in select(replay(raw, 1)[1], Kind.UNREADY)] == ["web"]


OLDER_ID = {f"{STATUS}.lastState.terminated.containerID": "containerd://other"}


@pytest.mark.parametrize(
    ("fields", "container"),
    [({**OLDER_ID, f"{STATUS}.restartCount": 2}, "app"), (OLDER_ID, "?")],
)
def test_an_unknown_container_id_belongs_to_the_container_with_older_instances(fields, container):
    raw = load("oom")
    edit_pod(raw, "1-pods.json", "by-default", fields)
    kills = select(replay(raw, 1)[1], Kind.OOM_KILL)
    assert [event.container for event in kills if event.source] == [container, "app"]
    # The kernel's log has no kill of the instance that the status now names.
    assert [event.container_id for event in kills if not event.source] == ["other"]


@pytest.mark.parametrize(
    ("restarted", "victim"), [([], "?"), ([SIDECAR_STATUS], "proxy"), ([SIDECAR_STATUS, STATUS], "?")]
)
def test_the_victim_is_unknown_unless_exactly_one_container_has_older_instances(restarted, victim):
    raw = load("steps")
    edit_text(raw, "1-kernel.log", "cri-containerd-056190", "cri-containerd-000000")
    edit_pod(raw, "1-pods.json", "web", {f"{status}.restartCount": 5 for status in restarted})
    assert [event.container for event in select(replay(raw, 1)[1], Kind.OOM_KILL)] == [victim, "app"]


@pytest.mark.parametrize(
    ("old", "new", "expected"),
    [
        ("task_memcg=/kubepods.slice/kubepods-burstable.slice/kubepods-burstable-pod", "task_memcg=/a", "35:51 node"),
        ("ef47125f_", "00000000_", "35:51 00000000_4978_4717_88f6_d558bbbe87b0/?"),
        ("1797827751.347112 ", "", "--:-- by-default/?"),
    ],
)
def test_an_oom_kill_is_reported_even_without_its_pod_or_time(old, new, expected):
    raw = load("oom")
    edit_text(raw, "2-kernel.log", old, new)
    [event] = replay(raw, 2)[1]
    assert (summarize([event]), event.source) == ([f"{expected} OOM_KILL"], "2-kernel.log:115")


def test_a_termination_that_is_rounded_down_does_not_precede_its_oom_kill():
    raw = load("oom")
    finished = {f"{STATUS}.lastState.terminated.finishedAt": "2026-12-21T04:34:56Z"}
    edit_pod(raw, "1-pods.json", "by-default", finished)

    events = replay(raw, 1)[1]

    [end] = select(events, Kind.TERMINATED)
    kills = [kill.time_s for kill in select(events, Kind.OOM_KILL) if kill.container_id == end.container_id]
    assert kills == [end.time_s]


def test_a_victim_outside_a_container_is_not_attributed_to_one():
    raw = load("oom")
    edit_pod(raw, "1-pods.json", "by-default", {f"{STATUS}.restartCount": 5})
    edit_text(raw, "1-kernel.log", "/cri-containerd-22d33b", "/other-")
    assert select(replay(raw, 1)[1], Kind.OOM_KILL)[0].container == "?"


def test_without_a_kernel_log_the_status_reports_every_oom_kill():
    raw = load("watch")
    edit_text(raw, "1-pods.json", '"reason": "Error"', '"reason": "OOMKilled"')
    kills = [event for event in select(replay(raw, 1)[1], Kind.OOM_KILL) if event.pod == "crash-loop-3"]
    assert summarize(kills) == ["58:48 crash-loop-3/app OOM_KILL", "59:14 crash-loop-3/app OOM_KILL"]


@pytest.mark.parametrize(
    ("fields", "expected"),
    [
        ({"metadata.namespace": "kube-system"}, []),
        ({"status": ABSENT}, []),
        ({"status.conditions": ABSENT}, ["00:34 web/main STARTED"]),
        ({f"{STATUS}.state.running.startedAt": ABSENT}, ["00:34 web READY"]),
        ({f"{STATUS}.lastState": ABSENT}, ["00:34 web/main STARTED", "00:34 web READY"]),
    ],
)
def test_an_absent_field_removes_only_its_events(fields, expected):
    raw = load("resize")
    edit_pod(raw, "1-pods.json", "web", fields)
    assert summarize(replay(raw, 1)[1]) == expected


@pytest.mark.parametrize("file", ["1-pods.json", "1-events.json", "1-lifecycle.log"])
def test_truncated_output_is_an_error(file):
    raw = load("timeline")
    cut(file, 0.9)(raw)
    with pytest.raises((ParseError, json.JSONDecodeError)):
        replay(raw, 1)


@pytest.mark.parametrize(
    ("fields", "delay_s", "is_killed"),
    [
        ({}, 0, True),
        ({}, 10, True),
        ({}, 11, False),
        ({}, -1, False),
        ({"spec.restartPolicy": "OnFailure"}, 0, False),
        ({"status.reason": "Evicted"}, 0, False),
        ({"metadata.deletionTimestamp": "2026-12-26T02:58:33Z"}, 0, False),
    ],
)
def test_a_stop_is_attributed_to_a_failed_probe_only_if_nothing_else_explains_it(fields, delay_s, is_killed):
    raw = load("watch")
    edit_pod(raw, "1-pods.json", "probe-once-6", fields)

    def delay(events):
        for event in events["items"]:
            if (event["involvedObject"]["name"], event["reason"]) == ("probe-once-6", "Killing"):
                event["lastTimestamp"] = f"2026-12-26T02:58:{33 + delay_s}Z"

    edit_json(raw, "1-events.json", delay)
    kills = select(replay(raw, 1)[1], Kind.PROBE_KILL)

    expected = ["59:18 probe-5/app PROBE_KILL"]
    if is_killed:
        expected.insert(0, f"58:{33 + delay_s} probe-once-6/app PROBE_KILL")
    assert summarize(kills) == expected
    assert {event.probe for event in kills} == {"liveness"}


def test_a_failed_resize_is_reported_once_if_its_condition_repeats_the_event():
    raw = load("resize")
    pod = json.loads(raw["4-pods.json"])["items"][0]
    index = [condition["type"] for condition in pod["status"]["conditions"]].index("PodResizeInProgress")
    edit_pod(raw, "4-pods.json", "web", {f"status.conditions.{index}.reason": "Error"})

    assert len(select(replay(raw, 4)[1], Kind.RESIZE_FAILED)) == 1


def test_a_probe_kill_that_is_both_reported_and_inferred_counts_once():
    raw = load("watch")

    def report(events):
        pod_events = (event for event in events["items"] if event["involvedObject"]["name"] == "probe-once-6")
        stop = next(event for event in pod_events if event["reason"] == "Killing")
        events["items"].append({**stop, "message": "Container app failed liveness probe"})

    edit_json(raw, "1-events.json", report)

    assert [event.pod for event in select(replay(raw, 1)[1], Kind.PROBE_KILL)] == ["probe-once-6", "probe-5"]
