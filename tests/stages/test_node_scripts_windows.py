"""The node scripts that sample a CPU window, create memory pressure and wait for working sets, on a fake clock."""

import os
import signal
import sys
from types import SimpleNamespace
from typing import Any

import pytest

from lab.parsers.lines import filter_by_kind, parse_records
from tests.stages.node_programs import BURSTABLE, NO_PROCESS, UID, Clock

needs_memfd = pytest.mark.usefixtures("memfd")


@pytest.fixture
def memfd(tmp_path, monkeypatch):
    """An ordinary file as the hog's memory. Unlike a node's Python, that of conda-forge has no os.memfd_create."""
    if not hasattr(os, "posix_fallocate"):
        pytest.skip("this system has no posix_fallocate")
    flags = os.O_CREAT | os.O_RDWR
    monkeypatch.setattr(os, "memfd_create", lambda name: os.open(tmp_path / name, flags), raising=False)


# --- cpu_window -------------------------------------------------------------------------------------------------------


def test_running_counts_running_and_runnable_processes(scripts, child):
    os.kill(child.pid, signal.SIGSTOP)
    os.waitpid(child.pid, os.WUNTRACED)

    assert scripts.cpu_window.running([os.getpid()]) == 1
    assert scripts.cpu_window.running([child.pid, NO_PROCESS]) == 0
    assert scripts.cpu_window.running([child.pid, os.getpid(), os.getpid()]) == 2
    assert scripts.cpu_window.running([]) == 0


@pytest.mark.parametrize(
    ("stat", "count"),
    [("7 (sh) R 1", 1), ("7 (sh) S 1", 0), ("7 (a) R b) S 1", 0), ("7 (a b) R 1", 1), (None, 0)],
)
def test_running_parses_the_state_after_any_process_name(scripts, monkeypatch, stat, count):
    monkeypatch.setattr(scripts.cpu_window, "read", lambda path: stat)

    assert scripts.cpu_window.running([7]) == count


def test_folders_lists_existing_cgroups_and_the_containers_own(scripts, tree):
    target = tree(BURSTABLE)
    neighbour = tree("kubepods.slice/kubepods-podbb.slice")
    container = tree(f"{BURSTABLE}/cri-containerd-id2.scope")
    tree(f"{BURSTABLE}/cri-containerd-id1.scope")
    system = tree("system.slice")
    folders = scripts.cpu_window.folders(target, neighbour, "id2")

    assert folders["target-container"] == container
    assert (folders["target-pod"], folders["neighbour-pod"], folders["system"]) == (target, neighbour, system)
    assert {"user", "besteffort", "lab"} & set(folders) == set()
    assert "target-container" not in scripts.cpu_window.folders(target, neighbour, "id3")


def test_pod_processes_counts_every_pod_of_the_node(scripts, tree):
    tree(f"{BURSTABLE}/cri-containerd-a.scope", cgroup_procs="1\n2")
    tree(f"{BURSTABLE}/cri-containerd-b.scope", cgroup_procs="3")
    tree("kubepods.slice/kubepods-podbb.slice")

    assert scripts.cpu_window.pod_processes() == {BURSTABLE.rpartition("/")[2]: 3, "kubepods-podbb.slice": 0}


def window_main(scripts: SimpleNamespace, monkeypatch: Any, *args: str) -> tuple[int, list[tuple[str, str]], Clock]:
    clock = Clock()
    sent = []
    monkeypatch.setattr(scripts.cpu_window, "time", clock)
    monkeypatch.setattr(scripts.cpu_window, "send", lambda uid, name: sent.append((uid, name)))
    options = ["container=id2", "warmup_s=5", "window_s=20", "interval_s=1"]
    monkeypatch.setattr(sys, "argv", ["cpu_window.py", *args, *options])
    return scripts.cpu_window.main(), sent, clock


def test_a_window_has_its_samples_at_both_ends_and_runs_the_neighbour_meanwhile(scripts, tree, capsys, monkeypatch):
    tree(BURSTABLE, cpu_stat="usage_usec 5", cpu_weight="20")
    tree(f"{BURSTABLE}/cri-containerd-id2.scope", cpu_stat="usage_usec 4", cgroup_procs=os.getpid())
    tree("kubepods.slice/kubepods-podbb.slice", cpu_stat="usage_usec 3")
    code, sent, clock = window_main(scripts, monkeypatch, f"target={UID}", "neighbour=bb")

    records = parse_records(capsys.readouterr().out, "cpu-window", 2)
    samples = filter_by_kind(records, "sample")
    assert (code, clock.now) == (0, 75.0)
    assert [record["mono"] for record in samples] == [55.0 + number for number in range(21)]
    assert sent == [("bb", "CONT"), ("bb", "STOP")]
    assert samples[0]["usage_usec"]["target-container"] == 4
    assert samples[0]["usage_usec"]["kubepods"] is None
    assert samples[0]["running"] == {"target": 1, "neighbour": 0}
    assert filter_by_kind(records, "before")[0]["weights"]["target-pod"] == "20"


def test_the_neighbour_is_stopped_even_when_sampling_fails(scripts, tree, capsys, monkeypatch):
    tree(BURSTABLE)
    tree("kubepods.slice/kubepods-podbb.slice")

    def fail(places: object, groups: object) -> None:
        raise OSError("no more")

    monkeypatch.setattr(scripts.cpu_window, "sample", fail)
    sent: list[tuple[str, str]] = []
    monkeypatch.setattr(scripts.cpu_window, "time", Clock())
    monkeypatch.setattr(scripts.cpu_window, "send", lambda uid, name: sent.append((uid, name)))
    options = ["container=id2", "warmup_s=5", "window_s=20", "interval_s=1"]
    monkeypatch.setattr(sys, "argv", ["cpu_window.py", f"target={UID}", "neighbour=bb", *options])

    with pytest.raises(OSError, match="no more"):
        scripts.cpu_window.main()

    assert sent == [("bb", "CONT"), ("bb", "STOP")]


def test_a_window_reports_missing_pods(scripts, tree, capsys, monkeypatch):
    tree(BURSTABLE)
    code, sent, _ = window_main(scripts, monkeypatch, f"target={UID}", "neighbour=not-there")

    assert (code, sent) == (1, [])
    assert parse_records(capsys.readouterr().out, "cpu-window", 2)[-1]["ok"] is False


# --- hog --------------------------------------------------------------------------------------------------------------


@needs_memfd
def test_the_hog_holds_its_target_in_whole_blocks_and_counts_samples_below_its_floor(scripts, monkeypatch):
    monkeypatch.setattr(scripts.hog, "BLOCK_MIB", 2)
    hog = scripts.hog.Hog(target_mib=1000, floor_mib=500)
    sizes = []
    for available in (1000, 1001, 1021, 999, 996, 499, 1002):
        hog.adjust(available)
        sizes.append(hog.held_mib())

    assert sizes == [0, 0, 20, 20, 16, 0, 2]
    assert hog.floor_hits == 1
    os.close(hog.file)


def press(scripts: SimpleNamespace, monkeypatch: Any, places: dict[str, str], at: dict[float, str], **limits: float):
    """Run the hog on a fake clock; ``at`` schedules the removal of pod cgroups. Return the result and the seconds."""
    clock = Clock()
    start = clock.now

    def sleep(seconds: float) -> None:
        clock.now = round(clock.now + seconds, 3)
        for moment, folder in list(at.items()):
            if clock.now - start >= moment:
                os.rmdir(folder)
                del at[moment]

    monkeypatch.setattr(scripts.hog, "time", SimpleNamespace(monotonic=clock.monotonic, sleep=sleep))
    monkeypatch.setattr(scripts.hog, "meminfo_kib", lambda key: {"MemAvailable": 1000 * 1024}[key])
    answer = scripts.hog.press(scripts.hog.Hog(1000, 500), places, limits["deadline_s"], limits["hold_s"])
    return answer, round(clock.now - start, 1)


@needs_memfd
def test_the_hog_keeps_the_pressure_for_a_while_after_the_last_eviction(scripts, tree, monkeypatch):
    places = {"a": tree("a"), "b": tree("b")}
    at = {3.0: places["a"], 5.0: places["b"]}

    assert press(scripts, monkeypatch, places, at, deadline_s=60.0, hold_s=2.0) == (True, 7.1)


@needs_memfd
def test_the_hog_gives_up_at_its_deadline(scripts, tree, monkeypatch):
    places = {"a": tree("a")}

    assert press(scripts, monkeypatch, places, {}, deadline_s=4.0, hold_s=2.0) == (False, 4.1)


@needs_memfd
def test_pods_evicted_just_before_the_deadline_count_as_evicted(scripts, tree, monkeypatch):
    places = {"a": tree("a")}

    assert press(scripts, monkeypatch, places, {3.5: places["a"]}, deadline_s=4.0, hold_s=2.0) == (True, 4.1)


def test_the_hog_does_not_allocate_when_a_pod_has_no_cgroup(scripts, tree, capsys, monkeypatch):
    options = ["url=u", "folder=f", "target_mib=1", "floor_mib=1", "deadline_s=1", "hold_s=1"]
    monkeypatch.setattr(sys, "argv", ["hog.py", *options, f"evict-a={UID}"])

    assert scripts.hog.main() == 1

    records = parse_records(capsys.readouterr().out, "hog", 3)
    assert records[0]["missing"] == ["evict-a"]
    assert records[-1]["ok"] is False
    assert records[-1]["reason"] == "no cgroup of evict-a"


# --- working_set ------------------------------------------------------------------------------------------------------


def build_summary(size: int | None, time: str, name: str = "a") -> dict[str, Any]:
    return {"pods": {f"lab/{name}": size}, "times": {f"lab/{name}": time}}


ERROR = {"error": "status 500"}


def wait(scripts: SimpleNamespace, monkeypatch: Any, capsys: Any, answers: list[dict[str, Any]], *args: str):
    """Run the script on one response per second. Return the exit code, the number of polls and the last record."""
    clock = Clock()
    left = list(answers)

    class FakeSummary:
        def __init__(self, url: str, folder: str) -> None:
            assert (url, folder) == ("https://127.0.0.1:10250", "/etc/lab")

        def read(self) -> dict[str, Any]:
            return left.pop(0)

    monkeypatch.setattr(scripts.working_set, "Summary", FakeSummary)
    monkeypatch.setattr(scripts.working_set, "pod_cgroup", lambda uid: None if uid == "evicted" else "/no/such/cgroup")
    monkeypatch.setattr(scripts.working_set, "time", clock)
    options = ["url=https://127.0.0.1:10250", "folder=/etc/lab", "deadline_s=10", "tolerance=5", "namespace=lab"]
    pods = args or ["a=uid-a:100"]
    monkeypatch.setattr(sys, "argv", ["working_set.py", *options, *pods])
    code = scripts.working_set.main()
    records = parse_records(capsys.readouterr().out, "working-set", 2)
    assert len(filter_by_kind(records, "poll")) == len(answers) - len(left)
    return code, len(filter_by_kind(records, "poll")), records[-1]


@pytest.mark.parametrize(
    ("answers", "polls"),
    [
        ([build_summary(100, "1"), build_summary(100, "2")], 2),
        ([build_summary(100, "1"), build_summary(100, "1"), build_summary(100, "1"), build_summary(100, "2")], 4),
        ([build_summary(95, "1"), build_summary(105, "2")], 2),
        ([build_summary(94, "1"), build_summary(100, "2"), build_summary(100, "3")], 3),
        ([build_summary(100, "1"), build_summary(106, "2"), build_summary(100, "3"), build_summary(100, "4")], 4),
        ([build_summary(100, "1"), ERROR, build_summary(100, "2"), build_summary(100, "3")], 4),
        ([build_summary(100, "1"), build_summary(None, "2"), build_summary(100, "3"), build_summary(100, "4")], 4),
        ([{"pods": {}, "times": {}}, build_summary(100, "1"), build_summary(100, "2")], 3),
    ],
    ids=["at once", "same figure for long", "at the tolerance", "below", "above again", "error", "none", "not there"],
)
def test_the_expected_size_must_appear_in_two_consecutive_samples(scripts, monkeypatch, capsys, answers, polls):
    code, polls_made, end = wait(scripts, monkeypatch, capsys, answers)

    assert (code, polls_made, end["ok"], end["off"]) == (0, polls, True, [])


def test_every_pod_must_hold_its_size(scripts, monkeypatch, capsys):
    def both(first: int, second: int, time: str) -> dict[str, Any]:
        return {"pods": {"lab/a": first, "lab/b": second}, "times": {"lab/a": time, "lab/b": time}}

    answers = [both(100, 10, "1"), both(100, 200, "2"), both(100, 200, "3")]
    code, polls_made, _ = wait(scripts, monkeypatch, capsys, answers, "a=uid-a:100", "b=uid-b:200")

    assert (code, polls_made) == (0, 3)


def test_a_timeout_names_the_pods_with_the_wrong_size(scripts, monkeypatch, capsys):
    answers = [build_summary(100, "1")] + [build_summary(20, "2")] * 20
    code, polls_made, end = wait(scripts, monkeypatch, capsys, answers)

    assert (code, end["ok"], end["off"]) == (1, False, ["a"])
    assert polls_made == 12


def test_a_pod_without_a_cgroup_ends_the_wait_at_once(scripts, monkeypatch, capsys):
    answers = [build_summary(100, "1")] * 20
    code, polls_made, end = wait(scripts, monkeypatch, capsys, answers, "a=uid-a:100", "b=evicted:200")

    assert (code, polls_made, end["ok"], end["gone"]) == (1, 1, False, ["b"])


def test_another_namespaces_pod_of_the_same_name_does_not_count(scripts, monkeypatch, capsys):
    other = {"pods": {"default/a": 100}, "times": {"default/a": "1"}}
    code, _, end = wait(scripts, monkeypatch, capsys, [other] * 20)

    assert (code, end["off"]) == (1, ["a"])
