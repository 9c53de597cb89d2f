"""List the files that the arguments of a command name or contain."""

import copy
import os
from collections import deque
from collections.abc import Sequence
from pathlib import Path
from typing import NamedTuple
lazy import subprocess

from lab.core.texts import format_file_name, read_text
from lab.manifest.read import MANIFEST_SUFFIXES, identify_file
from labtools import links
from labtools.helm.charts import CHART_FILE
from labtools.helm.known_charts import Charts
from labtools.kustomize.kustomizations import NAMES
from labtools.unjudged.exclusions import Exclusions
from labtools.unjudged.gaps import CHART, Gap, Unjudged

_VERSION_CONTROL = (".git", ".hg", ".svn", ".jj")
_CACHE_MARKERS = ("CACHEDIR.TAG", "pyvenv.cfg")
_GIT_TIMEOUT_S = 10


class ListedFile(NamedTuple):
    path: str
    named: bool


class Listing:
    """The distinct files of some paths by their identity, and what was not entered or not read.

    No listed file lies behind a link that the ``link_rule`` refuses, unless an argument names it. That rule also lets
    links lead into the paths that are ``also_named``, such as those of ``-f``.
    """

    def __init__(
        self, paths: Sequence[str] = (), exclusions: Exclusions | None = None, also_named: Sequence[str] = ()
    ) -> None:
        self.paths = paths
        self.exclusions = exclusions or Exclusions()
        self.link_rule = links.LinkRule([*paths, *also_named])
        self.charts = Charts(self.link_rule)
        self.files: dict[object, ListedFile] = {}
        self.unentered: list[str] = []
        self.folder_links: dict[Path, list[str]] = {}
        """The links that the walk has met, by the real path of their directory."""
        self.unreadable: dict[Unjudged, None] = {}
        self._streams: dict[str, str] = {}
        self._roots = {Path(os.path.realpath(path)) for path in paths if path != "-"}
        self._folders: set[object] = set()
        linked: deque[str] = deque()
        for path in paths:
            if os.path.isdir(path):
                linked += self._walk(path)
            else:
                self._add(path, named=True)
        # The links come last, so that a directory of the input keeps its own name.
        while linked:
            path = linked.popleft()
            target = Path(os.path.realpath(path))
            self.folder_links.setdefault(target, []).append(path)
            if target not in self._roots:
                self._roots.add(target)
                linked += self._walk(path)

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

    def has_folder(self, folder: str) -> bool:
        """Return whether the walk has entered a directory. It enters none for an argument that is a file."""
        return identify_file(folder) in self._folders

    def contains(self, file: str) -> bool:
        """Return whether a file really lies in an argument or in a linked directory, even if it is excluded."""
        path = Path(os.path.realpath(file))
        return not self._roots.isdisjoint((path, *path.parents))

    def _walk(self, root: str) -> list[str]:
        """Add the files of the directories that were not read yet. Return the links to follow from them."""
        linked: list[str] = []
        for directory, folders, names in os.walk(root, onerror=self._add_error):
            if self.has_folder(directory):
                folders.clear()
                continue
            # A link can give an excluded directory a name that is not excluded.
            if not self.exclusions.matches(directory, is_directory=True):
                self._folders.add(identify_file(directory))
            folders[:] = [name for name in sorted(folders) if self._should_enter(os.path.join(directory, name))]
            linked += filter(os.path.islink, (os.path.join(directory, name) for name in folders))
            for name in sorted(names):
                if not name.startswith((".#", "._")):
                    self._add(os.path.join(directory, name), named=False)
        return linked

    def _should_enter(self, folder: str) -> bool:
        """Return whether a team may deploy what is in a directory, such as ``.helm``. Record one that is left out."""
        name = os.path.basename(folder)
        is_hidden = name.startswith(".")
        if not (is_hidden or os.path.islink(folder)):
            return True
        if is_tool_directory(folder) or self.exclusions.exclude(folder, is_directory=True):
            return False
        if self._refuse(folder, Gap.NOT_ENTERED, "folder"):
            return False
        if name == ".terraform" or (is_hidden and _is_ignored_by_git(folder)):
            self.unentered.append(folder)
            return False
        return True

    def _refuse(self, path: str, gap: Gap, noun: str) -> bool:
        """Return whether a link leaves the input from a path or from its chart, and record that."""
        chart = self.charts.find(os.path.dirname(path))
        if chart and (link := self.charts.find_link(chart)):
            if self.exclusions.exclude(os.path.join(chart, CHART_FILE)):
                return True
            path, gap, noun = chart, Gap.LINK, CHART
        elif not (link := self.link_rule.find_leaving_link(path) if os.path.islink(path) else None):
            return False
        self.unreadable[Unjudged(gap, format_file_name(os.path.normpath(path)), noun, links.describe(link))] = None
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
        self.unreadable[Unjudged(Gap.UNREADABLE, file, "folder", f"cannot be read: {error.strerror}")] = None


def is_manifest(file: str) -> bool:
    return file.lower().endswith(MANIFEST_SUFFIXES) or os.path.basename(file) in NAMES


def is_tool_directory(folder: str) -> bool:
    """Return whether a directory belongs to version control, or is a cache or a virtual environment."""
    if os.path.basename(folder).casefold() in _VERSION_CONTROL:
        return True
    return any(Path(folder, name).exists() for name in _CACHE_MARKERS)


def _is_ignored_by_git(folder: str) -> bool:
    """Ask git. Without its answer, a directory is not ignored, and neither is one with a tracked file."""
    # The input can have a bare repository whose settings name a program, and a hook sets GIT_DIR.
    settings = ["-c", "core.fsmonitor=false", "-c", "safe.bareRepository=explicit"]
    environment = {name: value for name, value in os.environ.items() if name not in ("GIT_DIR", "GIT_INDEX_FILE")}
    parent, name = os.path.split(folder)
    command = ["git", *settings, "-C", parent, "check-ignore", "--quiet", "--", name]
    try:
        result = subprocess.run(
            command, env=environment, stdin=subprocess.DEVNULL, capture_output=True, timeout=_GIT_TIMEOUT_S, check=False
        )
    except OSError, subprocess.TimeoutExpired:
        return False
    return result.returncode == 0
