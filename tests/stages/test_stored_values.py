"""In every stored experiment, what a claim can read is declared, exported and linked to raw output."""

import functools
from collections import Counter
from itertools import pairwise

import pytest

from lab.claims.api_objects import ApiObject
from lab.claims.shapes import describe_view
from lab.core.formatting import group_pairs
from lab.core.partial_text import PartialList, UnknownPart
from lab.core.samples import SampleList
from lab.experiment.loading import read_experiment
from lab.experiment.schema import to_tuple
from lab.parsers.cgroup_files import KeyedText
from lab.results.store import Store
from lab.stages import by_name
from lab.stages.common.values.declarations import Each
from tests.conftest import ROOT
from tests.helpers.stored_files import find_files

FOLDERS = [ROOT, *sorted(path.parent for path in find_files(ROOT, "experiments/*/results"))]
each_folder = pytest.mark.parametrize("folder", FOLDERS, ids=lambda folder: folder.name)
OPTIONAL_NAMES = {"NetworkUnavailable"}
"""Only some network plugins set this condition."""


@functools.cache
def read_samples(folder):
    """Return the stage, raw output, view and values of one attempt per stage."""
    samples = []
    by_stage = {attempt.stage: attempt for attempt in Store(folder / "results").attempts()}
    for name, attempt in by_stage.items():
        stage = by_name[name]
        raw = attempt.raw()
        observation = stage.parse(raw)
        samples.append((name, raw, stage.view(observation), stage.values(observation)))
    assert samples
    return samples


def list_members(view):
    return {**view, **getattr(view, "extras", {})}


def iter_leaves(view, path=()):
    if isinstance(view, ApiObject):
        return  # It is raw output, and has no rows.
    if isinstance(view, dict):
        for key, child in list_members(view).items():
            yield from iter_leaves(child, (*path, key))
    elif path and path[-1] in ("runs", "orders", "spared", "rankings", "held", "all"):
        for index, child in enumerate(view or ()):
            yield from iter_leaves(child, (*path, index))
    elif view not in (None, "", [], ()):
        yield path, view


def list_spellings(value):
    """Return what the export may have for a value: itself, or its text, MiB or CPUs."""
    if isinstance(value, bool):
        return {str(value).lower()}
    if isinstance(value, list | tuple):
        return {", ".join(map(str, value))}
    spellings = {value}
    if isinstance(value, str):
        spellings.add(value.replace("\n", "\\n"))
        quota, _, period = value.partition(" ")
        if value.isdigit():
            spellings.add(int(value) / 2**20)
        elif period.isdigit():
            spellings.add(int(quota) / int(period) if quota.isdigit() else quota)
    return spellings


@pytest.mark.matrix
@each_folder
def test_every_value_in_a_view_is_exported(folder):
    for stage, _, view, values in read_samples(folder):
        exported = {}
        for value in values:
            exported.setdefault(value.pod, set()).add(value.value)
        everything = set().union(*exported.values())
        absent = []
        for path, value in iter_leaves(view):
            if stage == "watch" and path[0] == "pods":
                continue  # The medians of the exported repetitions.
            if isinstance(value, UnknownPart | PartialList):
                continue  # A starved node or an earlier release has left it unknown, or incomplete.
            if isinstance(value, SampleList):
                continue  # The next test has these.
            # A step may also be named "pods".
            owners = [name for parent, name in pairwise(path) if parent == "pods" and name in exported]
            candidates = exported[owners[-1]] if owners else everything
            # A cgroup file with keys, such as memory.pressure, has a row for each key.
            parts = [part for _, part in iter_leaves(value.by_key)] if isinstance(value, KeyedText) else []
            has_all_parts = parts and all(list_spellings(part) & candidates for part in parts)
            if not (has_all_parts or list_spellings(value) & candidates):
                absent.append((path, value))
        assert absent == []


def test_every_list_of_samples_is_exported():
    ((name, raw, view, _),) = read_samples(ROOT / "experiments/shrink-cache")
    stage = by_name[name]
    rows = stage.sampling.list_values(stage.parse(raw))
    rows = [row for row in rows if row.quantity not in ("step start", "step end", "event") and not row.is_withheld]
    exported = group_pairs(((row.pod, row.quantity), row.value) for row in rows)
    lists = [list(value) for _, value in iter_leaves(view) if isinstance(value, SampleList)]
    assert lists
    assert Counter(map(tuple, lists)) == Counter(map(tuple, exported.values()))


@pytest.mark.matrix
@each_folder
def test_no_two_rows_have_the_same_key(folder):
    for _, _, _, values in read_samples(folder):
        keys = Counter((value.pod, value.quantity, value.repetition) for value in values)
        for (pod, quantity, repetition), count in keys.items():
            assert count == 1 or "evicted as number" in quantity, (pod, quantity, repetition)


def iter_unreadable(view, shape, path=()):
    if isinstance(view, ApiObject | UnknownPart):
        return  # The API omits the fields that are not set.
    if isinstance(shape, Each) and view is not None:
        members = view.values() if isinstance(view, dict) else view
        for member in members:
            yield from iter_unreadable(member, shape.item, (*path, "*"))
    elif isinstance(shape, dict) and view is not None:
        members = list_members(view)
        for name, child in shape.items():
            if name in members:
                yield from iter_unreadable(members[name], child, (*path, name))
            else:
                yield (*path, name)


@pytest.mark.matrix
@each_folder
def test_every_name_that_the_check_accepts_can_be_read(folder):
    experiment = read_experiment(folder)
    for stage, _, view, _ in read_samples(folder):
        unreadable = {path[-1] for path in iter_unreadable(view, describe_view(stage, experiment))}
        # A cgroup that is gone has no additional files.
        files = {name.replace(".", "_") for name in to_tuple(experiment.get_settings(stage).files)}
        assert unreadable - OPTIONAL_NAMES - files == set()


def list_broken_links(values, raw):
    lengths = {name: len(text.splitlines()) for name, text in raw.items()}
    broken = []
    for value in values:
        name, _, number = str(value.source).rpartition(":")
        if value.source and not 1 <= int(number) <= lengths.get(name, 0):
            broken.append(value)
    return broken


@pytest.mark.matrix
@each_folder
def test_every_source_is_a_stored_line(folder):
    for _, raw, _, values in read_samples(folder):
        assert any(value.source for value in values)
        assert list_broken_links(values, raw) == []


@pytest.mark.parametrize("kept", [(), ("answer.json",), ("answer.json", "problem.txt", "pods.json")])
def test_the_sources_of_an_attempt_that_ended_early_exist(kept):
    _, raw, _, _ = read_samples(ROOT / "experiments/more-memory")[0]
    raw = {**raw, "2-problem.txt": "timed out\n"}
    early = {}
    for name, text in raw.items():
        number, _, file = name.partition("-")
        if not number.isdigit() or number == "1" or (number == "2" and file in kept):
            early[name] = text
    values = by_name["steps"].values(by_name["steps"].parse(early))

    assert any(value.value is None for value in values if value.name == "answer")
    assert list_broken_links(values, early) == []
