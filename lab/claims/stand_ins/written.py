"""What the user has written that never reaches the node, such as replicas. An attempt records it beside its stamp."""

from collections.abc import Iterator, Sequence

from msgspec import Struct, convert, structs, to_builtins

from lab.claims.stand_ins.webhooks import OmittedWebhook, list_omitted
from lab.core.model import JSON
from lab.experiment import isolation
from lab.experiment.model import Experiment
from lab.experiment.schema import to_tuple
from lab.experiment.services import selects
from lab.experiment.substitution.needs import list_settings
from lab.manifest.autoscalers import count_replicas
from lab.manifest.workloads import SERVICE, get_mapping, list_containers, list_mappings
from lab.parsers.host_names import names_service
from lab.stages import WORKLOAD_STAGES
from lab.stages.common.admissions import residents
from lab.stages.common.admissions.placement import StageLayout
from lab.stages.common.admissions.residents import ResidentObject, ResidentPod
from lab.stages.common.pod_use import StagePods

WRITTEN = "written"
"""The key of the record in ``Attempt.extra``."""
_TOKEN_TYPE = "kubernetes.io/service-account-token"


class WrittenPod(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """A pod, and the workload from which it comes."""

    namespace: str
    position: int = 0
    """Its place in the order in which the stage lists the pods. A stored record has its keys sorted."""
    kinds: tuple[str, ...] = ("Pod",)
    """The kinds from its workload down to the pod."""
    specs: dict[str, JSON] = {}
    """By kind, the spec of its built-in workload without the template. A CronJob also has that of a Job."""
    replicas: int = 1
    """Those of its workload, or the minimum of an autoscaler if that is more."""
    claims: tuple[JSON, ...] = ()
    """The specs of the PersistentVolumeClaims that a controller creates for each replica."""
    reads_token_secret: bool = False
    loaded: tuple[str, ...] = ()
    """The containers for which cases.toml has a load, even one that does nothing."""
    allocated_mib: int = 0
    is_static: bool = False


class WrittenObject(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """An object other than a pod, such as a ResourceQuota."""

    name: str
    namespace: str
    spec: JSON
    case: str = ""
    steps: tuple[str, ...] | None = None
    """The steps during which it exists, or None in another stage."""

    def exists_at(self, moment: str) -> bool:
        """Return whether it exists during a step, or at a moment of another stage."""
        return self.steps is None or moment in self.steps


class WrittenService(WrittenObject, frozen=True, kw_only=True, omit_defaults=True):
    """A Service of an experiment in which a step runs a command in a pod."""

    pods: tuple[str, ...] = ()
    """The pods that it selects."""
    clients: tuple[str, ...] = ()
    """Each ``POD/CONTAINER`` of an ``exec`` whose variables, ConfigMaps or Secrets have it as a host."""
    is_served: bool = False
    """Whether the experiment makes the node run kube-proxy and CoreDNS."""

    @property
    def is_headless(self) -> bool:
        """Whether its name resolves to the addresses of its pods."""
        return self.spec.get("clusterIP") == "None"


class Written(Struct, frozen=True, kw_only=True, omit_defaults=True):
    """The record for one stage."""

    pods: dict[str, WrittenPod] = {}
    quotas: tuple[WrittenObject, ...] = ()
    claims: tuple[WrittenObject, ...] = ()
    budgets: tuple[WrittenObject, ...] = ()
    device_taints: tuple[WrittenObject, ...] = ()
    services: tuple[WrittenService, ...] | None = None
    """None in a record of 0.21 or earlier."""
    kubelet: tuple[str, ...] | None = None
    """The settings under ``[kubelet]``. None in a record of 0.20, which also lacks the specs of workloads."""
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
    return convert(record, Written)


def _describe(stage: StagePods, experiment: Experiment) -> Written:
    layout = StageLayout(stage, experiment)
    pods = {
        pod.name: _describe_pod(pod, position, layout)
        for position, pod in enumerate(layout.pods)
        if pod.name in experiment.cases
    }
    limiting = [obj for obj in layout.objects if obj.counted or obj.limits("PersistentVolumeClaim")]
    return Written(
        pods=pods,
        quotas=_describe_objects("ResourceQuota", limiting, layout),
        claims=_describe_objects("PersistentVolumeClaim", layout.objects, layout),
        budgets=_describe_objects("PodDisruptionBudget", layout.objects, layout),
        device_taints=_describe_objects("DeviceTaintRule", layout.objects, layout),
        services=tuple(_describe_services(layout)),
        kubelet=tuple(experiment.kubelet),
        webhooks=tuple(list_omitted(layout)),
        reusing_steps=tuple(_list_reusing_steps(layout)),
        asks_for_article_quota=experiment.asks_for_article_quota,
        has_other_stages=not set(experiment.stages) <= set(WORKLOAD_STAGES),
        obstacles=tuple(dict.fromkeys(_list_obstacles(experiment))),
    )


def _describe_pod(pod: ResidentPod, position: int, layout: StageLayout) -> WrittenPod:
    experiment = layout.experiment
    case = experiment.cases[pod.name]
    specs = experiment.workload_specs.get(pod.name, {})
    nearby = [obj for obj in layout.objects if obj.namespace == pod.namespace]
    tokens = {(obj.kind, obj.name) for obj in nearby if obj.manifest.get("type") == _TOKEN_TYPE}
    written_replicas = experiment.replicas.get(pod.name, 1)
    templates = list_mappings(specs.get("StatefulSet", {}), "volumeClaimTemplates")
    for volume in list_mappings(case.spec or {}, "volumes"):
        if template := get_mapping(get_mapping(volume, "ephemeral"), "volumeClaimTemplate"):
            templates.append(dict(template))
    return WrittenPod(
        namespace=pod.namespace,
        position=position,
        kinds=pod.kinds,
        specs=specs,
        replicas=count_replicas(written_replicas, pod.workload_kind, pod.name, [obj.manifest for obj in nearby]),
        claims=tuple(dict(get_mapping(template, "spec")) for template in templates),
        reads_token_secret=not tokens.isdisjoint(pod.references),
        loaded=tuple(case.loaded_containers),
        allocated_mib=case.allocated_mib,
        is_static=case.static,
    )


def _describe_objects(kind: str, objects: Sequence[ResidentObject], layout: StageLayout) -> tuple[WrittenObject, ...]:
    return tuple(
        WrittenObject(
            name=obj.name,
            namespace=obj.namespace,
            spec=dict(get_mapping(obj.manifest, "spec")),
            case=obj.case,
            steps=residents.list_lifetime(obj, layout.stage, layout.experiment),
        )
        for obj in objects
        if obj.kind == kind
    )


def _describe_services(layout: StageLayout) -> Iterator[WrittenService]:
    experiment = layout.experiment
    entered = {step.exec.pod for step in experiment.steps if step.exec and layout.stage.name == "steps"}
    pods = [pod for pod in layout.pods if pod.name in experiment.cases]
    settings = {}
    for pod in (pod for pod in pods if pod.name in entered):
        spec = experiment.cases[pod.name].spec or {}
        nearby = {(obj.kind, obj.name): obj.manifest for obj in layout.objects if obj.namespace == pod.namespace}
        for container in list_containers(spec):
            entry = f"{pod.name}/{container.get('name')}"
            settings[entry, pod.namespace] = "\n".join(list_settings(container, spec, nearby))
    for service in _describe_objects(SERVICE, layout.objects, layout) if settings else ():
        nearby_pods = [pod for pod in pods if pod.namespace == service.namespace]
        yield WrittenService(
            **structs.asdict(service),
            pods=tuple(pod.name for pod in nearby_pods if selects({"spec": service.spec}, pod.labels)),
            clients=tuple(
                entry
                for (entry, namespace), text in settings.items()
                if names_service(text, service.name, service.namespace, is_local=namespace == service.namespace)
            ),
            is_served=experiment.uses_services,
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


def _list_reusing_steps(layout: StageLayout) -> Iterator[str]:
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
