"""Read the files of an input, but never through a symbolic link that leaves it.

A job in CI runs on other people's branches, and a report can quote what was read. So a link may lead only to a place in
its own Git work tree, or into a path on the command line. It may never lead into ``.git``, where CI keeps its token.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path

from lab.core import texts
from lab.core.texts import UnreadableText, format_file_name

_GIT = ".git"


class LinkRule:
    """The rule for a command line with some ``named`` paths. Those are read wherever they lead."""

    def __init__(self, named: Iterable[str] = ()) -> None:
        paths = [path for path in named if path != "-"]
        self._named_paths = {Path(os.path.realpath(path)) for path in paths}
        self._named_links = {link for path in paths for link in _list_links(path)}

    def find_leaving_link(self, path: str | Path) -> str | None:
        """Return the link through which a path leaves the input, if there is one."""
        for link in _list_links(path):
            if link not in self._named_links and not (self._may_reach(link, link) and self._may_reach(link, path)):
                return _name_briefly(link)
        return None

    def search_folder(self, folder: str, is_ignored: Callable[[str], bool] = lambda path: False) -> str | None:
        """Return a link that leaves the input from anywhere in a directory, following the other links as helm does."""
        if link := self.find_leaving_link(folder):
            return link
        visited = set()
        for directory, folders, files in os.walk(folder, followlinks=True):
            if os.path.realpath(directory) in visited:
                folders.clear()
                continue
            visited.add(os.path.realpath(directory))
            for name in sorted([*folders, *files]):
                path = os.path.join(directory, name)
                is_suspect = os.path.islink(path) or is_git(name)
                if is_suspect and (link := self.find_leaving_link(path)) and not is_ignored(path):
                    return link
            folders[:] = [name for name in folders if not (is_git(name) or is_ignored(os.path.join(directory, name)))]
        return None

    def find_git_path(self, path: str) -> str | None:
        """Return the name of a path that leads into ``.git`` without any link, unless the command line names it."""
        is_in_git = any(map(is_git, Path(path).parts)) and not self._may_reach(Path(path), path)
        return _name_briefly(Path(path)) if is_in_git else None

    def resolve(self, path: str) -> str:
        """Return the real path. One that leaves the input keeps its link, so that it is still refused."""
        return path if self.find_leaving_link(path) else os.path.realpath(path)

    def read_text(self, path: str | Path) -> str:
        """Read a file. Raise UnreadableText on failure."""
        if link := self.find_leaving_link(path):
            raise UnreadableText(format_file_name(path), describe(link))
        return texts.read_text(path)

    def read_if_possible(self, path: str) -> str:
        """Return the text of a regular file, or nothing if it has none."""
        return "" if self.find_leaving_link(path) else texts.read_if_possible(path)

    def _may_reach(self, link: Path, path: str | Path) -> bool:
        work_tree = next((folder for folder in link.parents if (folder / _GIT).exists()), None)
        target = Path(os.path.realpath(path))
        for folder in (target, *target.parents):
            if folder == work_tree or folder in self._named_paths:
                return True
            if is_git(folder.name):
                break
        return False


NOTHING_NAMED = LinkRule()
"""The strictest rule: a link may only stay in its work tree."""


def has_git(folder: str) -> bool:
    """Return whether a directory has ``.git`` at any depth."""
    return any(any(map(is_git, folders)) for _, folders, _ in os.walk(folder))


def describe(link: str) -> str:
    """Return the reason why something is not read."""
    if not os.path.islink(link):
        return f"{format_file_name(link)} is in .git, which is never read"
    return f"the link {format_file_name(link)} leads out of the input"


def _list_links(path: str | Path) -> Iterator[Path]:
    """Yield each link among the parts of a path, with the real path of its directory."""
    current = os.getcwd()
    for part in Path(path).parts:
        current = os.path.normpath(os.path.join(current, part))
        if os.path.islink(current):
            yield Path(current)
            current = os.path.realpath(current)


def is_git(name: str) -> bool:
    """Return whether a file has the name ``.git``. Some file systems ignore the case."""
    return name.casefold() == _GIT


def _name_briefly(link: Path) -> str:
    with suppress(ValueError):
        return str(link.relative_to(os.getcwd()))
    return str(link)
