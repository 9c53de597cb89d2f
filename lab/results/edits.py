"""Translate the names of changed inputs, such as ``manifest/web``, into the files and flags that the user edited."""

import os
from collections.abc import Collection, Iterable

from lab.core import node_scripts
from lab.experiment.model import Experiment
from lab.manifest.read import MANIFEST_SUFFIXES
from lab.results.identity.compare import RUN_INPUTS, name_inputs
from lab.results.store import Attempt
from lab.stages.common.admissions import placement

SOURCE_FILES = "source_files"
"""The key in ``Attempt.extra`` that holds the checksum of each file in ``manifests/``; absent before lab 0.16."""
CASES = "cases.toml"
_OUTSIDE_MANIFESTS = (*RUN_INPUTS, node_scripts.PREFIX, "program/")


def name_edits(inputs: Collection[str], attempts: Iterable[Attempt], experiment: Experiment) -> str:
    """Return the files and flags that the user changed, as in ``manifests/pod.yaml.j2, --reps``.

    ``inputs`` names the changed inputs, such as ``manifest/web``. The file checksums in ``attempts`` show
    which files were edited. If the checksums show no edit or are absent, all files that could be the
    cause are listed, joined by "or".
    """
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
    """Return the files that can affect an input such as ``manifest/web``, relative to ``manifests/``."""
    key = name.removeprefix("manifest/")
    case = experiment.cases.get(key)
    manifests = [file for file in experiment.source_files if file.endswith(MANIFEST_SUFFIXES)]
    dry_runs = [f"../{experiment.get_settings('dry-run').manifest}"] if experiment.dry_runs else []
    if key == "[stages.dry-run]":
        return dry_runs or [CASES]
    if name in placement.MANIFEST_KEYS:
        return [*manifests, *dry_runs, *({CASES} & experiment.source_files.keys())]
    if case is None:
        return [CASES]
    if case.objects:
        return manifests
    files = [os.path.relpath(case.location[0], experiment.folder / "manifests") if case.location else case.template]
    return [*files, CASES] if CASES in experiment.source_files and not experiment.is_built_in(key) else files
