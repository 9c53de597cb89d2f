"""What a command has selected as its input, and the charts and kustomizations in it."""

import os
import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass, field
from functools import cached_property

from lab.core.model import UsageError
from lab.core.texts import format_file_name
from labtools.helm.values_files import ValuesFile
from labtools.kustomize.kustomizations import Kustomizations
from labtools.reader.chart_files import is_replaced_by_chart
from labtools.reader.charts import ChartFinder, FoundCharts
from labtools.reader.listing import ListedFile, Listing
lazy from labtools.helm.dependencies import ChartDownloader
lazy from labtools.kustomize.program import Kustomize, KustomizeBuild

STDIN = "<stdin>"


@dataclass(frozen=True, slots=True, kw_only=True)
class InputSelection:
    listing: Listing = field(default_factory=Listing)
    namespace: str | None = None
    renders: bool = False
    values: Sequence[ValuesFile] = ()
    downloader: ChartDownloader | None = None


class InputReader:
    """Finds the charts and the kustomizations of an input. :func:`.stream.read_parts` reads it."""

    def __init__(self, selection: InputSelection, find_kubectl: Callable[[], str] = lambda: "kubectl") -> None:
        self.selection = selection
        self.listing = listing = selection.listing
        self.known_charts = listing.charts
        self.kustomizations = Kustomizations((listed.path for listed in listing.files.values()), listing.link_rule)
        self._find_kubectl = find_kubectl

    @cached_property
    def charts(self) -> FoundCharts:
        """The charts of which the input has a part."""
        selection = self.selection
        return ChartFinder(
            listing=self.listing, values=selection.values, downloader=selection.downloader, renders=selection.renders
        ).find()

    @cached_property
    def planned_builds(self) -> list[KustomizeBuild]:
        """The kustomizations, outermost first, also those of which the input has only a patch."""
        known = self.kustomizations
        for path, _ in self.listing.files.values():
            if path != "-" and (owner := known.find_owner(os.path.normpath(path))):
                known.list_roots(owner)
        folders = (*known.roots, *known.list_included())
        planned = [KustomizeBuild.plan(folder, self.listing.link_rule) for folder in folders]
        return [build for build in planned if self._is_selected(build.file)]

    def build(self, *, with_bases: bool) -> list[KustomizeBuild]:
        """Return the kustomizations, each with its output if the command renders."""
        known = self.kustomizations
        planned = self.planned_builds
        buildable = [build for build in planned if self.selection.renders and not known.is_component(build.folder)]
        wanted = [build for build in buildable if with_bases or known.is_deployable(build.folder)]
        if not wanted:
            return planned
        program = Kustomize(
            kubectl=self._find_kubectl(),
            may_read=self.listing.contains,
            downloader=self.selection.downloader,
            traces_origins=True,
        )
        built = {build.folder: build for build in program.build_all(wanted)}
        known.replace_roots({folder for folder, build in built.items() if build.documents}, {})
        return [built.get(build.folder, build) for build in planned]

    def _is_selected(self, file: str) -> bool:
        return not (self._is_chart_template(file) or self.listing.exclusions.exclude(file))

    def _is_chart_template(self, file: str) -> bool:
        """Return whether a kustomization is input for helm, and does not merely lie in a chart or a subchart."""
        folder = self.known_charts.find(os.path.dirname(file))
        if folder is None or not self.known_charts.is_template(file):
            return False
        has_actions = "{{" in self.listing.link_rule.read_if_possible(file)
        return has_actions or is_replaced_by_chart(ListedFile(file, named=False), folder, self.known_charts)


def require_paths(paths: Sequence[str]) -> None:
    for path in paths:
        if path != "-" and not os.path.lexists(path):
            raise UsageError(f"{format_file_name(path)}: there is no such file or directory")


def require_namespace(name: str | None) -> None:
    if name is not None and not re.fullmatch("(?!-)[a-z0-9-]{1,63}(?<!-)", name):
        raise UsageError(f"-n {name!r} cannot be a namespace: pass one name of a-z, 0-9 and inner hyphens, or omit -n")
