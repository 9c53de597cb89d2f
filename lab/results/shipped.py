"""Recognise the attempts that came with the lab, so that a copy of one never outranks a user's own or a later one."""

from __future__ import annotations

from lab.results.store import Attempt

_RUNS_WITH_PLAIN_NAMES = frozenset(
    {
        "20261130T074759Z-fd5f",
        "20261130T075350Z-7487",
        "20261130T083928Z-2eba",
        "20261130T085626Z-ccf6",
        "20261130T090510Z-a770",
        "20261130T092544Z-762e",
        "20261130T130801Z-d60b",
        "20261130T132216Z-e270",
        "20261130T133144Z-dcec",
        "20261130T202459Z-49b0",
        "20261217T100116Z-55d2",
        "20261217T103725Z-aad3",
        "20261217T131714Z-c8ac",
        "20261226T085727Z-3cb5",
        "20261226T091056Z-3c24",
        "20261226T100022Z-4eb5",
        "20261226T130440Z-f27c",
    }
)
"""The bundled experiment's runs up to release 0.7.1. Later attempts have the release in their names."""


def came_with_the_lab(attempt: Attempt) -> bool:
    """Return whether a release shipped the attempt, or the one that it is a copy of."""
    return attempt.is_shipped or attempt.is_copy_of_shipped or attempt.run_id in _RUNS_WITH_PLAIN_NAMES
