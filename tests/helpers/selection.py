"""Which cases `make test` runs, in which order, and how many of them with real nodes at a time."""

import fcntl
import itertools
from contextlib import contextmanager

import hypothesis

from lab.core.formatting import group_pairs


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


def group_files(items, slots):
    """Return the groups of tests in the order in which they start. One worker runs a whole group.

    The files that need a slot form one group for each slot, so that no worker waits for one. Any other file is a group
    of its own, and long ones come first. A file with a test that runs alone comes last, because it waits until the
    other workers are idle.
    """
    shared = [[] for _ in range(slots)]
    turns = itertools.cycle(shared)
    others = []
    for tests in group_pairs((item.path, item) for item in items).values():
        if any(map(needs_slot, tests)) and not _has_mark(tests, "alone"):
            next(turns).extend(tests)
        else:
            others.append(tests)
    others.sort(key=lambda tests: (_has_mark(tests, "alone"), not _is_long(tests)))
    return [tests for tests in (*shared, *others) if tests]


def _has_mark(items, name):
    return any(item.get_closest_marker(name) for item in items)


@contextmanager
def take_turn(items, lock_path):
    """Wait until the tests of a file may run: alone if one has that mark, and never beside such a file."""
    with lock_path.open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX if _has_mark(items, "alone") else fcntl.LOCK_SH)
        try:
            yield
        finally:
            # A forked child that outlives the tests would keep the lock.
            fcntl.flock(lock, fcntl.LOCK_UN)
