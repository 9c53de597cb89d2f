"""Name the files and flags behind the inputs in which attempts differ."""

from __future__ import annotations

import os
from collections.abc import Collection, Iterable

from lab.core import node_scripts
from lab.experiment.model import Experiment
from lab.manifest.read import MANIFEST_SUFFIXES
from lab.results.identity.compare import RUN_INPUTS, name_inputs
from lab.results.store import Attempt

SOURCE_FILES = "source_files"
"""The key in an attempt's ``extra`` of the checksums of ``manifests/``. Releases before 0.16 lack it."""
CASES = "cases.toml"
_OUTSIDE_MANIFESTS = (*RUN_INPUTS, node_scripts.PREFIX, "program/")


def name_edits(inputs: Collection[str], attempts: Iterable[Attempt], experiment: Experiment) -> str:
    """Return a text such as ``manifests/pod.yaml.j2, --reps``. Without checksums, it names each possible file."""
    names = [name_inputs([name]) for name in inputs if name.startswith(_OUTSIDE_MANIFESTS)]
    possible: set[str] = set()
    for name in inputs:
        if not name.startswith(_OUTSIDE_MANIFESTS):
            possible.update(_list_sources(name, experiment))
    edited: set[str] = set()
    for attempt in attempts:
        stored = attempt.extra.get(SOURCE_FILES, experiment.source_files)
        edited.update(file for file, _ in stored.items() ^ experiment.source_files.items())
    if possible:
        separator = ", " if edited else " or "
        files = sorted(possible & edited or edited or possible)
        names.insert(0, separator.join(os.path.normpath(f"manifests/{file}") for file in files))
    return ", ".join(dict.fromkeys(names))


def _list_sources(name: str, experiment: Experiment) -> list[str]:
    """Return the files that can change an input of a stamp, relative to ``manifests/``."""
    key = name.removeprefix("manifest/")
    case = experiment.cases.get(key)
    if key == "[stages.dry-run]":
        return [f"../{experiment.get_settings('dry-run').manifest}"]
    if case is None:
        return [CASES]
    if case.objects:
        return [file for file in experiment.source_files if file.endswith(MANIFEST_SUFFIXES)]
    files = [os.path.relpath(case.location[0], experiment.folder / "manifests") if case.location else case.template]
    return [*files, CASES] if CASES in experiment.source_files and not experiment.is_built_in(key) else files
