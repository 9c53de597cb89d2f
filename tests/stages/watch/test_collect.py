"""The collector of the watch stage: its wait, its node script and the masking of Secrets."""

import json
from contextlib import nullcontext
from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from lab.experiment.secrets import Masker
from lab.stages.watch import collect
from tests.raw_helper import read_raw

POD_LIST = json.loads(read_raw("tests/captures/watch/raw")["pods-1.json"])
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
    collect._wait(context, [name])
    assert sum(sleeps) == end_s


def test_the_script_keeps_the_tail_and_the_last_value_of_every_name(scripts):
    entries = [b"F n=1", b"F n=2", *[b"F noise"] * 99, b"P " + b"x" * 16384, b"F n=3", b"F \xff"]
    lines = scripts.pod_watch.select_lines(b"time stdout " + entry + b"\n" for entry in entries)
    assert lines == [("n=2", False), *[("noise", True)] * 48, ("x" * 2000, True), ("\ufffd", True)]


@pytest.mark.parametrize(
    "value",
    [
        "postgres://shop:s3cr%40t@db:5432/shop",
        "redis://:s3cr@t@db",
        "shop:s3cr@t@tcp(db)/shop",
        "Host=db;Password=s3cr@t;",
    ],
)
def test_the_password_in_a_connection_string_is_masked(value):
    masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"URL": value}}])
    assert masker.mask("user=shop password=s3cr@t host=db") == "user=shop password=*** host=db"


def test_no_stored_file_has_the_value_of_a_secret(monkeypatch):
    monkeypatch.setattr(collect, "_wait", Mock())
    monkeypatch.setattr(collect, "sample_load", lambda cluster: nullcontext([]))
    saved = {}
    message = {"items": [{"message": "got hunter2"}]}
    context = Mock(save=saved.__setitem__, create_pods=lambda names: {})
    context.kubectl.get.return_value = message
    context.kubectl.raw.return_value = json.dumps(message)
    context.host.run.return_value.stdout = json.dumps({"kind": "log", "text": "got hunter2"})
    masker = Masker([{"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"key": "hunter2"}}])

    collect.run_window(context, 1, ["web"], masker)

    assert "hunter2" not in str(saved)
    assert {name for name, text in saved.items() if "got ***" in text} == {
        "pods-1.json",
        "events-1.json",
        "watch-1.jsonl",
    }
