"""Build kustomizations with ``kubectl kustomize``.

    [build] = Kustomize(traces_origins=True).build_all([KustomizeBuild.plan("prod")])
    for document in build.documents:
        print(document.origin)  # The absolute path of base/web.yaml

Without a ``downloader``, a kustomization that might use the network is not started.
"""

import functools
import json
import os
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import NamedTuple

import yaml

from lab.core.signals import scratch_directory
from lab.core.texts import format_file_name
from labtools import links
from labtools.external import programs
from labtools.external.programs import Access, Fault, ToolFailure, ToolResult
from labtools.kustomize.kustomizations import NAMES, find_file_name
from labtools.kustomize.references import References
from labtools.links import LinkRule
from labtools.unjudged.gaps import KUSTOMIZATION, Gap, Unjudged
lazy from labtools.helm.dependencies import ChartDownloader
lazy from labtools.kustomize import mirror
lazy from labtools.kustomize.errors import explain_error

_SEPARATOR = re.compile(r"^---\n", re.MULTILINE)
METADATA = re.compile(r"^metadata:\n(?:(?: .*)?\n)*", re.MULTILINE)
_ORIGIN = re.compile(r"^    config\.kubernetes\.io/origin:(.*\n(?:     .*\n)*)", re.MULTILINE)
_NO_ANNOTATIONS = re.compile(r"^  annotations:\n(?!    )", re.MULTILINE)


class BuiltDocument(NamedTuple):
    """An object of the output. ``origin`` is the local file that defines or generates it, if that is known."""

    text: str
    origin: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class KustomizeBuild:
    """The documents of the kustomization in ``folder``, or its ``failure``. It may be only planned."""

    folder: str
    references: References
    documents: Sequence[BuiltDocument] = ()
    failure: Unjudged | None = None

    @classmethod
    def plan(cls, folder: str, link_rule: LinkRule | None = None) -> KustomizeBuild:
        """Return a kustomization that is not built yet. One with a link that leaves the input has already failed."""
        references = References(folder, link_rule)
        link = references.leaving_link
        failure = Unjudged(Gap.LINK, folder, KUSTOMIZATION, links.describe(link)) if link else None
        return cls(folder=folder, references=references, failure=failure)

    def name_file(self, path: str) -> str:
        """Return the name of one of its files, in the way in which ``folder`` is named."""
        real = os.path.realpath(self.folder)
        name = os.path.normpath(os.path.join(self.folder, os.path.relpath(path, real)))
        return format_file_name(name if os.path.realpath(name) == path else path)

    @property
    def file(self) -> str:
        """Its ``kustomization.yaml``."""
        name = find_file_name(self.folder) or NAMES[0]
        return format_file_name(os.path.normpath(os.path.join(self.folder, name)))

    def includes(self, other: KustomizeBuild) -> bool:
        """Return whether another kustomization is a base or a component of this one. In a cycle, none is."""
        return other.references.files < self.references.files


@dataclass(frozen=True, slots=True, kw_only=True)
class Kustomize:
    """How kustomizations are built. As with Flux, one can leave its directory, if it ``may_read`` all its files."""

    kubectl: str = "kubectl"
    may_read: Callable[[str], bool] = lambda file: False
    downloader: ChartDownloader | None = None
    traces_origins: bool = False

    def build_all(self, planned: Sequence[KustomizeBuild]) -> list[KustomizeBuild]:
        jobs = [_Job(build.folder, build.references) for build in planned]
        try:
            with scratch_directory("lab-render-") as scratch:
                for number, job in enumerate(jobs):
                    self._prepare(job, Path(scratch, str(number)).resolve())
                self._run([job for job in jobs if not job.mirror], Access.NOTHING)
                self._download([job for job in jobs if job.mirror])
        except OSError as error:
            for job in jobs:
                job.result = job.result or ToolResult.from_os_error(error)
        return [job.conclude() for job in jobs]

    def _prepare(self, job: _Job, scratch: Path) -> None:
        references = job.references
        if all(map(self.may_read, references.files)):
            job.flags.append("--load-restrictor=LoadRestrictionsNone")
        if references.leaving_link:
            job.result = ToolResult(error=links.describe(references.leaving_link))
        elif self.downloader and (references.remotes or references.charts):
            job.copy(scratch, self.downloader)
        elif references.obstacles:
            job.result = ToolResult(error=programs.shorten_paths(references.obstacles[0]))
        if self.traces_origins and job.result is None:
            job.wrap(scratch / "wrapper")

    def _download(self, jobs: Sequence[_Job]) -> None:
        """Build the bases first, so that a server which never answers costs one time limit for all their overlays."""
        bases = {job: [other for other in jobs if other.references.files < job.references.files] for job in jobs}
        self._run([job for job in jobs if not bases[job]], Access.DOWNLOADS)
        for job in jobs:
            for base in bases[job]:
                if base.result and base.result.fault is Fault.TIMEOUT:
                    job.result = base.result
        self._run(jobs, Access.DOWNLOADS)

    def _run(self, jobs: Sequence[_Job], access: Access) -> None:
        """Give each job a result. An error is always that of the user's own kustomization, without the wrapper."""
        while pending := [job for job in jobs if job.result is None]:
            commands = [[self.kubectl, "kustomize", *job.flags, job.wrapper or job.path] for job in pending]
            for job, result in zip(pending, programs.run_all(commands, access=access), strict=True):
                if job.wrapper and result.error and not result.fault:
                    job.wrapper = ""
                else:
                    job.result = result


class _Job:
    """A build in progress."""

    def __init__(self, folder: str, references: References) -> None:
        self.folder = folder
        self.references = references
        # A relative path such as github.com/a/b would be cloned.
        self.path = os.path.realpath(folder)
        self.flags: list[str] = []
        self.mirror = ""
        self.wrapper = ""
        self.result: ToolResult | None = None

    def copy(self, scratch: Path, downloader: ChartDownloader) -> None:
        """Build a copy, which Kustomize may write to."""
        root = scratch / "mirror"
        self.mirror = str(root)
        self.path = str(mirror.locate(self.path, root))
        try:
            mirror.fill(root, self.references, downloader)
            self.flags += mirror.enable_helm(scratch)
        except ToolFailure as failure:
            self.result = failure.result
        except OSError as error:
            self.result = ToolResult.from_os_error(error)

    def wrap(self, folder: Path) -> None:
        """Build a kustomization around it, which has Kustomize annotate each object with its origin."""
        folder.mkdir(parents=True)
        content = {"resources": [os.path.relpath(self.path, folder)], "buildMetadata": ["originAnnotations"]}
        (folder / NAMES[0]).write_text(json.dumps(content), encoding="utf-8")
        self.wrapper = str(folder)

    def conclude(self) -> KustomizeBuild:
        """Return the build. The time that a server takes is no fault of this machine."""
        assert self.result is not None
        output, error, fault, _ = self.result
        references = self.references
        if self.mirror:
            error = programs.shorten_paths(error.replace(self.mirror, ""))
        if self.mirror and fault is Fault.TIMEOUT:
            error = f"{error} while it fetched {' and '.join(references.remotes) or 'a chart'}"
            fault = None
        documents = list(self._split(output))
        failure = None if documents else Unjudged(Gap.EMPTY, self.folder, KUSTOMIZATION, "kubectl rendered no object")
        if references.leaving_link:
            failure = Unjudged(Gap.LINK, self.folder, KUSTOMIZATION, error)
        elif error:
            gap = Gap.REMOTE_BASE if (references.remotes or references.charts) and not self.mirror else Gap.BUILD_FAILED
            error = explain_error(error, self.folder, references, has_downloads=bool(self.mirror))
            failure = Unjudged(fault.gap if fault else gap, self.folder, KUSTOMIZATION, error)
        return KustomizeBuild(folder=self.folder, references=references, documents=documents, failure=failure)

    def _split(self, output: str) -> Iterator[BuiltDocument]:
        """Yield the objects without the annotation of the wrapper. Kustomize always prints the same layout."""
        for text in filter(str.strip, _SEPARATOR.split(output)):
            metadata = METADATA.search(text) if self.wrapper else None
            annotation = _ORIGIN.search(metadata[0]) if metadata else None
            if metadata is None or annotation is None:
                yield BuiltDocument(text)
                continue
            rest = _NO_ANNOTATIONS.sub("", metadata[0].replace(annotation[0], ""))
            path = os.path.normpath(os.path.join(self.wrapper, _read_origin(annotation[1])))
            file = os.path.realpath(path.removeprefix(self.mirror))
            origin = file if file in self.references.files else ""
            yield BuiltDocument(text.replace(metadata[0], rest, 1), origin)


@functools.cache
def _read_origin(scalar: str) -> str:
    """Return the path in an annotation, which is YAML in a string of YAML. An object of a remote base has none."""
    origin = yaml.load(str(yaml.load(scalar, yaml.CSafeLoader)), yaml.CSafeLoader)
    if not isinstance(origin, dict) or "repo" in origin:
        return ""
    # A patch that replaces all annotations becomes the origin.
    is_generated = str(origin.get("configuredBy", {}).get("kind")).endswith("Generator")
    return str(origin.get("configuredIn" if is_generated else "path", ""))
