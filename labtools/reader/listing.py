"""List the files that the arguments of a command name or contain, and tell what sort of file each is."""

import copy
import os
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple

from lab.core.texts import format_file_name, is_binary
from lab.manifest.read import MANIFEST_SUFFIXES, find_files, identify_file
from labtools import links
from labtools.fragments import has_sign_of_pods, is_documentation, is_test
from labtools.helm.charts import CHART_FILE, find_chart
from labtools.helm.known_charts import find_link
from labtools.kustomize.kustomizations import NAMES
from labtools.links import read_if_possible, read_text
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import CHART, Gap, Unjudged

ANY_SUFFIX = ("",)
ARCHIVES = (".tgz", ".tar", ".zip", ".gz", ".bz2", ".xz", ".zst")
_VERSION_CONTROL = (".git", ".hg", ".svn", ".jj")
_CACHE_MARKERS = ("CACHEDIR.TAG", "pyvenv.cfg")


class ListedFile(NamedTuple):
    """A file, and whether an argument names it."""

    path: str
    named: bool


class Listing:
    """The distinct files of some paths by their identity, and what was not entered or not read."""

    def __init__(self, paths: Sequence[str] = (), exclusions: Exclusions | None = None) -> None:
        self.paths = paths
        self.exclusions = exclusions or Exclusions()
        self._streams: dict[str, str] = {}
        self.files: dict[object, ListedFile] = {}
        self.unentered: list[str] = []
        self.unreadable: list[Unjudged] = []
        links.allow(paths)
        self._chart_by_folder: dict[str, str | None] = {}
        self._link_by_chart: dict[str, str | None] = {}
        for path in paths:
            if os.path.isdir(path):
                for file in find_files(path, self._add_error, ANY_SUFFIX, on_skip=self._add_unentered):
                    self._add(file, named=False)
            else:
                self._add(path, named=True)

    def __setstate__(self, state: dict[str, object]) -> None:
        """The process of a droplet gets a copy, and may read the same paths."""
        vars(self).update(state)
        links.allow(self.paths)

    def find_link(self, chart: str) -> str | None:
        """Return a link through which helm would leave the input from a chart."""
        if chart not in self._link_by_chart:
            self._link_by_chart[chart] = find_link(chart)
        return self._link_by_chart[chart]

    @property
    def name(self) -> str:
        """The arguments, for a message."""
        return ", ".join("<stdin>" if path == "-" else format_file_name(path) for path in self.paths)

    def read(self, path: str) -> str:
        """Return the text of a file, or raise UnreadableText. That of a pipe is kept for the next reader."""
        if path != "-" and os.path.isfile(path):
            return read_text(path)
        if path not in self._streams:
            self._streams[path] = read_text(path)
        return self._streams[path]

    def drop_streams(self) -> Listing:
        """Return a listing without the pipes that were read."""
        listing = copy.copy(self)
        listing.paths = [path for path in self.paths if path not in self._streams]
        listing.files = {key: listed for key, listed in self.files.items() if listed.path not in self._streams}
        return listing

    def has(self, file: str) -> bool:
        """Return whether a file is listed, by any of its names."""
        return identify_file(file) in self.files

    def contains(self, file: str) -> bool:
        """Return whether the real path of a file is an argument or lies below one, even if it is excluded or hidden.

        A symbolic link in a directory does not make its target a part of the input.
        """
        arguments = (os.path.join(os.path.realpath(path), "") for path in self.paths if path != "-")
        return os.path.join(os.path.realpath(file), "").startswith(tuple(arguments))

    def _add_unentered(self, folder: str) -> None:
        if is_tool_directory(folder) or self.exclusions.exclude(folder, is_directory=True):
            return
        if not self._refuse(folder, Gap.NOT_ENTERED, "folder"):
            self.unentered.append(folder)

    def _refuse(self, path: str, gap: Gap, noun: str) -> bool:
        """Return whether a link leaves the input from a path or from its chart, and record that."""
        folder = os.path.dirname(path)
        if folder not in self._chart_by_folder:
            self._chart_by_folder[folder] = find_chart(folder)
        chart = self._chart_by_folder[folder]
        if chart and (link := self.find_link(chart)):
            if self.exclusions.exclude(os.path.join(chart, CHART_FILE)):
                return True
            path, gap, noun = chart, Gap.LINK, CHART
        elif not (link := links.find_leaving_link(path)):
            return False
        entry = Unjudged(gap, format_file_name(os.path.normpath(path)), noun, links.describe(link))
        if entry not in self.unreadable:
            self.unreadable.append(entry)
        return True

    def _add(self, file: str, *, named: bool) -> None:
        if self.exclusions.exclude(file):
            return
        # Most files with another name, such as a licence, have no object.
        gap = Gap.LINK if is_manifest(file) else Gap.NOT_ENTERED
        if file != "-" and self._refuse(file, gap, "file") and not named:
            return
        key = identify_file(file)
        first, was_named = self.files.get(key, (file, False))
        # Of several links to a file, one that is evaluated must be kept.
        is_better = not is_manifest(first) and is_manifest(file)
        kept = file if is_better else first
        self.files[key] = ListedFile(kept, named or was_named)

    def _add_error(self, error: OSError) -> None:
        if self.exclusions.exclude(error.filename, is_directory=True):
            return
        file = format_file_name(error.filename)
        self.unreadable.append(Unjudged(Gap.UNREADABLE, file, "folder", f"cannot be read: {error.strerror}"))


def is_manifest(file: str) -> bool:
    """Return whether a file has the name of a manifest or of a kustomization."""
    return file.lower().endswith(MANIFEST_SUFFIXES) or os.path.basename(file) in NAMES


def is_text_file(path: str) -> bool:
    """Return whether a path is a regular file that is not binary."""
    return os.path.isfile(path) and not links.find_leaving_link(path) and not is_binary(path)


def is_tool_directory(folder: str) -> bool:
    """Return whether a directory belongs to version control, or is a cache or a virtual environment."""
    if os.path.basename(folder) in _VERSION_CONTROL:
        return True
    return any(Path(folder, name).exists() for name in _CACHE_MARKERS)


def may_create_pods(file: str) -> bool:
    """Return whether a file is a kustomization, or text that may create or patch pods."""
    if not is_text_file(file):
        return False
    if os.path.basename(file) in NAMES:
        return True
    if is_documentation(file) or is_test(file):
        return False
    return has_sign_of_pods(read_if_possible(file))
