"""A rounded peak neither reaches its limit nor overstates a lower bound."""

import pytest

from lab.workload_stages.watch.observation import Usage
from lab.workload_stages.watch.wording import format_memory


@pytest.mark.parametrize(
    ("peak_mib", "limit_mib", "is_exact", "text"),
    [
        (191.6, None, True, "192 MiB"),
        (191.6, None, False, "at least 191.6 MiB"),
        (255.8, 256, True, "255.8 of 256 MiB"),
        (256.0, 256, True, "256 of 256 MiB"),
    ],
)
def test_a_peak_is_rounded_only_where_that_stays_true(peak_mib, limit_mib, is_exact, text):
    assert format_memory(Usage(peak_mib=peak_mib, limit_mib=limit_mib, is_exact=is_exact)) == text
