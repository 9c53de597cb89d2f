"""Run the lab's helper pods, such as its CPU load, in kube-system, away from the user's LimitRanges and quotas."""

from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import replace

from msgspec import structs

from lab.core.model import JSON, LabError, NodeFault
from lab.experiment.cases import HELPERS
from lab.experiment.schema import NAMESPACE
from lab.manifest.documents import load_documents
from lab.manifest.workloads import NAMESPACED_KINDS
from lab.stages import by_name
from lab.stages.common.admissions.exemptions import ADMISSION_KINDS
from lab.stages.common.collecting.context import StageContext


@contextmanager
def shelter(ctx: StageContext, stage: str) -> Iterator[StageContext]:
    """Yield a StageContext that keeps the user's LimitRanges, quotas and policies away from the lab's own pods.

    An example of such a pod is the busy neighbour in the cpu stage. The context creates these pods in kube-system, and
    deletes them after the ``with`` block. If the stage applies nothing that could affect them, ``ctx`` is yielded
    unchanged.
    """
    experiment = ctx.experiment
    objects = [obj for manifest in experiment.render_stage(stage).values() for obj in load_documents(manifest)]
    helpers = [name for name in by_name[stage].list_used_pods(experiment) if name in HELPERS]
    exposed = [name for name in helpers if experiment.cases[name].namespace == NAMESPACE]
    if not exposed or not any(map(_may_affect_helpers, objects)):
        yield ctx
        return
    moved = {name: structs.replace(experiment.cases[name], namespace=experiment.placement.shelter) for name in exposed}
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


def _may_affect_helpers(obj: JSON) -> bool:
    is_lab = obj["kind"] == "Namespace" and obj["metadata"]["name"] == NAMESPACE
    return is_lab or obj["kind"] in (*NAMESPACED_KINDS, *ADMISSION_KINDS)
