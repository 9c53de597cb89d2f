"""The Jinja environment of an experiment."""

from collections.abc import Callable, Sequence
from contextlib import suppress
from pathlib import Path
from typing import Any

import jinja2

from lab.core.bundled import BUNDLED
from lab.core.model import JSON
from lab.manifest.documents import dump_flow, dump_scalar

TEMPLATES = BUNDLED / "manifests"
"""Every experiment can use the templates of the bundled one."""


def load_templates(folder: Path, defaults: JSON) -> jinja2.Environment:
    """Return the templates of a folder, followed by the bundled ones."""
    loader = _SnapshotLoader([folder / "manifests", TEMPLATES])
    templates = _Templates(loader=loader, undefined=jinja2.StrictUndefined, keep_trailing_newline=True)
    loader.read_ahead(templates)
    templates.filters["flow"] = _format_flow
    templates.filters["scalar"] = dump_scalar
    templates.policies["json.dumps_function"] = dump_flow
    templates.globals.update(defaults)
    return templates


class _SnapshotLoader(jinja2.BaseLoader):
    """Reads each template once, so that saving a file does not change a run that has started.

    The copy that a spawned cell receives also has the texts.
    """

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


class _Templates(jinja2.Environment):
    def __getstate__(self) -> dict[str, object]:
        """Omit the compiled templates, which cannot be pickled for a spawned cell."""
        return {**vars(self), "cache": {}}


def _format_flow(value: Any) -> str:
    """Format a value in YAML flow style; raise UndefinedError for an undefined variable."""
    if isinstance(value, jinja2.Undefined):
        return str(value)
    return dump_flow(value, sort_keys=True)
