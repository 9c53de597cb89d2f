"""Without --duration, the watch goes on only for pods that time can decide. The pods are those of a real watch."""

import json
import random
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from lab.nodes.host import LocalHost
from lab.observe.events import Probe
from lab.tools.tryout import extension, volumes
from lab.tools.tryout.traffic import parse_ports
from lab.workloads.common.timeline import parse_time
from lab.workloads.watch import stage
from lab.workloads.watch.expectations import Expectations
from lab.workloads.watch.history import History
from lab.workloads.watch.outcome import decide
from lab.workloads.watch.parser import preview
from lab.workloads.watch.probes import OpenProbe, ProbeState
from lab.workloads.watch.wording import describe_outcome
from tests.helpers.raw import edit_pod, read_raw

WATCH = read_raw("tests/data/captures/watch/raw")
WATCHED = stage.parse(WATCH).runs[0]
END_S = WATCHED["ready-1"].end_s
JOB = Expectations(is_job=True)


def find_pod(name, fields=None):
    raw = dict(WATCH)
    edit_pod(raw, "pods-1.json", name, fields or {})
    return next(pod for pod in json.loads(raw["pods-1.json"])["items"] if pod["metadata"]["name"] == name)


def look_at(name, fields=None):
    return preview(WATCH, [find_pod(name, fields)], WATCH["events-1.json"], History(), END_S)[name]


@pytest.mark.parametrize("name", [name for name, pod in WATCHED.items() if pod.status])
def test_a_look_during_the_watch_agrees_with_its_end(name):
    during, after = (
        (decide(pod).is_good, extension.is_pending(pod, decide(pod))) for pod in (look_at(name), WATCHED[name])
    )
    assert during == after


@pytest.mark.parametrize(
    ("name", "expected", "is_pending"),
    [
        ("ready-1", Expectations(), False),
        ("ready-1", JOB, True),
        ("ready-1", replace(JOB, deadline_s=5), False),
        ("ready-1", replace(JOB, deadline_s=300, turns=99), True),
        ("crash-loop-3", Expectations(), False),
        ("oom-4", JOB, False),
        ("never-ready-7", Expectations(), True),
        ("init-hangs-10", Expectations(), True),
        ("sidecar-11", JOB, False),
    ],
)
def test_only_an_undecided_pod_is_awaited(name, expected, is_pending):
    pod = look_at(name)
    assert extension.is_pending(pod, decide(pod, expected)) == is_pending


@pytest.mark.parametrize(("delay_s", "is_pending"), [(100, True), (600, False)])
def test_a_probe_that_runs_only_after_the_limit_is_not_awaited(delay_s, is_pending):
    probe = {"tcpSocket": {"port": 80}, "initialDelaySeconds": delay_s}
    item = find_pod("never-ready-7", {"spec.containers.0.readinessProbe": probe})
    pod = preview(WATCH, [item], '{"items": []}', History(), END_S)["never-ready-7"]
    assert extension.is_pending(pod, decide(pod)) == is_pending


def test_a_failing_liveness_probe_is_awaited_after_the_loss_of_readiness():
    pod = WATCHED["was-ready-8"]
    probe = OpenProbe(probe=Probe.LIVENESS, state=ProbeState.FAILING, since_s=END_S, decided_s=END_S + 40)
    hung = replace(pod, containers={"app": replace(pod.containers["app"], open_probes=[probe])})

    assert not extension.is_pending(pod, decide(pod))
    assert extension.is_pending(hung, decide(hung))
    assert "the liveness probe of container app is failing" in describe_outcome(hung)


def extend(monkeypatch, find_at):
    """Return the seconds that the extension waits, and its lines. ``find_at`` gives the pod after so many seconds."""
    sleeps = []
    lines = []
    monkeypatch.setattr("time.sleep", sleeps.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(sleeps))
    monkeypatch.setattr(extension, "make_pod_name", lambda workload: workload.name)
    monkeypatch.setattr(extension, "read_expectations", lambda workload: Expectations())
    name = find_at(0)["metadata"]["name"]
    context = SimpleNamespace(
        experiment=SimpleNamespace(get_settings=lambda _: SimpleNamespace(duration_s=30)),
        kubectl=SimpleNamespace(raw=lambda _: WATCH["events-1.json"]),
        cluster=SimpleNamespace(check_processes=lambda: None, texts=WATCH),
        host=SimpleNamespace(run=lambda command: SimpleNamespace(stdout=str(END_S + sum(sleeps)))),
        find_pods=lambda _: {name: find_at(sum(sleeps))},
        progress=lines.append,
    )
    waiting = extension.Extension([SimpleNamespace(name=name, title="Pod web")])
    waiting(context, [name], History())
    assert waiting.seconds == sum(sleeps)
    return waiting.seconds, lines


def test_a_healthy_pod_is_not_watched_longer(monkeypatch):
    assert extend(monkeypatch, lambda seconds: find_pod("ready-1")) == (0, [])


def test_the_wait_is_announced_once_and_ends_at_the_limit(monkeypatch):
    seconds, (line,) = extend(monkeypatch, lambda seconds: find_pod("init-hangs-10"))
    assert seconds == extension.LIMIT_S
    assert line.startswith("Pod web: init container setup still runs")


def test_a_pod_that_is_ready_late_is_then_watched_for_the_usual_time(monkeypatch):
    moment = datetime.fromtimestamp(END_S + 20, UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
    ready = {
        "status.containerStatuses.0.ready": True,
        "status.conditions": [{"type": "Ready", "status": "True", "lastTransitionTime": moment}],
    }
    seconds, _ = extend(monkeypatch, lambda seconds: find_pod("never-ready-7", ready if seconds >= 20 else {}))
    assert 30 <= END_S + seconds - parse_time(moment) <= 30 + extension.INTERVAL_S


@pytest.mark.parametrize(
    ("settings", "is_full"),
    [
        ({"sizeLimit": "1Mi"}, True),
        ({"sizeLimit": "3Mi"}, False),
        ({"sizeLimit": "0"}, False),
        ({"sizeLimit": "1Mi", "medium": "Memory"}, False),
        ({}, False),
    ],
)
def test_a_volume_above_its_limit_is_no_good_news(monkeypatch, tmp_path, settings, is_full):
    monkeypatch.setattr(volumes, "_PATH", f"{tmp_path}/{{name}}")
    (tmp_path / "tmp").mkdir()
    (tmp_path / "tmp/blob").write_bytes(random.Random(0).randbytes(2 << 20))
    declared = [{"name": "tmp", "emptyDir": settings}, {"name": "gone", "emptyDir": {"sizeLimit": "1"}}]
    item = find_pod("ready-1", {"spec.volumes": declared})
    sizes = json.loads(volumes.measure(LocalHost(), [item])).get("ready-1", {})
    pod = replace(WATCHED["ready-1"], full_volumes=volumes.list_full(item["spec"], sizes))

    assert decide(pod).is_good != is_full
    assert extension.is_pending(pod, decide(pod)) == is_full
    assert ("volume tmp holds 2.0 MiB, above its sizeLimit of 1Mi" in describe_outcome(pod)) == is_full


@pytest.mark.parametrize(("listening", "is_named"), [([80], True), ([80, 8080], False), ([], False)])
def test_a_probed_port_on_which_the_pod_never_listened_is_named(listening, is_named):
    raw = dict(WATCH)
    fields = {
        "spec.containers.0.ports": [{"name": "http", "containerPort": 8080}],
        "spec.containers.0.livenessProbe": {"httpGet": {"port": "http"}},
    }
    edit_pod(raw, "pods-1.json", "probe-5", fields)
    records = [{"kind": "start", "program": "pod-memory", "version": 1}]
    records += [{"kind": "ports", "uid": "uid", "ports": [port]} for port in listening]
    ports = parse_ports("\n".join(map(json.dumps, [*records, {"kind": "end"}])))
    pod = replace(stage.parse(raw).runs[0]["probe-5"], ports=ports.get("uid", ()))

    assert ("app is probed on port 8080, but the pod listened only on 80" in stage.list_remarks(pod)) == is_named
