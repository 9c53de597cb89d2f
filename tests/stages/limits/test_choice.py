"""The choice of limits, against models of programs."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.stages.limits.choice import NO_LIMIT, Outcome, Trial, choose_limit

NODE_MIB = 16000


def fixed_need(need_mib):
    def run(limit_mib):
        outcome = Outcome.SURVIVED if limit_mib >= need_mib else Outcome.KILLED
        return Trial(limit_mib=limit_mib, outcome=outcome, peak_mib=min(need_mib, limit_mib))

    return run


def quarter_heap(live_mib, failure=Outcome.OUT_OF_HEAP):
    """A JVM with its default heap of a quarter of the limit."""

    def run(limit_mib):
        outcome = Outcome.SURVIVED if limit_mib / 4 >= live_mib else failure
        return Trial(limit_mib=limit_mib, outcome=outcome, peak_mib=min(live_mib, limit_mib / 4) + 20)

    return run


def touched_heap(limit_mib):
    """A JVM that touches a heap of 90 % of the limit, and needs 30 MiB besides."""
    peak_mib = 0.9 * limit_mib + 30
    outcome = Outcome.SURVIVED if peak_mib <= limit_mib else Outcome.KILLED
    return Trial(limit_mib=limit_mib, outcome=outcome, peak_mib=min(peak_mib, limit_mib))


def search(run, limit_mib, least_mib=0, most_mib=NODE_MIB):
    trials = [run(limit_mib)]
    while True:
        next_mib = choose_limit(trials, least_mib, most_mib)
        if next_mib == trials[-1].limit_mib:
            return trials
        assert len(trials) < 20
        trials.append(run(next_mib))


@settings(derandomize=True, deadline=None)
@given(need_mib=st.integers(40, 9000), written_mib=st.integers(4, 39) | st.just(NO_LIMIT))
def test_a_fixed_need_gets_a_tested_margin_without_waste(need_mib, written_mib):
    last = search(fixed_need(need_mib), written_mib)[-1]
    assert last.outcome is Outcome.SURVIVED
    assert 1.25 * need_mib <= last.limit_mib <= 1.15 * (1.25 * need_mib + 16)


@settings(derandomize=True, deadline=None)
@given(
    live_mib=st.integers(40, 2000),
    written_mib=st.sampled_from([64, 100, 128]),
    failure=st.sampled_from([Outcome.OUT_OF_HEAP, Outcome.STARVED]),
)
def test_a_heap_that_follows_the_limit_gets_its_margin_above_a_limit(live_mib, written_mib, failure):
    last = search(quarter_heap(live_mib, failure), written_mib)[-1]
    assert last.outcome is Outcome.SURVIVED
    assert 1.25 * 4 * live_mib <= last.limit_mib <= 2 * 4 * live_mib


def test_a_heap_without_a_limit_is_not_left_at_its_peak():
    last = search(quarter_heap(100), NO_LIMIT)[-1]
    assert last.outcome is Outcome.SURVIVED
    assert last.limit_mib >= 500


def test_a_peak_that_follows_the_limit_does_not_raise_it_forever():
    assert [trial.limit_mib for trial in search(touched_heap, 128)] == [128, 256, 512, 624]


def test_a_limit_that_works_is_kept():
    assert [trial.limit_mib for trial in search(fixed_need(120), 128)] == [128]


@pytest.mark.parametrize(("need_mib", "outcome"), [(290, Outcome.SURVIVED), (5000, Outcome.KILLED)])
def test_the_search_ends_at_its_bound(need_mib, outcome):
    trials = search(fixed_need(need_mib), 128, most_mib=300.5)
    assert [trial.limit_mib for trial in trials] == [128, 256, 300]
    assert trials[-1].outcome is outcome


def test_a_new_limit_is_not_below_the_request():
    assert search(fixed_need(40), NO_LIMIT, least_mib=500)[-1].limit_mib == 500
