"""What the user has written that never reaches the node, such as replicas. An attempt records it beside its stamp."""

from collections.abc import Iterator

from msgspec import Struct, convert, structs, to_builtins

from lab.claims.stand_ins.namespaces import list_reusing_steps
from lab.claims.stand_ins.webhooks import OmittedWebhook, list_omitted
from lab.core.model import JSON
from lab.experiment import isolation
from lab.experiment.model import Experiment
from lab.manifest.workloads import get_mapping
from lab.stages import WORKLOAD_STAGES
from lab.stages.common.admissions import residents
from lab.stages.common.admissions.placement import StageLayout
from lab.stages.common.pod_use import StagePods

WRITTEN = "written"
"""The key of the record in ``Attempt.extra``."""


class WrittenPod(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A pod, and the workload from which it comes."""

    namespace: str
    position: int = 0
    """Its place in the order in which the stage lists the pods. A stored record has its keys sorted."""
    kinds: tuple[str, ...] = ("Pod",)
    """The kinds from its workload down to the pod."""
    replicas: int = 1
    loaded: tuple[str, ...] = ()
    """The containers for which cases.toml has a load, even one that does nothing."""
    allocated_mib: int = 0
    is_static: bool = False


class WrittenQuota(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A ResourceQuota that counts pods or workloads."""

    name: str
    namespace: str
    spec: JSON
    steps: tuple[str, ...] | None = None
    """The steps during which it exists, or None in another stage."""


class Written(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The record for one stage."""

    pods: dict[str, WrittenPod] = {}
    quotas: tuple[WrittenQuota, ...] = ()
    webhooks: tuple[OmittedWebhook, ...] = ()
    reusing_steps: tuple[str, ...] = ()
    """The steps that use a deleted Namespace again, which has had a PersistentVolumeClaim."""
    has_article_threshold: bool = False
    """Whether the kubelet evicts at 2Gi because the lab has chosen that."""
    asks_for_article_quota: bool = False
    has_other_stages: bool = False
    """Whether cases.toml lists a stage that cannot run real images."""
    obstacles: tuple[str, ...] = ()
    """What else keeps the experiment from running real images, such as ``loads``."""


def describe_written(stage: StagePods, experiment: Experiment, *, has_article_threshold: bool) -> Written:
    """Return the record for today's files. ``has_article_threshold`` says whether the kubelet evicts at 2Gi."""
    key = (WRITTEN, stage.name)
    if key not in experiment.stage_inputs:
        experiment.stage_inputs[key] = to_builtins(_describe(stage, experiment))
    is_chosen_by_lab = has_article_threshold and "evictionHard" not in experiment.kubelet
    return structs.replace(read_written(experiment.stage_inputs[key]), has_article_threshold=is_chosen_by_lab)


def read_written(record: JSON) -> Written:
    """Return a stored record."""
    return convert(record, Written)


def _describe(stage: StagePods, experiment: Experiment) -> Written:
    layout = StageLayout(stage, experiment)
    pods = {}
    for position, pod in enumerate(layout.pods):
        if case := experiment.cases.get(pod.name):
            pods[pod.name] = WrittenPod(
                namespace=pod.namespace,
                position=position,
                kinds=pod.kinds,
                replicas=experiment.replicas.get(pod.name, 1),
                loaded=tuple(case.loaded_containers),
                allocated_mib=case.allocated_mib,
                is_static=case.static,
            )
    quotas = [
        WrittenQuota(
            name=obj.name,
            namespace=obj.namespace,
            spec=dict(get_mapping(obj.manifest, "spec")),
            steps=residents.list_lifetime(obj, stage, experiment),
        )
        for obj in layout.objects
        if obj.counted
    ]
    return Written(
        pods=pods,
        quotas=tuple(quotas),
        webhooks=tuple(list_omitted(layout)),
        reusing_steps=tuple(list_reusing_steps(layout)),
        asks_for_article_quota=experiment.asks_for_article_quota,
        has_other_stages=not set(experiment.stages) <= set(WORKLOAD_STAGES),
        obstacles=tuple(dict.fromkeys(_list_obstacles(experiment))),
    )


def _list_obstacles(experiment: Experiment) -> Iterator[str]:
    for name, case in experiment.cases.items():
        if experiment.is_built_in(name):
            continue
        if case.objects:
            yield from (f"any {obj['kind']}" for obj in case.objects if obj["kind"] not in isolation.KINDS)
        elif isolation.find_problem(name, case):
            yield f"the pod {name}"
        elif case.has_load:
            yield "loads"
