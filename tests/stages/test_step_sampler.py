"""The node script that samples the pods during steps, on a fake cgroup mount."""

import json
import shutil
import signal
import sys
from pathlib import Path
from unittest.mock import ANY, MagicMock

import pytest

from lab.parsers.lines import filter_by_kind, parse_records
from tests.stages.node_programs import BURSTABLE, UID

TASKS = "io.containerd.runtime.v2.task/k8s.io"
FILES = {
    "cpu_stat": "usage_usec 500\nnr_periods 4\nnr_throttled 1",
    "cpu_max": "50000 100000",
    "memory_max": "max",
    "memory_high": 8192,
    "memory_current": 9000,
    "memory_stat": "active_file 1000\ninactive_file 4000",
}
COUNTERS = {
    "cpu.max": "50000 100000",
    "memory.max": "max",
    "memory.high": "8192",
    "memory.current": "9000",
    "inactive_file": 4000,
    "usage_usec": 500,
    "nr_periods": 4,
    "nr_throttled": 1,
}


class Stopped(Exception):
    """systemd has stopped the script."""


def test_the_counters_and_limits_are_copied_as_they_are(scripts, tree):
    assert scripts.pod_memory.read_counters(tree(BURSTABLE, **FILES)) == COUNTERS | {"t": ANY}


def test_a_cgroup_that_has_not_run_or_is_gone_has_no_sample(scripts, tree):
    folder = tree(BURSTABLE, **FILES | {"cpu_stat": "usage_usec 0"})
    assert scripts.pod_memory.read_counters(folder) is None
    shutil.rmtree(folder)
    assert scripts.pod_memory.read_counters(folder) is None


def test_each_step_gets_a_file_that_ends_with_a_sample_and_names_the_containers_of_k3s(
    scripts, tree, tmp_path_factory, monkeypatch
):
    state, output = tmp_path_factory.mktemp("k3s"), tmp_path_factory.mktemp("samples")
    tree(BURSTABLE, **FILES)
    named = {"io.kubernetes.cri.container-name": "app"}
    for container_id, annotations in {"a1": named, "without_limits_yet": named, "sandbox": {}}.items():
        tree(f"{BURSTABLE}/cri-containerd-{container_id}.scope", **FILES)
        Path(state, TASKS, container_id).mkdir(parents=True)
        Path(state, TASKS, container_id, "config.json").write_text(json.dumps({"annotations": annotations}))
    Path(state, TASKS, "a1", "init.pid").touch()
    signals = MagicMock(SIGUSR1=signal.SIGUSR1)
    signals.sigtimedwait.side_effect = [None, None, "end of step 1", "end of step 2", None, Stopped]
    monkeypatch.setattr(scripts.pod_memory, "signal", signals)
    monkeypatch.setattr(scripts.pod_memory, "socket", MagicMock())
    monkeypatch.setattr(scripts.pod_memory, "K3S_STATE", str(state))
    monkeypatch.setattr(sys, "argv", ["pod_memory.py", "1", str(output)])
    monkeypatch.setenv("NOTIFY_SOCKET", "unused")

    with pytest.raises(Stopped):
        scripts.pod_memory.main()

    first, second = (parse_records(path.read_text(), "pod-samples") for path in sorted(output.glob("*.jsonl")))
    assert [len(filter_by_kind(records, "node")) for records in (first, second)] == [3, 1]
    cgroups = [(record["uid"], record["id"], record["container"]) for record in filter_by_kind(second, "cgroup")]
    assert cgroups == [(UID, None, ""), (UID, "a1", "app")]
