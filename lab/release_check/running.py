"""Run jobs as processes of `lab run`, as many at a time as have cores of their own."""

import signal
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from lab.core.children import Child
from lab.core.formatting import count
from lab.core.model import (
    EXIT_FALSIFIED,
    EXIT_INTERRUPTED,
    EXIT_NODE,
    EXIT_OK,
    EXIT_RESULTS,
    EXIT_UNKNOWN,
    Interrupted,
    combine_exit_codes,
)
from lab.core.run_arguments import list_arguments
from lab.core.scheduler import Scheduler
from lab.core.signals import interrupt_on_signal
from lab.release_check.jobs import Job, name_experiment
from lab.runner.estimate import estimate_duration
from lab.terminal import console

LOGS = Path("build/experiments")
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
        expected_s = estimate_duration(job.plan_rest(), job.lab)
        return cls(job, expected_s, 1 if is_alone else job.count_parallel())


def locate_log(job: Job) -> Path:
    return LOGS / f"{name_experiment(job.folder)}-{job.cell.version}.log"


def read_last_line(job: Job) -> str:
    lines = locate_log(job).read_text(encoding="utf-8", errors="replace").strip().splitlines()
    return lines[-1] if lines else "starting"


class JobRunner:
    """Runs jobs. ``exit_codes`` has those of each job's processes, by its title."""

    def __init__(self) -> None:
        self.exit_codes: dict[str, list[int]] = {}
        self._scheduler = Scheduler(self._create_process, lambda task: task.parallel)

    def add(self, jobs: Sequence[Job]) -> None:
        tasks = [*self._scheduler.waiting, *map(_Task.plan, jobs)]
        # The bundled experiment comes first. Short jobs come last, so that no long one ends up running alone.
        self._scheduler.waiting = sorted(
            tasks, key=lambda task: (bool(task.job.folder.name), task.parallel, -task.expected_s)
        )

    def describe_rest(self) -> str:
        """Return the number of unfinished jobs and their expected duration."""
        now_s = time.monotonic()
        seconds = sum(task.expected_s / task.parallel for task in self._scheduler.waiting)
        for task in self._scheduler.running.values():
            seconds += max(0.0, task.started_s + task.expected_s - now_s) / task.parallel
        jobs = len(self._scheduler.waiting) + len(self._scheduler.running)
        return (
            f"{count(jobs, 'run')} to go, roughly {max(1, round(seconds / 60))} min"
            if jobs
            else "that was the last run"
        )

    def run(self) -> None:
        """Run them all, whatever each one exits with. A signal stops those that are running, and raises Interrupted."""
        LOGS.mkdir(parents=True, exist_ok=True)
        running = self._scheduler.running
        with interrupt_on_signal():
            try:
                while self._scheduler.waiting or running:
                    ended = self._scheduler.advance(SILENCE_S)
                    for process in ended:
                        self._record_exit(running.pop(process), process.join())
                    if not ended:
                        for task in running.values():
                            console.say(f"{name_experiment(task.job.folder)}: {read_last_line(task.job)}")
            finally:
                if running:
                    console.say(f"deleting {count(len(running), 'node')}")
                for task, code in self._scheduler.stop():
                    if code not in (None, EXIT_OK, EXIT_INTERRUPTED, -signal.SIGTERM):
                        console.say(f"{task.job.title}: {_describe_exit(code)}; see {locate_log(task.job)}")

    def _create_process(self, task: _Task) -> Child[int]:
        for other in self._scheduler.running.values():
            other.has_shared_machine = True
            task.has_shared_machine = True
        job = task.job
        stages = tuple(stage.name for stage in job.plan_rest().stages)
        options = {"folder": job.folder, "provider": "local", "versions": job.version, "stages": stages}
        arguments = ["run", *list_arguments(options | {"results": job.results})]
        task.started_s = time.monotonic()
        console.say(f"{job.title}: started")
        return Child(partial(_run_lab, arguments, locate_log(job)), fork=True)

    def _record_exit(self, task: _Task, status: int | None) -> None:
        job = task.job
        code = EXIT_NODE if status is None else _get_exit_code(job, status)
        self.exit_codes.setdefault(job.title, []).append(code)
        result = _describe_exit(code)
        if task.has_shared_machine and code in (EXIT_UNKNOWN, EXIT_NODE) and job.plan_rest().stages:
            # The other node may have starved this one.
            self._scheduler.waiting.append(_Task.plan(job, is_alone=True))
            result += "; it will run again, alone"
        console.say(f"{job.title}: {result} ({self.describe_rest()})")


def _run_lab(arguments: Sequence[str], log_file: Path) -> int:
    """Return the exit status of a command of the lab. Pass the first signal on to it."""
    with log_file.open("ab") as log:
        # In a session of its own, it gets one signal from us, and not a second one from the terminal.
        process = subprocess.Popen(
            [*LAB, *arguments], stdin=subprocess.DEVNULL, stdout=log, stderr=log, start_new_session=True
        )
    with suppress(Interrupted), interrupt_on_signal():
        return process.wait()
    process.terminate()
    return process.wait()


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
