"""The collector of the watch stage: its wait and its node script."""

import json
from types import SimpleNamespace

import pytest

from lab.workload_stages.watch import collect
from lab.workload_stages.watch.history import History
from tests.helpers.raw import read_raw

POD_LIST = json.loads(read_raw("tests/data/captures/watch/raw")["pods-1.json"])
PODS = {pod["metadata"]["name"]: pod for pod in POD_LIST["items"]}


@pytest.mark.parametrize(("name", "end_s"), [("ready-1", 80), ("init-hangs-10", 80), ("sidecar-11", 50), ("oom-4", 50)])
def test_the_duration_counts_from_the_start_and_ends_with_the_pod(monkeypatch, name, end_s):
    sleeps = []
    pending = PODS[name] | {"status": {"phase": "Pending"}}
    monkeypatch.setattr("time.sleep", sleeps.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(sleeps))
    context = SimpleNamespace(
        experiment=SimpleNamespace(get_settings=lambda _: SimpleNamespace(duration_s=30)),
        kubectl=SimpleNamespace(raw=lambda _: '{"items": []}'),
        cluster=SimpleNamespace(check_processes=lambda: None),
        find_pods=lambda _: {name: PODS[name] if sum(sleeps) >= 50 else pending},
    )
    collect._wait(context, [name], History())
    assert sum(sleeps) == end_s


def test_the_script_keeps_the_tail_and_the_last_value_of_every_name(scripts):
    entries = [b"F n=1", b"F n=2", *[b"F noise"] * 99, b"P " + b"x" * 16384, b"F n=3", b"F \xff"]
    lines = scripts.pod_watch.select_lines(b"time stdout " + entry + b"\n" for entry in entries)
    assert [line["position"] for line in lines] == [1, *range(53, 103)]
    assert [(line["text"], line["tail"]) for line in lines] == [
        ("n=2", False),
        *[("noise", True)] * 48,
        ("x" * 2000, True),
        ("\ufffd", True),
    ]
