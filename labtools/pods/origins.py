"""Tell where the objects of an input come from: a directory, an argument, or the output of ``--helm``."""

import os
from collections.abc import Sequence

from lab.core.texts import format_file_name

HELM = "helm:"
"""The prefix of the name under which the output of a chart is read."""
_STDIN = "<stdin>"
_CLUSTER = "cluster"

FileGroup = tuple[str, str]
"""Files that may be applied together: those of a directory, or those on the command line."""
_NAMED_FILES: FileGroup = ("named", "files")
_NAMED_CHARTS: FileGroup = ("named", "charts")


def is_helm_output(file: str) -> bool:
    return file.startswith(HELM) and not os.path.isfile(file)


class Origins:
    """Groups files by the arguments of a command."""

    def __init__(self, paths: Sequence[str] = ()) -> None:
        self._named = {_STDIN}
        # As with `kubectl apply -f A -f B`, one of several directories stands for the files directly in it.
        for path in paths:
            if len(paths) > 1 or not os.path.isdir(path):
                self._named.add(format_file_name(os.path.normpath(path)))

    def add_named(self, file: str) -> None:
        """Record that the command line names a file or a rendered output."""
        self._named.add(file)

    def find_group(self, file: str) -> FileGroup | None:
        if file == _CLUSTER:
            return None
        if is_helm_output(file):
            return _NAMED_CHARTS if file in self._named else None
        folder = _get_folder(file)
        if file in self._named or folder in self._named:
            return _NAMED_FILES
        return "directory", folder

    def list_neighbours(self, file: str) -> list[FileGroup]:
        """Return the groups that a file may be applied with. Charts may be alternatives to each other.

        These are the files of its own directory, the files that the command line names and, if that names several
        paths, the files directly in those directories. So ``lab why apps/api.yaml policy`` warns about a LimitRange in
        ``policy/limits.yaml``, but not about one in ``policy/old/limits.yaml``.
        """
        if file == _CLUSTER:
            return []
        if is_helm_output(file):
            return [_NAMED_FILES]
        if file == _STDIN:
            return [_NAMED_FILES, _NAMED_CHARTS]
        return [("directory", _get_folder(file)), _NAMED_FILES, _NAMED_CHARTS]


def _get_folder(file: str) -> str:
    return os.path.dirname(file) or "."
