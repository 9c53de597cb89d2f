"""Pauses of the lab, of its machine and of the node, with simulated clocks."""

import os
import signal
import sys
from dataclasses import dataclass
from types import SimpleNamespace
from unittest.mock import patch

import pytest

from lab.nodes.local import processes
from lab.runner.pauses import PauseDetector
from lab.stages import by_name


@dataclass
class World:
    """The clocks and the node, in place of a cluster."""

    monotonic_s: float = 100.0
    wall_s: float = 1_800_000_000.0
    node_s: float = 7.0
    is_stopped: bool = False
    command_s: float = 0.0
    node = SimpleNamespace(folder="node")

    def advance(self, seconds):
        self.monotonic_s += seconds
        self.wall_s += seconds
        self.node_s += seconds

    def read_clock_s(self):
        self.advance(self.command_s)
        reading_s = self.node_s
        self.advance(self.command_s)
        return reading_s


def find_pauses(world, *events):
    """Sample between the events, but not after the last, which is left to the end of the stage."""
    clocks = SimpleNamespace(monotonic=lambda: world.monotonic_s, time=lambda: world.wall_s)
    with (
        patch("lab.runner.pauses.time", clocks),
        patch.object(processes, "is_any_stopped", lambda folder: folder == "node" and world.is_stopped),
    ):
        detector = PauseDetector(world)
        for event in events:
            detector.sample()
            event(world)
        detector.finish()
        detector.compare_node_clock()
    return [(pause.cause, pause.seconds) for pause in detector.pauses]


def run_a_second(world):
    world.advance(1)


def test_a_stopped_lab_is_noticed_even_if_the_stage_ends_at_once():
    assert find_pauses(World(), run_a_second, lambda world: world.advance(30)) == [("the lab was stopped", 30)]


def test_a_run_that_was_stopped_with_its_node_has_one_pause():
    assert find_pauses(World(is_stopped=True), lambda world: world.advance(30)) == [("the lab was stopped", 30)]


def test_a_suspend_is_noticed_although_the_monotonic_clock_stood_still():
    def suspend(world):
        world.wall_s += 900

    [(cause, seconds)] = find_pauses(World(), suspend, run_a_second)
    assert cause.startswith("this machine was suspended")
    assert seconds == 900


def test_a_stopped_node_is_noticed_after_it_has_continued():
    def resume(world):
        world.is_stopped = False

    found = find_pauses(World(is_stopped=True), *[run_a_second] * 8, resume, run_a_second)
    assert found == [("a process of the node was stopped", 8)]


def test_a_node_whose_clock_fell_behind_is_noticed():
    def pause_node(world):
        world.advance(1)
        world.node_s -= 1

    assert find_pauses(World(), *[pause_node] * 20) == [("the node's clock stood still", 20)]


@pytest.mark.parametrize("rate", [1.01, 1.03, 1.07])
@pytest.mark.parametrize("paused_s", [0, 8])
def test_a_drifting_clock_is_no_pause_and_hides_none(rate, paused_s):
    def drift(world):
        world.advance(1)
        world.monotonic_s += rate - 1

    def pause_node(world):
        drift(world)
        world.node_s -= 1

    found = find_pauses(World(), *[drift] * 450, *[pause_node] * paused_s)
    assert found == ([("the node's clock stood still", paused_s)] if paused_s else [])


def test_a_clock_that_is_set_back_hides_no_pause():
    def set_back(world):
        world.wall_s -= 3600
        world.node_s -= 8

    assert find_pauses(World(), *[run_a_second] * 450, set_back) == [("the node's clock stood still", 8)]


def test_late_samples_and_slow_commands_are_no_pause():
    assert find_pauses(World(command_s=40), *[lambda world: world.advance(4)] * 100) == []


def test_only_the_stages_that_read_settings_ignore_pauses():
    assert {stage.name for stage in by_name.values() if not stage.measures_time} == {
        "class",
        "kernel",
        "quota",
        "dry-run",
    }


@pytest.mark.skipif(sys.platform != "linux", reason="local nodes need Linux")
def test_a_stopped_process_is_attributed_to_its_node(tmp_path):
    child = processes.start(["sleep", "600"], folder=tmp_path, log=tmp_path / "log")
    try:
        assert not processes.is_any_stopped(tmp_path)
        child.send_signal(signal.SIGSTOP)
        os.waitid(os.P_PID, child.pid, os.WSTOPPED)
        assert processes.is_any_stopped(tmp_path)
        assert not processes.is_any_stopped(tmp_path / "another")
    finally:
        child.kill()
        processes.kill_all(tmp_path)
