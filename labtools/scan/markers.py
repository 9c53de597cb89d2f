"""Let Kustomize say which lines give a pod its block.

An origin annotation would name the file of an object, but not its line or its patches. So a temporary copy is built in
which every block has a further key, as in ``resources: {"lab-marker-000007": ""}``. The keys that reach a pod's block
name its lines. The output of this build decides nothing else.

A block in a double-quoted patch, behind a symbolic link or behind a YAML alias may get no line. Its finding then names
only the ``kustomization.yaml``.
"""

import os
import re
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import replace
from itertools import chain
from pathlib import Path

from lab.core.signals import scratch_directory
from lab.core.texts import format_file_name
from lab.manifest.podspecs import list_workloads
from lab.manifest.read import format_path, read
from lab.manifest.workloads import get_mapping, get_namespace
from labtools.kustomize import mirror
from labtools.kustomize.program import Kustomize, KustomizeBuild
from labtools.kustomize.references import References
from labtools.pods.outputs import RenderedInput
from labtools.reader.walk import InputSelection
from labtools.scan.diagnosis import RUNNER_CONFIG, ScanDiagnosis, SourceLine

_BLOCK = re.compile(
    rb"""\b(?:resources|value)["']?[ ]*:(?:\s|\#[^\n]*(?=\n))*?
    (?: (?P<empty>\{)(?=\s*\})
      | (?: (?P<flow>\{)\s* | (?P<indent>\n[ ]+) ) (?=["']?(?:requests|limits|claims)\b) )""",
    re.VERBOSE,
)
"""The start of a block, also as the value of a JSON patch."""

_Identity = tuple[str | None, str | None, str | None, str]
"""The kind, name and namespace of an object, and the path of a pod spec in it."""


def locate_in_builds(
    diagnoses: Sequence[ScanDiagnosis],
    written: Sequence[ScanDiagnosis],
    rendering: RenderedInput,
    selection: InputSelection,
) -> list[ScanDiagnosis]:
    """Add the kustomization and the lines to each diagnosis of a build. ``written`` are those without rendering."""
    builds = {source.file: source.build for source in rendering.builds}
    references = {build.folder: build.references for entry in diagnoses if (build := builds.get(entry.file))}
    blocks = _build_marked(references, written, selection) if references else {}
    located = list(diagnoses)
    for index, finding in enumerate(diagnoses):
        build = builds.get(finding.file)
        if build is None:
            continue
        if finding.inside or finding.reason == RUNNER_CONFIG:
            lines = [entry.location for entry in written if _is_embedded(entry, finding, build.references.files)]
        else:
            lines = blocks[build.folder].get((finding.kind, finding.name, finding.namespace, finding.path), [])
        located[index] = replace(finding, sources=tuple(dict.fromkeys(lines)), overlay=build.folder)
    return located


def _is_embedded(written: ScanDiagnosis, finding: ScanDiagnosis, files: set[str]) -> bool:
    """Return whether a finding of a build is one in a string of its sources, where Kustomize renames nothing."""
    is_same = (written.kind, written.name, written.reason) == (finding.kind, finding.name, finding.reason)
    return is_same and os.path.realpath(written.file) in files


def _build_marked(
    references: Mapping[str, References], written: Iterable[ScanDiagnosis], selection: InputSelection
) -> dict[str, dict[_Identity, list[SourceLine]]]:
    """Return the lines of each block in each build. A copy that cannot be built has none."""
    names = {os.path.realpath(entry.file): entry.file for entry in written}
    markers: dict[str, SourceLine] = {}
    roots = list(references)
    with scratch_directory("lab-render-") as folder:
        for file in _list_files(references.values()):
            name = names.get(file) or format_file_name(file if os.path.isabs(roots[0]) else os.path.relpath(file))
            copy = mirror.locate(file, Path(folder))
            with suppress(OSError):
                copy.parent.mkdir(parents=True, exist_ok=True)
                copy.write_bytes(_mark(Path(file).read_bytes(), name, markers))
        copies = [KustomizeBuild.plan(str(mirror.locate(os.path.realpath(root), Path(folder)))) for root in roots]
        builds = Kustomize(may_read=lambda file: True, downloader=selection.downloader).build_all(copies)
    return {root: dict(_read_markers(build, markers)) for root, build in zip(roots, builds, strict=True)}


def _list_files(references: Collection[References]) -> list[str]:
    """Return the files that some builds read, with the resources before the patches."""
    resources = sorted(file for entry in references for file in entry.resources)
    files = sorted(file for entry in references for file in entry.files)
    return list(dict.fromkeys(resources + files))


def _mark(text: bytes, file: str, markers: dict[str, SourceLine]) -> bytes:
    """Return a text with a new key in each block, and add these keys to ``markers``."""

    def insert(match: re.Match[bytes]) -> bytes:
        key = f"lab-marker-{len(markers):06}"
        markers[key] = SourceLine(file, text.count(b"\n", 0, match.start()) + 1)
        ending = b"," if match["flow"] else match["indent"] or b""
        return match[0] + f'"{key}": ""'.encode() + ending

    return _BLOCK.sub(insert, text)


def _read_markers(
    build: KustomizeBuild, markers: dict[str, SourceLine]
) -> Iterator[tuple[_Identity, list[SourceLine]]]:
    output = "---\n".join(document.text for document in build.documents)
    for workload in chain.from_iterable(map(list_workloads, read(output, ""))):
        identity = (workload.kind, workload.name, get_namespace(workload.owner), format_path(workload.path))
        yield identity, [markers[key] for key in get_mapping(workload.spec, "resources") if key in markers]
