"""The variables of a template. Their names are part of the interface, so a new field of a case is not among them."""

from __future__ import annotations

from collections.abc import Mapping
from contextlib import suppress
from typing import Any

import jinja2

from lab.experiment.cases import Case

_NAMES = (
    "name", "template", "namespace", "pod_resources", "requests", "limits", "priority_class", "scheduled", "bound",
    "static", "busy", "memory_mib", "lives_s", "file_mib", "write_mib", "write_path",
)  # fmt: skip
_NAMES_IF_SET = ("label", "load", "value")
_UP_TO_0_8: dict[str, Any] = {
    "spec": None, "metadata": {}, "objects": (), "origin": "", "new_volumes": (), "home": "", "keeps_network": False,
    "helm_hook": "", "is_optional": False, "replicas": 0, "rollout": None,
}  # fmt: skip
_IN_0_9 = {**_UP_TO_0_8, "owner": None, "quota_namespace": ""}


def list_variables(case: Case, command: list[str]) -> dict[str, Any]:
    """Return the keys of a case's table, and the command that runs its load."""
    names = [*_NAMES, *(name for name in _NAMES_IF_SET if getattr(case, name) is not None)]
    return {"command": command} | {name: getattr(case, name) for name in names}


def render_template(template: jinja2.Template, variables: Mapping[str, Any]) -> str:
    """Render a template. Its globals are the user's ``[defaults]``.

    Releases up to 0.9.0 also passed internal fields, which were empty for every template. Only a template that
    fails without them still gets those values, so ``{{ replicas }}`` is 0 as before and ``replicas | default(3)`` is 3.
    """

    def render(retired: Mapping[str, Any]) -> str:
        return template.render({**retired, **template.globals, **variables})

    for retired in ({}, _UP_TO_0_8):
        with suppress(jinja2.UndefinedError):
            return render(retired)
    return render(_IN_0_9)
