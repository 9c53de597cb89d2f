"""Whether memory is still rising, and its peak without the page cache."""

import pytest

from labtools.tryout.memory import Sample, estimate_peak, find_growth, select_last_instance


def sample(level, cache_mib=0.0):
    """Return a minute of samples of a function of the time."""
    return [Sample(time_s=second, instance="a", used_mib=level(second), cache_mib=cache_mib) for second in range(60)]


@pytest.mark.parametrize(
    "level",
    [
        pytest.param(lambda second: 50 + second, id="steady leak"),
        pytest.param(lambda second: 50 + second // 18 * 10, id="leak in steps"),
        pytest.param(lambda second: 400 if second < 5 else 50 + second, id="leak below the peak of the start-up"),
        pytest.param(lambda second: 50 + second + second % 5 * 2, id="leak with garbage collection"),
        pytest.param(lambda second: 50 + max(0, second - 52) * 5, id="growth that has just begun"),
    ],
)
def test_rising_memory_is_found(level):
    growth = find_growth(sample(level))
    assert growth.to_mib == level(59)
    assert growth.seconds == 20


@pytest.mark.parametrize(
    "level",
    [
        pytest.param(lambda second: min(180, second * 6), id="start-up"),
        pytest.param(lambda second: 50 + second % 7 * 20, id="sawtooth"),
        pytest.param(lambda second: 150 if second == 59 else 50, id="spike in the last sample"),
        pytest.param(lambda second: 2 + second * 0.01, id="small drift"),
        pytest.param(lambda second: 1000 + second * 0.2, id="drift of a large process"),
    ],
)
def test_settled_memory_is_not_rising(level):
    assert find_growth(sample(level)) is None


def test_the_page_cache_does_not_count_but_a_spike_between_samples_does():
    assert estimate_peak(256, sample(lambda second: 40, cache_mib=216)) == 40
    assert estimate_peak(100, sample(lambda second: 40, cache_mib=5)) == 95


def test_an_unmeasured_peak_is_missing():
    assert estimate_peak(None, []) is None


def test_only_the_last_instance_is_selected():
    restarted = Sample(time_s=60, instance="b", used_mib=1, cache_mib=0)
    assert select_last_instance([*sample(float), restarted]) == [restarted]
