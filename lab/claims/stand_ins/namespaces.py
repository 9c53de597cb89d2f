"""Find the steps that a Namespace refuses because no controller lets its deletion end.

In a cluster, the controller manager releases the PersistentVolumeClaims of a deleted Namespace. A node with upstream
Kubernetes lacks that controller, so the Namespace stays Terminating and cannot be used again.
"""

from collections.abc import Iterator, Sequence

from lab.core.model import JSON
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.stages.common.admissions.placement import StageLayout
from lab.stages.common.cluster_state import States
from lab.stages.common.pod_use import Addition

_TERMINATING = Decision(
    values=values.ANSWER | values.EXISTENCE,
    action="releases the PersistentVolumeClaims of a deleted Namespace only on k3s",
    remedy="measure on k3s, or remove the PersistentVolumeClaim from the experiment",
)


def list_reusing_steps(layout: StageLayout) -> Iterator[str]:
    """Yield the steps that apply something to a Namespace with a PersistentVolumeClaim, once it is created again."""
    experiment = layout.experiment
    with_claims = {obj.namespace for obj in layout.objects if obj.kind == "PersistentVolumeClaim"}
    if with_claims.isdisjoint(layout.list_deleted_namespaces()):
        return
    namespace_by_pod = {pod.name: pod.namespace for pod in layout.pods}
    deleted: set[str] = set()
    recreated: set[str] = set()
    for step in experiment.steps:
        deleted |= with_claims & _select_namespaces(experiment.list_deleted(to_tuple(step.delete)))
        applied = to_tuple(step.apply)
        objects = [obj for name in applied if name not in namespace_by_pod for obj in experiment.load_documents(name)]
        recreated |= deleted & _select_namespaces(objects)
        targets = {namespace_by_pod.get(name) for name in applied}
        targets |= {obj["metadata"].get("namespace", experiment.default_namespace) for obj in objects}
        if not recreated.isdisjoint(targets):
            yield step.name


def _select_namespaces(objects: Sequence[JSON]) -> set[str]:
    return {obj["metadata"]["name"] for obj in objects if obj["kind"] == "Namespace"}


def list_additions(reusing_steps: Sequence[str], steps: Sequence[JSON], states: States) -> Iterator[Addition]:
    """Yield what the missing controller decides. A step that was accepted has met a new Namespace."""
    for step in steps:
        state = states.get(step["name"])
        if step["name"] in reusing_steps and state and state.is_refused:
            yield Addition(decision=_TERMINATING, pods=to_tuple(step.get("apply")), steps=[step["name"]])
