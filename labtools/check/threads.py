"""Send several requests at once."""

from collections.abc import Callable, Iterable
from concurrent.futures import ThreadPoolExecutor

REQUESTS = 6
"""The server delays each custom resource of a new definition by two seconds. sshd allows ten sessions at once."""


def map_in_threads[T, R](function: Callable[[T], R], items: Iterable[T]) -> list[R]:
    """Return the results in the order of the items. After an error, no further item is started."""
    pool = ThreadPoolExecutor(REQUESTS)
    try:
        return list(pool.map(function, items))
    finally:
        pool.shutdown(cancel_futures=True)
