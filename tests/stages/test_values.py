"""The values that stages pass to the summary, HTML report, diff and export, with their source lines."""

import pytest

from lab.stages import by_name
from tests.helpers.captures import LABELS, load, observation_of, read_tables, versions


def list_captures():
    captures = []
    for stage in by_name.values():
        for version in versions(stage.name):
            captures.append(pytest.param(stage, version, id=f"{version}-{stage.name}"))
    return captures


CAPTURES = list_captures()
KEYWORDS = {
    "class": '"qosClass"',
    "pod-level block": '"resources"',
    "CPU received": "target-container",
    "CPU of the neighbour": "neighbour-pod",
    "answer of the quota": '"exit"',
}


@pytest.mark.parametrize(("stage", "version"), CAPTURES)
def test_every_source_line_mentions_its_value(stage, version):
    raw = load(version, stage.name)
    values = stage.values(observation_of(stage.name, version, raw))
    with_source = [value for value in values if value.source]

    assert with_source
    for value in with_source:
        name, _, number = str(value.source).rpartition(":")
        line = raw[name].splitlines()[int(number) - 1]
        owner = value.pod or value.quantity.split()[0]
        keyword = KEYWORDS.get(value.quantity, owner)
        assert keyword in line, value


@pytest.mark.parametrize(("stage", "version"), CAPTURES)
def test_tables_and_notes_use_the_labels_of_the_experiment(stage, version):
    observation = observation_of(stage.name, version, load(version, stage.name))
    output = str([read_tables(stage, observation, LABELS), stage.notes(observation, LABELS)])

    assert "resources: {}" in output
    assert "emp-" not in output
