"""Which cases `make test` runs, in which order, and how many of them with real nodes at a time."""

import fcntl
import itertools
import time
from contextlib import ExitStack, contextmanager, suppress

import hypothesis

from lab.core.formatting import group_pairs

NODE_SHARE = 0.75
"""The files with nodes are spread over this share of the run, so that none of them is left at its end."""


def scale_examples(count):
    """Return a number of examples for the profile `ci`, or a share of it for the quick one."""
    return max(2, count * hypothesis.settings().max_examples // 100)


def list_further_cases(items):
    """Return the cases of the tests marked ``matrix``, except the first of each test or those that the mark names."""
    marked = [item for item in items if item.get_closest_marker("matrix")]
    further = []
    for cases in group_pairs(((item.path, item.originalname), item) for item in marked).values():
        names = cases[0].get_closest_marker("matrix").args
        kept = [item for item in cases if hasattr(item, "callspec") and item.callspec.id in names] or cases[:1]
        further += [item for item in cases if item not in kept]
    return further


def needs_slot(item):
    """Scenarios mostly wait, and `make e2e` has a core for each worker."""
    return _has_mark([item], "node") and not _is_long([item])


def _is_long(items):
    return _has_mark(items, "scenario") or _has_mark(items, "e2e")


def order_files(items):
    """Return the tests with the files that need a slot spread out, so that a worker seldom waits for one.

    Long tests come first. A file with a test that runs alone comes last, because that waits until the other workers
    are idle.
    """
    files = list(group_pairs((item.path, item) for item in items).values())
    with_slot = [tests for tests in files if any(map(needs_slot, tests))]
    others = [tests for tests in files if tests not in with_slot]
    placed = [(NODE_SHARE * index / len(with_slot), tests) for index, tests in enumerate(with_slot)]
    placed += [(index / len(others), tests) for index, tests in enumerate(others)]

    def rank(entry):
        position, tests = entry
        return _has_mark(tests, "alone"), not _is_long(tests), position

    return [item for _, tests in sorted(placed, key=rank) for item in tests]


def _has_mark(items, name):
    return any(item.get_closest_marker(name) for item in items)


@contextmanager
def take_turn(items, folder, slots):
    """Wait until the tests of a file may run: alone if one has that mark, and with a slot if one needs it."""
    folder.mkdir(parents=True, exist_ok=True)
    with ExitStack() as stack:
        machine = stack.enter_context((folder / "machine").open("w"))
        fcntl.flock(machine, fcntl.LOCK_EX if _has_mark(items, "alone") else fcntl.LOCK_SH)
        # A forked child that outlives the tests would keep the lock.
        stack.callback(fcntl.flock, machine, fcntl.LOCK_UN)
        if any(map(needs_slot, items)):
            stack.enter_context(hold_slot(folder, slots))
        yield


@contextmanager
def hold_slot(folder, count):
    """Hold one of so many locks, which all processes share."""
    for number in itertools.cycle(range(count)):
        with (folder / str(number)).open("w") as lock:
            if _try_lock(lock):
                try:
                    yield
                finally:
                    # A forked child that outlives the tests would keep the lock.
                    fcntl.flock(lock, fcntl.LOCK_UN)
                return
        time.sleep(0.2)


def _try_lock(file):
    with suppress(BlockingIOError):
        fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        return True
    return False
