"""The Jinja environment of an experiment."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import jinja2

from lab.core.bundled import BUNDLED
from lab.core.model import JSON
from lab.experiment.template_loader import SnapshotLoader

TEMPLATES = BUNDLED / "manifests"
"""Every experiment can use the templates of the bundled one."""


def load_templates(folder: Path, defaults: JSON) -> jinja2.Environment:
    """Return the templates of a folder, followed by the bundled ones."""
    loader = SnapshotLoader([folder / "manifests", TEMPLATES])
    templates = _Templates(loader=loader, undefined=jinja2.StrictUndefined, keep_trailing_newline=True)
    loader.read_ahead(templates)
    templates.filters["flow"] = _format_flow
    templates.globals.update(defaults)
    return templates


class _Templates(jinja2.Environment):
    def __getstate__(self) -> dict[str, object]:
        """Omit the compiled templates, which cannot be pickled for a spawned cell."""
        return {**vars(self), "cache": {}}


def _format_flow(value: Any) -> str:
    """Format a value in YAML flow style; raise UndefinedError for an undefined variable."""
    if isinstance(value, jinja2.Undefined):
        return str(value)
    return json.dumps(value, sort_keys=True)
