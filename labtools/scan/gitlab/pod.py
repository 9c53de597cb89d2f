"""Build the job pod of a GitLab Runner configuration, and record what the configuration leaves open."""

import itertools
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import ParseError
from lab.rules.quantities import parse_quantity
from labtools.scan.gitlab.patches import PodSpecPatch, as_list, merge
from labtools.scan.gitlab.toml_templates import RENDERED


@dataclass(frozen=True, slots=True)
class JobPod:
    """A pod spec, and the unevaluated settings that may change its block or the resources of its containers."""

    spec: Mapping[str, Any]
    block_unknowns: Sequence[str]
    container_unknowns: Sequence[str]


def build_job_pod(
    settings: Mapping[str, Any],
    patches: Sequence[PodSpecPatch],
    variables: Sequence[str],
    *,
    empty: bool,
    services: int = 0,
) -> JobPod:
    """Build the pod of a job that adds ``services``. ``empty`` means that the runner sends a block without values."""
    template = ["the template"] if RENDERED in settings else []
    block_unknowns = template + [name for name in variables if "pod" in name.lower()]
    unknowns = template + [name for name in variables if "pod" not in name.lower()]
    build = _read_resources(settings, "", unknowns)
    helper = _read_resources(settings, "helper_", unknowns)
    service = _read_resources(settings, "service_", unknowns)
    block = _read_resources(settings, "pod_", block_unknowns)
    containers = {"build": build, "helper": helper}
    configured_services = len(as_list(settings.get("services")))
    for index in range(configured_services + services):
        containers[f"svc-{index}"] = service
    spec: dict[str, Any] = {
        "initContainers": {"init-permissions": {"resources": helper}},
        "containers": {name: {"resources": resources} for name, resources in containers.items()},
        "resources": block if block or empty else None,
    }
    for patch in patches:
        spec = merge(spec, patch.content or {})
        if patch.deletes:
            block_unknowns = []
        elif patch.content is None:
            block_unknowns.append(patch.title)
        if patch.hides_containers or patch.content is None:
            unknowns.append(patch.title)
    for key in ("initContainers", "containers"):
        spec[key] = [{**container, "name": name} for name, container in spec[key].items()]
    return JobPod(spec, block_unknowns, unknowns)


def _read_resources(settings: Mapping[str, Any], prefix: str, unknowns: list[str]) -> dict[str, dict[str, str]]:
    """Read four settings. A placeholder counts as 1 and is added to ``unknowns``."""
    resources: dict[str, dict[str, str]] = {}
    for name, kind in itertools.product(("cpu", "memory"), ("request", "limit")):
        key = f"{prefix}{name}_{kind}"
        value = settings.get(key)
        if not value:
            continue
        try:
            # An unquoted placeholder was parsed as a number; the runner accepts only strings.
            parse_quantity(value if isinstance(value, str) else "")
        except ParseError:
            unknowns.append(f"the value of {key}")
            value = "1"
        resources.setdefault(f"{kind}s", {})[name] = value
    return resources
