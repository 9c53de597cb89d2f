"""Walk the input once: open its files, find its charts, and build its kustomizations."""

import os
import re
from collections.abc import Callable, Iterator, Sequence
from dataclasses import dataclass, field, replace
from functools import cache, cached_property

from lab.core.model import UsageError
from lab.core.texts import UnreadableText, format_file_name
from lab.manifest.read import SUFFIXES, find_files, is_special_file
from labtools.fragments import has_sign_of_pods
from labtools.helm.dependencies import ChartDownloader
from labtools.helm.known_charts import Charts
from labtools.helm.values_files import ValuesFile
from labtools.kustomize.kustomizations import NAMES, Kustomizations
from labtools.links import read_if_possible
from labtools.reader.chart_files import is_replaced_by_chart
from labtools.reader.listing import ANY_SUFFIX, ARCHIVES, ListedFile, Listing, is_text_file
from labtools.reader.sources import Source
from labtools.unjudged.gaps import Gap, Unjudged
lazy from labtools.kustomize.program import Kustomize, KustomizeBuild
lazy from labtools.reader.charts import ChartFinder, FoundCharts

STDIN = "<stdin>"


@dataclass(frozen=True, slots=True, kw_only=True)
class InputSelection:
    """What to read.

    A reading for API servers ``is_exhaustive``: it includes every base and the parent of a subchart, each object has a
    key and the file that it comes from, and a release is named after its chart.
    """

    listing: Listing = field(default_factory=Listing)
    namespace: str | None = None
    renders: bool = False
    is_exhaustive: bool = False
    values: Sequence[ValuesFile] = ()
    downloader: ChartDownloader | None = None

    def make_key(self, name: str) -> str:
        """Return the key of a source. Only objects for API servers need one, and are kept in memory."""
        return name if self.is_exhaustive else ""


class InputReader:
    """Reads each part when it is first asked for. So a command that renders nothing imports no code for that."""

    def __init__(
        self,
        selection: InputSelection,
        find_kubectl: Callable[[], str] = lambda: "kubectl",
        known_charts: Charts | None = None,
    ) -> None:
        self.selection = selection
        self.listing = selection.listing
        self.known_charts = known_charts or Charts()
        self.kustomizations = Kustomizations(listed.path for listed in self.listing.files.values())
        self._find_kubectl = find_kubectl
        self._defines_pods = cache(lambda file: has_sign_of_pods(read_if_possible(file)))

    @cached_property
    def charts(self) -> FoundCharts:
        """The charts of which the input has a part."""
        finder = ChartFinder(
            listing=self.listing,
            known=self.known_charts,
            values=self.selection.values,
            downloader=self.selection.downloader,
            includes_parents=self.selection.is_exhaustive,
        )
        return finder.find()

    @cached_property
    def builds(self) -> list[KustomizeBuild]:
        """The kustomizations, outermost first, also those of which the input has only a patch."""
        known = self.kustomizations
        for path, _ in self.listing.files.values():
            if path != "-" and (owner := known.find_owner(os.path.normpath(path))):
                known.list_roots(owner)
        planned = list(filter(self._is_selected, map(KustomizeBuild.plan, (*known.roots, *known.list_included()))))
        wanted = [build for build in planned if self._should_build(build.folder)]
        if not wanted:
            return planned
        program = Kustomize(
            kubectl=self._find_kubectl(),
            may_read=self.listing.contains,
            downloader=self.selection.downloader,
            traces_origins=self.traces_origins,
        )
        built = {build.folder: build for build in program.build_all(wanted)}
        known.replace_roots({folder for folder, build in built.items() if build.documents}, {})
        return [built.get(build.folder, build) for build in planned]

    @property
    def traces_origins(self) -> bool:
        """Whether it matters from which file a built object comes."""
        return self.selection.is_exhaustive or bool(self.listing.exclusions.patterns)

    def _is_selected(self, build: KustomizeBuild) -> bool:
        return not (self._is_chart_template(build.file) or self.listing.exclusions.exclude(build.file))

    def _is_chart_template(self, file: str) -> bool:
        """Return whether a kustomization is input for helm, and does not merely lie in a chart or a subchart."""
        folder = self.known_charts.find(os.path.dirname(file))
        if folder is None or not self.known_charts.is_template(file):
            return False
        listed = ListedFile(file, named=False)
        return "{{" in read_if_possible(file) or is_replaced_by_chart(listed, folder, self.known_charts)

    def _should_build(self, folder: str) -> bool:
        known = self.kustomizations
        is_wanted = self.selection.is_exhaustive or folder in known.roots or known.is_overlay(folder)
        return self.selection.renders and is_wanted and not known.is_component(folder)

    def list_workload_files(self, build: KustomizeBuild) -> frozenset[str]:
        """Return the resources that define pods. Kustomizations that share one are alternatives."""
        return frozenset(filter(self._defines_pods, build.references.resources))

    def is_excluded(self, file: str, build: KustomizeBuild) -> bool:
        """Return whether a build's objects from a file are left out. Without a whole base, its overlays stay whole."""
        exclude = self.listing.exclusions.exclude
        if not file or not exclude(build.name_file(file)):
            return False
        bases = [path for path in build.references.files if os.path.basename(path) in NAMES]
        return not any(
            exclude(build.name_file(path)) for path in bases if file.startswith(os.path.dirname(path) + os.sep)
        )

    def open(self, listed: ListedFile) -> Source | Unjudged | None:
        """Return the text of a file, or why it has none. A binary file with the name of no manifest gives None."""
        path, is_named = listed
        file = STDIN if path == "-" else format_file_name(os.path.normpath(path))
        is_expected = is_named or file.lower().endswith(SUFFIXES)
        if not is_expected and file.lower().endswith(ARCHIVES):
            return Unjudged(Gap.OTHER_FORMAT, file)
        if not is_expected and not is_text_file(path):
            return None
        if not is_named and is_special_file(path):
            return Unjudged(Gap.UNREADABLE, file, error="not a regular file; name it as an argument to read it")
        try:
            text = self.listing.read(path)
        except UnreadableText as error:
            return Unjudged(Gap.UNREADABLE if is_expected else Gap.NO_OBJECT, file, error=error.cause)
        if path == "-" and (not text or text.isspace()):
            return Unjudged(Gap.EMPTY, file, error="it is empty; did the previous command fail?")
        source = Source.from_file(text, file, named=is_named)
        return replace(source, selected_namespace=self.selection.namespace, key=self.selection.make_key(file))

    def list_unentered(self, is_relevant: Callable[[str], bool]) -> Iterator[Unjudged]:
        """Yield each hidden or linked directory with a relevant file that the input does not have by another path."""
        for folder in self.listing.unentered:
            files = find_files(folder, lambda error: None, ANY_SUFFIX)
            unread = (file for file in files if not self.listing.has(file) and is_relevant(file))
            if not all(map(self.listing.exclusions.exclude, unread)):
                yield Unjudged(Gap.NOT_ENTERED, format_file_name(os.path.normpath(folder)), "folder")


def require_paths(paths: Sequence[str]) -> None:
    """Raise UsageError for an argument that does not exist."""
    for path in paths:
        if path != "-" and not os.path.lexists(path):
            raise UsageError(f"{format_file_name(path)}: there is no such file or directory")


def require_namespace(name: str | None) -> None:
    """Raise UsageError unless the value of ``-n`` can be the name of a namespace."""
    if name is not None and not re.fullmatch("(?!-)[a-z0-9-]{1,63}(?<!-)", name):
        raise UsageError(f"-n {name!r} cannot be a namespace: pass one name of a-z, 0-9 and inner hyphens, or omit -n")
