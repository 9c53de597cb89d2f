"""Logs from the kubelet's files, through pod_logs.py, to the values of claims."""

import shutil

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.partial_text import TextReader
from lab.workload_stages.pod_history.container_logs import MAX_NAMES, TAIL_LINES, ContainerLog, parse_logs
from tests.stages.node_programs import imported

NAMES = st.from_regex(r"[a-z]{1,3}", fullmatch=True)


@pytest.fixture
def script(monkeypatch, tmp_path):
    with imported(monkeypatch) as scripts:
        monkeypatch.setattr(scripts.pod_logs, "LOGS", str(tmp_path / "pods"))
        monkeypatch.setattr(scripts.pod_logs, "KEPT", str(tmp_path / "kept"))
        yield scripts.pod_logs


def append(folder, restarts, text, pod="lab_web_u1"):
    path = folder / "pods" / pod / "app" / f"{restarts}.log"
    path.parent.mkdir(parents=True, exist_ok=True)
    with path.open("a") as file:
        file.write(f"2026-01-01T00:00:00Z stdout F {text}\n")
    return path


def strip_sources(log):
    return {name: item.value for name, item in log.values.items()}


def read_values(script, capsys):
    script.main("print")
    pods = parse_logs("1-logs.jsonl", capsys.readouterr().out, TextReader())
    return {uid: [strip_sources(log) for log in containers["app"]] for uid, containers in pods.items()}


def test_the_last_two_instances_of_the_labs_pods_are_read(script, tmp_path, capsys):
    for restarts in (8, 9, 10):
        append(tmp_path, restarts, f"run={restarts}")
    append(tmp_path, 0, "run=0", pod="kube-system_other_u2")
    assert read_values(script, capsys) == {"u1": [{"run": 9}, {"run": 10}]}


def test_what_a_deleted_pod_printed_last_is_read(script, tmp_path, capsys):
    append(tmp_path, 0, "up=1")
    script.main("keep")
    append(tmp_path, 0, "signal=TERM")
    shutil.rmtree(tmp_path / "pods")
    assert read_values(script, capsys) == {"u1": [{"up": 1, "signal": "TERM"}]}
    script.main("reset")
    assert read_values(script, capsys) == {}


def test_a_rotated_log_is_followed(script, tmp_path, capsys):
    path = append(tmp_path, 0, "n=1")
    script.main("keep")
    path.rename(path.with_name("0.log.20260101-000000"))
    append(tmp_path, 0, "n=2")
    script.main("keep")
    shutil.rmtree(tmp_path / "pods")
    assert read_values(script, capsys) == {"u1": [{"n": 2}]}


def test_the_limits_are_those_of_the_node_script(monkeypatch):
    with imported(monkeypatch) as scripts:
        assert scripts.pod_watch.TAIL_LINES == TAIL_LINES
        assert scripts.pod_watch.MAX_NAMES == MAX_NAMES


@given(st.lists(st.tuples(NAMES, st.integers(-(10**9), 10**9)) | st.text().map(lambda text: f" {text}")))
def test_every_name_has_its_last_value_whatever_surrounds_it(entries):
    texts = [entry if isinstance(entry, str) else f"{entry[0]}={entry[1]}" for entry in entries]
    records = [{"text": text, "tail": True, "source": line} for line, text in enumerate(texts)]
    log = ContainerLog.from_records(records, TextReader())
    assert strip_sources(log) == dict(entry for entry in entries if isinstance(entry, tuple))
    assert all(texts[item.source] == f"{name}={item.value}" for name, item in log.values.items())
