"""Read the files of an input, but never through a symbolic link that leaves it.

A job in CI runs on other people's branches, and a report can quote what was read. So a link may lead only to a place in
its own Git work tree, or into a path on the command line. It may never lead into ``.git``, where CI keeps its token.
"""

import os
from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple

from lab.core import texts
from lab.core.texts import UnreadableText, format_file_name

_GIT = ".git"


class Route(NamedTuple):
    """The real path at the ``end`` of a path, and the ``links`` among its parts."""

    end: str
    links: tuple[Path, ...] = ()


class LinkRule:
    """The rule for a command line with some ``named`` paths. Those are read wherever they lead."""

    def __init__(self, named: Iterable[str] = ()) -> None:
        self._folders: dict[str, Route] = {}
        routes = [self._trace(path) for path in named if path != "-"]
        self._named_paths = {Path(route.end) for route in routes}
        self._named_links = {link for route in routes for link in route.links}

    def find_leaving_link(self, path: str | Path) -> str | None:
        for link in self._trace(path).links:
            if link not in self._named_links and not (self._may_reach(link, link) and self._may_reach(link, path)):
                return _name_briefly(link)
        return None

    def search_folder(self, folder: str, is_ignored: Callable[[str], bool] = lambda path: False) -> str | None:
        """Return a link that leaves the input from anywhere in a directory, following the other links as helm does."""
        if link := self.find_leaving_link(folder):
            return link
        for directory, folders, files in self.walk(folder):
            for name in sorted([*folders, *files]):
                path = os.path.join(directory, name)
                is_suspect = os.path.islink(path) or is_git(name)
                if is_suspect and (link := self.find_leaving_link(path)) and not is_ignored(path):
                    return link
            folders[:] = [name for name in folders if not (is_git(name) or is_ignored(os.path.join(directory, name)))]
        return None

    def walk(self, folder: str) -> Iterator[tuple[str, list[str], list[str]]]:
        """Yield what ``os.walk`` does, also behind the links that stay in the input. Each directory comes once."""
        visited = set()
        for directory, folders, files in os.walk(folder, followlinks=True):
            target = self.find_real_path(directory)
            if target in visited or self.find_leaving_link(directory):
                folders.clear()
                continue
            visited.add(target)
            yield directory, folders, files

    def find_git_path(self, path: str) -> str | None:
        """Return the name of a path that leads into ``.git`` without any link, unless the command line names it."""
        is_in_git = any(map(is_git, path.split(os.sep))) and not self._may_reach(Path(path), path)
        return _name_briefly(Path(path)) if is_in_git else None

    def resolve(self, path: str) -> str:
        """Return the real path. One that leaves the input keeps its link, so that it is still refused."""
        return path if self.find_leaving_link(path) else self.find_real_path(path)

    def read_text(self, path: str | Path) -> str:
        if link := self.find_leaving_link(path):
            raise UnreadableText(format_file_name(path), describe(link))
        return texts.read_text(path)

    def read_if_possible(self, path: str) -> str:
        """Return the text of a regular file, or nothing if it has none."""
        return "" if self.find_leaving_link(path) else texts.read_if_possible(path)

    def find_real_path(self, path: str) -> str:
        """Return what ``os.path.realpath`` does, but faster."""
        return self._trace(path).end

    def _trace(self, path: str | Path) -> Route:
        """Each directory is looked up once, because every overlay asks for the files of its base."""
        folder, name = os.path.split(path)
        if folder not in self._folders:
            self._folders[folder] = _extend(Route(os.getcwd()), Path(folder).parts)
        return _extend(self._folders[folder], [name])

    def _may_reach(self, link: Path, path: str | Path) -> bool:
        work_tree = next((folder for folder in link.parents if (folder / _GIT).exists()), None)
        target = Path(os.path.realpath(path))
        for folder in (target, *target.parents):
            if folder == work_tree or folder in self._named_paths:
                return True
            if is_git(folder.name):
                break
        return False


def has_git(folder: str) -> bool:
    """Return whether a directory has ``.git`` at any depth."""
    return any(any(map(is_git, folders)) for _, folders, _ in os.walk(folder))


def describe(link: str) -> str:
    """Return the reason why something is not read."""
    if not os.path.islink(link):
        return f"{format_file_name(link)} is in .git, which is never read"
    return f"the link {format_file_name(link)} leads out of the input"


def _extend(route: Route, names: Iterable[str]) -> Route:
    """Return a route that continues with the parts of a path."""
    end, links = route
    for name in names:
        end = os.path.normpath(os.path.join(end, name))
        if os.path.islink(end):
            links = (*links, Path(end))
            end = os.path.realpath(end)
    return Route(end, links)


def is_git(name: str) -> bool:
    """Return whether a file has the name ``.git``. Some file systems ignore the case."""
    return name.casefold() == _GIT


def _name_briefly(link: Path) -> str:
    with suppress(ValueError):
        return str(link.relative_to(os.getcwd()))
    return str(link)
