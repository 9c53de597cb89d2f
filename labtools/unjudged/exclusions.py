"""Decide which paths ``--exclude`` leaves out, and remember them."""

import os
import re
import shlex
from collections.abc import Sequence
from pathlib import Path

lazy from pathspec import GitIgnoreSpec

from lab.core.model import UsageError

_WILDCARD = re.compile(r"[*?\[\\]")


class Exclusions:
    """Patterns with the syntax of gitignore. They apply from the working directory, and from each of some ``roots``."""

    def __init__(self, patterns: Sequence[str] = (), roots: Sequence[str] = ()) -> None:
        self.paths: dict[str, None] = {}
        """What was excluded so far."""
        self.patterns = list(patterns)
        self._bases = [Path.cwd(), *(Path(os.path.abspath(root)) for root in roots if os.path.isdir(root))]
        self._used: set[int] = set()
        for pattern in patterns:
            _check(pattern)
        self._spec = _compile(patterns) if patterns else None

    def exclude(self, path: str, *, is_directory: bool = False) -> bool:
        """Return whether a path is excluded, and if so record it."""
        is_excluded = self.matches(path, is_directory=is_directory)
        if is_excluded:
            self.paths[os.path.normpath(path)] = None
        return is_excluded

    def matches(self, path: str, *, is_directory: bool = False) -> bool:
        if self._spec is None or path == "-":
            return False
        results = []
        for name in self._list_names(path) or [os.path.basename(os.path.abspath(path))]:
            result = self._spec.check_file(f"{name}/" if is_directory else name)
            if result.index is not None:
                self._used.add(result.index)
                results.append((result.index, bool(result.include)))
        # As in gitignore, the last pattern that matches decides.
        _, is_excluded = max(results, default=(0, False))
        return is_excluded

    def list_unused(self) -> list[str]:
        return [pattern for index, pattern in enumerate(self.patterns) if index not in self._used]

    def format_flag(self, path: str) -> str:
        """Return the flag that leaves out a file or a directory. Outside of all roots, only its name can match."""
        names = self._list_names(path)
        pattern = f"/{names[0]}" if names else os.path.basename(path)
        return f"--exclude {shlex.quote(_WILDCARD.sub(r'\\\g<0>', pattern))}"

    def is_ambiguous(self, path: str) -> bool:
        """Return whether that flag would leave out another path too, as ``/Chart.yaml`` does if two roots have one."""
        matches = {base / name for name in self._list_names(path)[:1] for base in self._bases}
        return sum(map(os.path.lexists, matches)) > 1

    def _list_names(self, path: str) -> list[str]:
        absolute = Path(os.path.abspath(path))
        return [absolute.relative_to(base).as_posix() for base in self._bases if base in absolute.parents]


def _compile(patterns: Sequence[str]) -> GitIgnoreSpec:
    # Shells complete a path to ./name, which gitignore would never match.
    lines = [pattern[1:] if pattern.startswith("./") else pattern for pattern in patterns]
    return GitIgnoreSpec.from_lines(lines)


def _check(pattern: str) -> None:
    advice = "write it as a line of .gitignore, such as tests/ or '*.go'"
    if not pattern.strip():
        raise UsageError(f"--exclude has an empty pattern: {advice}")
    try:
        _compile([pattern])
    except ValueError, re.error:
        raise UsageError(f"--exclude {pattern!r} is not a valid pattern: {advice}") from None
