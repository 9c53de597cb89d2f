"""Real local nodes: two in parallel, and deleted on every exit path, including `kill -9` of their owner."""

import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from lab.core.model import UsageError
from lab.nodes.host import Command
from lab.nodes.local import processes
from lab.nodes.local import provider as local

OWNER = """
import sys, time
from pathlib import Path
from lab.nodes.contract import NodeOptions
from lab.nodes.local.provider import LocalProvider
cache, artifacts, kept = sys.argv[1:]
provider = LocalProvider(Path(cache), Path(artifacts), NodeOptions(memory_mib=1024), lambda text: None)
with provider.node("owned", expires_s=time.time() + float(kept), files={}, keep=lambda: kept != "0") as node:
    print(node.id, flush=True)
    if kept == "0":
        time.sleep(600)
"""


def start_owner(cache: Path, artifacts: Path, kept_s: float) -> tuple[subprocess.Popen[str], str]:
    argv = [sys.executable, "-c", OWNER, str(cache), str(artifacts), f"{kept_s:g}"]
    owner = subprocess.Popen(argv, stdout=subprocess.PIPE, text=True)
    assert owner.stdout is not None
    return owner, owner.stdout.readline().strip()


def left_over(provider) -> list[str]:
    return [record.id for record in provider.list_nodes() if record.is_left_over]


def processes_of(cache: Path, node_id: str) -> list[int]:
    return processes._find_pids(cache / "nodes" / node_id)


def test_two_nodes_run_programs_in_parallel_and_leave_nothing_behind(provider, cache, tmp_path):
    program = tmp_path / "program"
    program.write_text("#!/bin/sh\nhostname\n")
    options = {"expires_s": time.time() + 60, "files": {"/usr/local/bin/program": program}, "keep": lambda: False}
    with provider.node("v1.36.5+Gate=false", **options) as first, provider.node("two", **options) as second:
        for node in (first, second):
            node.set_up()
            assert node.host.run(Command(argv=("program",))).stdout == "node\n"
            assert node.cpu_s() > 0.1
            assert node.host.run(Command(argv=("swapon", "--show=SIZE", "--noheadings"))).stdout.strip() == "64M"
        assert {record.id for record in provider.list_nodes()} >= {first.id, second.id}
        assert left_over(provider) == [], "a node in use is not a leftover"
        argv = [*provider.ssh_argv(first.id), "nproc"]
        assert subprocess.run(argv, capture_output=True, text=True, check=True).stdout == "2\n"
    for node in (first, second):
        assert not node.folder.exists()
        assert processes_of(cache, node.id) == []
    with pytest.raises(UsageError):
        provider.delete_node(first.id)


def test_an_error_inside_the_block_deletes_the_node(provider, cache):
    with pytest.raises(ZeroDivisionError), provider.node("n", expires_s=0, files={}, keep=lambda: False) as node:
        _ = 1 / 0
    assert not node.folder.exists()
    assert processes_of(cache, node.id) == []


def test_a_node_is_garbage_collected_after_its_owner_is_killed(provider, cache, artifacts):
    owner, node_id = start_owner(cache, artifacts, 0)
    owner.send_signal(signal.SIGKILL)
    owner.communicate()
    assert processes_of(cache, node_id)
    assert left_over(provider) == [node_id]
    provider.delete_node(node_id)
    assert processes_of(cache, node_id) == []
    assert not (cache / "nodes" / node_id).exists()


@pytest.mark.exhaustive
def test_a_kept_node_stays_until_it_expires(provider, cache, artifacts):
    owner, node_id = start_owner(cache, artifacts, 3600)
    owner.communicate(timeout=300)
    assert left_over(provider) == []
    assert subprocess.run([*provider.ssh_argv(node_id), "true"], capture_output=True, check=False).returncode == 0
    (cache / "nodes" / node_id / "kept-until").write_text(str(time.time() - 1))
    assert left_over(provider) == [node_id]
    provider.delete_node(node_id)
    assert processes_of(cache, node_id) == []


def test_the_engine_can_be_forced(monkeypatch, tmp_path):
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    assert local.choose_engine(tmp_path) == "user-mode"
    monkeypatch.setenv("LAB_ACCEL", "tcg")
    with pytest.raises(Exception, match="use kvm or user-mode"):
        local.choose_engine(tmp_path)
