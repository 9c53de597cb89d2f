"""The bounds of a rolling update, after the Deployment documentation and ``ResolveFenceposts``."""

import pytest

from lab.rules.rollout import compute_bounds


@pytest.mark.parametrize(
    ("replicas", "max_surge", "max_unavailable", "bounds"),
    [
        (1, "25%", "25%", (1, 0)),
        (3, "25%", "25%", (1, 0)),
        (4, "25%", "25%", (1, 1)),
        (10, "25%", "25%", (3, 2)),
        (100, "7%", "29%", (7, 29)),
        (10, 3, 2, (3, 2)),
        (2, "0%", "1%", (0, 1)),
        (2, 0, "25%", (0, 1)),
        (2, "300%", 5, (2, 2)),
        (0, 1, 1, (0, 0)),
        (0, "25%", "25%", (0, 0)),
    ],
)
def test_the_surge_rounds_up_and_the_unavailable_pods_round_down(replicas, max_surge, max_unavailable, bounds):
    strategy = {"type": "RollingUpdate", "rollingUpdate": {"maxSurge": max_surge, "maxUnavailable": max_unavailable}}
    assert compute_bounds(replicas, strategy) == bounds


def test_recreate_has_no_surge():
    assert compute_bounds(3, {"type": "Recreate"}) == (0, 3)
