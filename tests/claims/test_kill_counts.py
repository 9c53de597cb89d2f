"""A claim counts OOM kills only if one kill and two can give different results."""

import pytest

from lab.claims.expressions import compile_expression
from lab.claims.kill_counts import counts_kills


@pytest.mark.parametrize(
    ("expression", "counts"),
    [
        ("a.oom_kills > 0", False),
        ("1 <= a['oom_kills']", False),
        ("not (a.oom_kills == 0 or a.restarts == 2)", False),
        ("a.oom_kills and not b.oom_kills", False),
        ("max(c.oom_kills for c in all_of) > 0", False),
        ("len([c for c in all_of if c.oom_kills]) == 2", False),
        ("a.oom_kills == 1", True),
        ("a.oom_kills > 1", True),
        ("0 < a.oom_kills < 3", True),
        ("b.oom_kills - a.oom_kills > 0", True),
        ("b.oom_kills > a.oom_kills", True),
        ("[c.oom_kills for c in all_of] == [1, 0]", True),
        ("a.oom_kills > 0 and max(a.oom_kills, b.oom_kills) >= 2", True),
    ],
)
def test_a_count_is_told_from_a_test_for_any_kill(expression, counts):
    assert counts_kills([compile_expression(expression)]) == counts
