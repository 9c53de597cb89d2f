"""Keep the user's policies away from the lab's own pods.

If a stage applies a policy, its helper pods run beside the critical pod in kube-system. An admission policy can also
match that namespace, so it gets a condition that exempts these pods.

A PriorityClass with ``globalDefault`` is meant to reach them. They then stay equal to the user's other pods without a
class, which could otherwise preempt them.
"""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace
from typing import TYPE_CHECKING

import yaml
from msgspec import structs

from lab.core.model import JSON, LabError, NodeFault
from lab.experiment.cases import HELPERS
from lab.experiment.schema import NAMESPACE
from lab.manifest.workloads import NAMESPACED_KINDS, get_mapping, list_mappings
from lab.stages import by_name

if TYPE_CHECKING:
    from lab.stages.common.collecting.context import StageContext

SHELTER = HELPERS["critical"]["namespace"]
NAMES = [name for name, table in HELPERS.items() if "template" not in table]
ADMISSION_KINDS = ("ValidatingAdmissionPolicy", "MutatingAdmissionPolicy")
EXEMPTION = {
    "name": "lab-helper-pods",
    "expression": (
        f"!(has(request.namespace) && request.namespace == '{SHELTER}' && has(request.name) && request.name in {NAMES})"
    ),
}


def _load(manifest: str) -> list[JSON]:
    return [obj for obj in yaml.load_all(manifest, Loader=yaml.CSafeLoader) if obj]


def exempt(manifest: str) -> str:
    """Return a manifest whose admission policies skip the helper pods."""
    objects = _load(manifest)
    policies = [obj for obj in objects if obj["kind"] in ADMISSION_KINDS]
    for policy in policies:
        spec = get_mapping(policy, "spec")
        policy["spec"] = {**spec, "matchConditions": [*list_mappings(spec, "matchConditions"), EXEMPTION]}
    return yaml.safe_dump_all(objects, sort_keys=False) if policies else manifest


@contextmanager
def shelter(ctx: StageContext, stage: str) -> Iterator[StageContext]:
    """Yield the context in which a stage creates its helper pods. Delete those that the next stage would not find."""
    experiment = ctx.experiment
    kinds = {obj["kind"] for manifest in experiment.render_stage(stage).values() for obj in _load(manifest)}
    helpers = [name for name in by_name[stage].list_used_pods(experiment) if name in HELPERS]
    exposed = [name for name in helpers if experiment.cases[name].namespace == NAMESPACE]
    if not exposed or kinds.isdisjoint((*NAMESPACED_KINDS, *ADMISSION_KINDS)):
        yield ctx
        return
    moved = {name: structs.replace(experiment.cases[name], namespace=SHELTER) for name in exposed}
    sheltered = replace(ctx, experiment=replace(experiment, cases={**experiment.cases, **moved}))
    try:
        yield sheltered
    except NodeFault:
        raise
    except LabError:
        with suppress(LabError):
            sheltered.delete_cases(list(sheltered.find_pods(exposed)))
        raise
    sheltered.delete_cases(list(sheltered.find_pods(exposed)))
