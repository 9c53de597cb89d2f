"""Read each template once, so that saving a file does not change a run that has started."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path

import jinja2


class SnapshotLoader(jinja2.BaseLoader):
    """Keeps the text of each template, also in the copy that a spawned cell receives."""

    def __init__(self, folders: Sequence[Path]) -> None:
        self._files = jinja2.FileSystemLoader(folders)
        self._sources: dict[str, tuple[str, str]] = {}

    def read_ahead(self, environment: jinja2.Environment) -> None:
        """Read all ``.j2`` files, because some are first rendered by a stage. Rendering reports an unreadable one."""
        for name in self._files.list_templates():
            if name.endswith(".j2"):
                with suppress(OSError, UnicodeDecodeError):
                    self.get_source(environment, name)

    def get_source(self, environment: jinja2.Environment, template: str) -> tuple[str, str, Callable[[], bool]]:
        """Return the text as it was first read, its file, and a check that never asks for a reload."""
        if template not in self._sources:
            text, file, _ = self._files.get_source(environment, template)
            self._sources[template] = (text, file)
        text, file = self._sources[template]
        return text, file, lambda: True
