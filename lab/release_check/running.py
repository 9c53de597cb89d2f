"""Run jobs as processes of `lab run`, as many at a time as have cores of their own."""

from __future__ import annotations

import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.formatting import count
from lab.core.model import (
    EXIT_FALSIFIED,
    EXIT_INTERRUPTED,
    EXIT_NODE,
    EXIT_OK,
    EXIT_RESULTS,
    EXIT_UNKNOWN,
    combine_exit_codes,
)
from lab.core.signals import interrupt_on_signal
from lab.release_check.jobs import Job, name_experiment
from lab.terminal import console

LOGS = Path("build/experiments")
POLL_S = 0.5
SILENCE_S = 60
"""After so long without a line, each running job shows the last line of its log."""
LAB = (sys.executable, "-m", "lab")


@dataclass(slots=True)
class _Task:
    job: Job
    expected_s: float
    parallel: int
    has_shared_machine: bool = False
    started_s: float = 0.0

    @classmethod
    def plan(cls, job: Job, *, is_alone: bool = False) -> _Task:
        return cls(job, job.estimate_s(), 1 if is_alone else job.count_parallel())


def locate_log(job: Job) -> Path:
    """Return the file with all output of a job."""
    return LOGS / f"{name_experiment(job.folder)}-{job.cell.version}.log"


def read_last_line(job: Job) -> str:
    """Return the last line of a job's log that is not blank."""
    lines = locate_log(job).read_text(encoding="utf-8", errors="replace").strip().splitlines()
    return lines[-1] if lines else "starting"


class JobRunner:
    """Runs jobs. ``exit_codes`` has those of each job's processes, by its title."""

    def __init__(self) -> None:
        self.exit_codes: dict[str, list[int]] = {}
        self._waiting: list[_Task] = []
        self._running: dict[subprocess.Popen[bytes], _Task] = {}
        self._last_line_s = 0.0

    def add(self, jobs: Sequence[Job]) -> None:
        """Queue jobs that are unfinished."""
        tasks = [*self._waiting, *map(_Task.plan, jobs)]
        # The bundled experiment comes first. Short jobs come last, so that no long one ends up running alone.
        self._waiting = sorted(tasks, key=lambda task: (bool(task.job.folder.name), task.parallel, -task.expected_s))

    def describe_rest(self) -> str:
        """Return the number of unfinished jobs and their expected duration."""
        now_s = time.monotonic()
        seconds = sum(task.expected_s / task.parallel for task in self._waiting)
        for task in self._running.values():
            seconds += max(0.0, task.started_s + task.expected_s - now_s) / task.parallel
        jobs = len(self._waiting) + len(self._running)
        return (
            f"{count(jobs, 'run')} to go, roughly {max(1, round(seconds / 60))} min"
            if jobs
            else "that was the last run"
        )

    def run(self) -> None:
        """Run them all, whatever each one exits with. A signal stops those that are running, and raises Interrupted."""
        LOGS.mkdir(parents=True, exist_ok=True)
        with interrupt_on_signal():
            try:
                while self._waiting or self._running:
                    self._start_next()
                    time.sleep(POLL_S)
                    self._collect_finished()
                    self._break_silence()
            finally:
                self._stop()

    def _start_next(self) -> None:
        if not self._waiting:
            return
        tasks = [*self._running.values(), self._waiting[0]]
        if len(tasks) > min(task.parallel for task in tasks):
            return
        for task in tasks:
            task.has_shared_machine |= len(tasks) > 1
        task = self._waiting.pop(0)
        job = task.job
        stages = ",".join(stage.name for stage in job.plan_rest().stages)
        command = [*LAB, "run", str(job.folder), "--provider=local", f"--versions={job.version}", f"--stages={stages}"]
        if job.results:
            command.append(f"--results={job.results}")
        task.started_s = time.monotonic()
        with locate_log(job).open("ab") as log:
            # In a session of its own, it gets one signal from us, and not a second one from the terminal.
            process = subprocess.Popen(
                command, stdin=subprocess.DEVNULL, stdout=log, stderr=subprocess.STDOUT, start_new_session=True
            )
        self._running[process] = task
        self._say(f"{job.title}: started")

    def _collect_finished(self) -> None:
        for process in [process for process in self._running if process.poll() is not None]:
            task = self._running.pop(process)
            job = task.job
            code = _get_exit_code(job, process.returncode)
            self.exit_codes.setdefault(job.title, []).append(code)
            result = _describe_exit(code)
            if task.has_shared_machine and code in (EXIT_UNKNOWN, EXIT_NODE) and job.plan_rest().stages:
                # The other node may have starved this one.
                self._waiting.append(_Task.plan(job, is_alone=True))
                result += "; it will run again, alone"
            self._say(f"{job.title}: {result} ({self.describe_rest()})")

    def _break_silence(self) -> None:
        if time.monotonic() - self._last_line_s >= SILENCE_S:
            for task in self._running.values():
                self._say(f"{name_experiment(task.job.folder)}: {read_last_line(task.job)}")

    def _stop(self) -> None:
        if self._running:
            self._say(f"deleting {count(len(self._running), 'node')}")
        for process in self._running:
            process.send_signal(signal.SIGTERM)
        for process, task in self._running.items():
            if process.wait() not in (EXIT_OK, EXIT_INTERRUPTED, -signal.SIGTERM):
                self._say(f"{task.job.title}: {_describe_exit(process.returncode)}; see {locate_log(task.job)}")

    def _say(self, text: str) -> None:
        console.say(text)
        self._last_line_s = time.monotonic()


def _get_exit_code(job: Job, code: int) -> int:
    """Return what a run says about its own attempts.

    It ends by writing the summary, which refuses to mix them with a baseline that is still to be measured again.
    """
    if code != EXIT_RESULTS:
        return code
    readings = job.read_stages()
    if len(readings) < len(job.plan.stages):
        return code
    return combine_exit_codes([reading.exit_code for reading in readings.values()])


def _describe_exit(code: int) -> str:
    texts = {EXIT_OK: "nothing is falsified", EXIT_FALSIFIED: "FALSIFIED", EXIT_UNKNOWN: "UNKNOWN"}
    return texts.get(code, f"failed with exit code {code}")
