"""The rule of the history, and the command that updates it."""

from dataclasses import replace

import pytest

from tests.stages.requests import history
from tests.stages.requests.update import update

RECORDED = history.Entry(transcript="old", stamp="old")
CHANGED = replace(RECORDED, transcript="new")
SCENARIO = "wait-seconds"


def test_changed_requests_are_refused_if_the_stamp_is_the_same():
    assert "The requests changed" in history.find_problem([RECORDED], CHANGED)
    with pytest.raises(history.Refusal):
        history.advance([RECORDED], CHANGED, " ")


@pytest.mark.parametrize(
    ("current", "reason"),
    [
        (replace(CHANGED, stamp="new"), ""),
        (CHANGED, "It only reads."),
    ],
    ids=["stamp", "reason"],
)
def test_a_new_identity_or_a_reason_excuses_one_change(current, reason):
    assert history.UPDATE in history.find_problem([RECORDED], current)

    entries = history.advance([RECORDED], current, reason)

    assert history.find_problem(entries, current) == ""
    with pytest.raises(history.Refusal):
        history.advance(entries, replace(current, transcript="newer"))


def test_a_new_stamp_must_be_recorded_so_that_it_excuses_no_later_change():
    current = replace(RECORDED, stamp="new")
    assert "The identity of the attempts changed" in history.find_problem([RECORDED], current)
    with pytest.raises(history.Refusal):
        history.advance(history.advance([RECORDED], current), replace(current, transcript="new"))


def test_an_entry_that_was_added_by_hand_needs_a_reason():
    assert "neither a new identity nor a reason" in history.find_problem([RECORDED, CHANGED], CHANGED)


def test_an_update_writes_nothing_until_it_has_a_reason(tmp_path):
    (tmp_path / "transcripts").mkdir()
    history.write({}, tmp_path)
    assert update([SCENARIO], "", tmp_path) == []
    (current,) = history.read(tmp_path)[SCENARIO]
    earlier = replace(current, transcript="earlier")
    history.write({SCENARIO: [earlier]}, tmp_path)
    transcript = history.locate_transcript(SCENARIO, tmp_path)
    transcript.write_text("earlier")

    assert update([SCENARIO], "", tmp_path) == [SCENARIO]
    assert history.read(tmp_path) == {SCENARIO: [earlier]}
    assert transcript.read_text() == "earlier"

    reason = 'It only "reads".'
    assert update([SCENARIO], reason, tmp_path) == []
    assert history.read(tmp_path) == {SCENARIO: [earlier, replace(current, same_results=reason)]}
    assert "sleep 1 s" in transcript.read_text()
