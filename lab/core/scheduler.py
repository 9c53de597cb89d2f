"""Run a process for each task, as many at a time as all of those tasks allow."""

from collections.abc import Callable
from multiprocessing import connection

from lab.core.children import Child


class Scheduler[TaskT, ResultT]:
    """The caller fills ``waiting``, and removes a process from ``running`` once it has read its result."""

    def __init__(self, create: Callable[[TaskT], Child[ResultT]], count_parallel: Callable[[TaskT], int]) -> None:
        self.waiting: list[TaskT] = []
        self.running: dict[Child[ResultT], TaskT] = {}
        self._create = create
        self._count_parallel = count_parallel

    def advance(self, timeout_s: float | None = None) -> list[Child[ResultT]]:
        """Start the next tasks that have room. Then wait until a process has ended, and return all that have."""
        while self.waiting:
            if len(self.running) >= min(map(self._count_parallel, [*self.running.values(), self.waiting[0]])):
                break
            task = self.waiting.pop(0)
            process = self._create(task)
            self.running[process] = task
            process.start()
        ended = connection.wait([process.sentinel for process in self.running], timeout_s)
        return [process for process in self.running if process.sentinel in ended]

    def stop(self) -> list[tuple[TaskT, ResultT | None]]:
        """Signal all processes before waiting for any, so that they clean up in parallel. Return their results."""
        for process in self.running:
            process.stop()
        return [(task, process.join()) for process, task in self.running.items()]
