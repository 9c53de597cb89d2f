"""Equal notes of a stage are printed once."""

from dataclasses import replace

import pytest

from lab.cli.reader import open_results
from lab.report.summary.remarks import list_notes
from lab.stages import by_name
from lab.stages.common.values.notes import Note
from lab.workload_stages.pod_history.timeline import Kind
from tests.conftest import ROOT


def read_analysis(name):
    reader, store = open_results(ROOT / "experiments" / name, None)
    analyses, _ = reader.read_analyses(store)
    return analyses[0]


@pytest.fixture(scope="module")
def analysis():
    return read_analysis("grace-period")


@pytest.mark.parametrize(
    ("first", "others", "expected"),
    [
        (["shrink", "wait", "wait"], ["shrink", "wait"], "shrink; wait: a: b"),
        (["shrink", "wait"], [], "shrink; wait: a: b (1.34)"),
        (["shrink", "wait"], ["shrink"], "shrink; wait (1.34): a: b"),
        (["with resources: {}", "web"], ["web"], "with resources: {} (1.34); web: a: b"),
    ],
)
def test_equal_notes_become_one_with_their_steps_and_versions(analysis, first, others, expected):
    table = analysis.group.tables["steps"]

    def list_equal_notes(observation, labels):
        places = first if observation is table.attempts[0].shown.observation else others
        return [*(Note(place, "a: b") for place in places), Note("shrink", "another")]

    stages = {"steps": replace(analysis.stages["steps"], notes=list_equal_notes)}

    assert list_notes(replace(analysis, stages=stages), table) == [expected, "shrink: another"]


@pytest.mark.parametrize(
    ("name", "stage", "text"),
    [("cure", "steps", "no matches for kind"), ("jvm-heap", "watch", "the OOM kill of the JVM in container app")],
)
def test_a_message_of_several_steps_or_repetitions_is_quoted_once(name, stage, text):
    analysis = read_analysis(name)

    notes = [note for note in list_notes(analysis, analysis.group.tables[stage]) if text in note]

    assert any("; " in note.partition(": ")[0] for note in notes)
    assert len(notes) == len({note.partition(": ")[2] for note in notes})


def test_refusals_of_a_lower_limit_that_differ_by_a_few_pages_are_equal():
    results = read_analysis("resize").group.tables["steps"].attempts[-1].shown.observation
    step = next(
        step for step in results.steps.values() if any(e.kind is Kind.RESIZE_FAILED for e in step.snapshot.events)
    )
    event = next(event for event in step.snapshot.events if event.kind is Kind.RESIZE_FAILED)
    refusal = "attempting to set pod memory limit (134217728) below current usage ({})"
    events = [replace(event, message=refusal.format(usage)) for usage in (215900160, 215904256)]
    step = replace(step, snapshot=replace(step.snapshot, events=events))

    notes = by_name["steps"].notes(replace(results, steps={"shrink": step}), {})

    first, second = (note for note in notes if "resize failed" in note.text)
    assert first == second
    assert first.text.endswith("memory limit (128 MiB) below current usage (206 MiB)")
