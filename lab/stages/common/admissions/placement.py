"""Give each pod and object of a stage its namespace: the one that it names. Kubernetes then decides what reaches what.

An experiment is loaded with all its manifests in ``lab``, and a stamp hashes them in that form. A result with one
namespace therefore does not depend on its name. :func:`place` returns the experiment as a stage creates it, and
:mod:`.assumptions` has the rule for a manifest that names no namespace.
"""

from __future__ import annotations

import json
import re
from collections.abc import Sequence
from dataclasses import replace
from urllib.parse import urlsplit

from msgspec import structs

from lab.core.formatting import group_pairs
from lab.core.model import sha256_json
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.experiment.namespaces import SECOND_SHELTER, SYSTEM, SYSTEM_PREFIX, Placement, set_namespace
from lab.experiment.schema import NAMESPACE, to_tuple
from lab.experiment.services import has_fixed_address, selects, sets_fixed_address
from lab.manifest.workloads import NAMESPACED_KINDS, SERVICE, Object, get_mapping, list_mappings
from lab.stages.common.admissions import assumptions, residents
from lab.stages.common.admissions.exemptions import POLICY_GROUP, get_parameter_kind
from lab.stages.common.admissions.residents import ResidentObject, ResidentPod
from lab.stages.common.pod_use import StagePods

STAMP_KEY = "namespaces"
_SELECTS_NAMESPACES = re.compile(r"namespaceSelector|namespaceObject|(request|metadata)\.namespace\b")


class _StageLayout:
    """The pods and objects of one stage, and the namespace of each."""

    def __init__(self, stage: StagePods, experiment: Experiment) -> None:
        self.stage = stage
        self.experiment = experiment
        self.default = stage.use.namespace or NAMESPACE
        self.objects = residents.list_objects(stage, experiment)
        self.pods = residents.list_pods(stage, experiment) if experiment.places_pods else []
        self.of_pods = {pod.name: self._replace_lab(self._locate_pod(pod)) for pod in self.pods}

    @property
    def guests(self) -> list[ResidentPod]:
        """The pods that name no namespace, and run in one that another manifest names."""
        return [pod for pod in self.pods if not pod.written and self.of_pods[pod.name] != self.default]

    def _replace_lab(self, namespace: str) -> str:
        return self.default if namespace == NAMESPACE else namespace

    def _locate_pod(self, pod: ResidentPod) -> str:
        if pod.written and pod.is_templated:
            return pod.written
        if self.experiment.lab_reference:
            return NAMESPACE
        if pod.written:
            return pod.written
        assumed = self.assume_for_pod(pod)
        return NAMESPACE if assumed in self.list_deleted_namespaces() else assumed

    def assume_for_pod(self, pod: ResidentPod) -> str:
        """Return the namespace that has what a pod without one needs."""
        uses_services = any(map(self.can_find_services, self.pods))
        return assumptions.assume_for_pod(pod, self.pods, self.objects, uses_services=uses_services)

    def can_find_services(self, pod: ResidentPod) -> bool:
        """Return whether a pod has cluster DNS, or an ``exec`` step can read a variable such as ``DB_PORT``."""
        has_exec = self.stage.name == "steps" and self.experiment.runs_in_containers
        return self.experiment.uses_services or (pod.has_service_links and has_exec)

    def locate_object(self, obj: ResidentObject) -> list[str]:
        """Return the namespaces in which the stage creates an object."""
        candidates = self.list_candidates(obj)
        return [assumptions.choose_one(candidates)] if self.is_unique(obj) else candidates

    def is_unique(self, obj: ResidentObject) -> bool:
        """Return whether an object is a Service whose manifest, or a patch, asks for a fixed address or node port."""
        if obj.kind != SERVICE:
            return False
        patches = [step.patch for step in self.experiment.steps if step.patch and self.stage.name == "steps"]
        bodies = [patch.read_body() for patch in patches if str(patch.object).endswith(f"/{obj.name}")]
        return has_fixed_address(obj.manifest) or any(map(sets_fixed_address, bodies))

    def list_candidates(self, obj: ResidentObject) -> list[str]:
        """Return the namespace that an object names, and those in which a pod needs it."""
        of_pods = [self.of_pods[pod.name] for pod in self.pods if assumptions.reaches(obj, pod, self.objects)]
        if self.experiment.lab_reference and not (obj.is_system or obj.is_policy):
            own = [NAMESPACE]
        else:
            own = [obj.written] if obj.written else self._assume_for_object(obj)
        # A copy must not replace the object that the user wrote for a namespace.
        taken = {other.written for other in self.objects if (other.kind, other.name) == (obj.kind, obj.name)}
        namespaces = [name for name in (*own, *of_pods) if name == obj.written or name not in taken]
        candidates = list(dict.fromkeys(map(self._replace_lab, namespaces)))
        if not obj.written and self.is_unique(obj) and not depends_on_namespaces(self.stage, self.experiment):
            # At most one namespace is named. A pod that can find the Service has joined it, so lab needs none.
            candidates = [name for name in candidates if name != self.default]
        return candidates or [self.default]

    def _assume_for_object(self, obj: ResidentObject) -> list[str]:
        """An object without a namespace outlives a deleted Namespace, as a pod does."""
        assumed = assumptions.assume_for_object(obj, self.pods, self.objects)
        return assumed if set(assumed).isdisjoint(self.list_deleted_namespaces()) else [*assumed, NAMESPACE]

    def list_idle_webhooks(self) -> list[str]:
        """Return the names of the admission webhooks that no server would answer."""
        configurations = [obj for obj in self.objects if obj.kind.endswith("WebhookConfiguration")]
        webhooks = [webhook for obj in configurations for webhook in list_mappings(obj.manifest, "webhooks")]
        return [str(hook.get("name")) for hook in webhooks if not self._may_run(get_mapping(hook, "clientConfig"))]

    def _may_run(self, client: Object) -> bool:
        """Only steps can start a server before the pods that it is to admit, and only with its own image."""
        if "service" not in client:
            return urlsplit(str(client.get("url"))).hostname in ("localhost", "127.0.0.1", "::1")
        if self.stage.name != "steps" or not self.experiment.uses_services:
            return False
        wanted = get_mapping(client, "service")
        services = [obj for obj in self.objects if (obj.kind, obj.name) == (SERVICE, wanted.get("name"))]
        reachable = [obj for obj in services if wanted.get("namespace") in self.locate_object(obj)]
        return any(selects(service.manifest, pod.labels) for service in reachable for pod in self.pods)

    def list_deleted_namespaces(self) -> list[str]:
        """Return the Namespaces that a step deletes."""
        steps = self.experiment.steps if self.stage.name == "steps" else ()
        deleted = [self.experiment.list_deleted(to_tuple(step.delete)) for step in steps]
        return [obj["metadata"]["name"] for objects in deleted for obj in objects if obj["kind"] == "Namespace"]


def place(stage: StagePods, experiment: Experiment) -> Experiment:
    """Return the experiment with the pods and objects of a stage in their namespaces."""
    layout = _StageLayout(stage, experiment)
    placement = _build_placement(layout)
    cases = dict(experiment.cases)
    for name in placement.pods.keys() & set(stage.list_used_pods(experiment)):
        cases[name] = structs.replace(cases[name], namespace=placement.pods[name])
    if experiment.places_pods and _restricts_system(experiment):
        placement = replace(placement, shelter=SECOND_SHELTER, namespaces=(*placement.namespaces, SECOND_SHELTER))
        if experiment.is_built_in("critical"):
            cases["critical"] = structs.replace(cases["critical"], namespace=SECOND_SHELTER)
    if placement == Placement():
        return experiment
    return replace(experiment, cases=cases, placement=placement, unplaced=experiment)


def _build_placement(layout: _StageLayout) -> Placement:
    pods = {name: namespace for name, namespace in layout.of_pods.items() if namespace != layout.default}
    namespaces = set(pods.values())
    objects = {}
    for case, of_case in group_pairs((obj.case, obj) for obj in layout.objects).items():
        copies = [set_namespace(obj.manifest, name) for obj in of_case for name in layout.locate_object(obj)]
        if others := {copy["metadata"]["namespace"] for copy in copies} - {layout.default}:
            namespaces |= others
            objects[case] = tuple(copies)
    # Claims call a pod to which cases.toml gives a namespace NAMESPACE/NAME.
    qualified = {pod.name for pod in layout.pods if pod.is_templated and pod.written}
    return Placement(
        namespaces=tuple(sorted(namespaces)),
        pods=pods,
        objects=objects,
        guests=frozenset(pod.name for pod in layout.guests),
        annotated=frozenset(pods if layout.stage.use.needs_running_pods else pods.keys() - qualified),
        idle_webhooks=tuple(layout.list_idle_webhooks()),
    )


def _restricts_system(experiment: Experiment) -> bool:
    """Return whether any stage may have a policy for kube-system from which no match condition exempts a pod."""
    objects = experiment.index_objects()
    if any(map(get_parameter_kind, objects.values())):
        return True
    has_policy = any(kind in NAMESPACED_KINDS for kind, _ in objects)
    return ("Namespace", SYSTEM) in objects or (has_policy and SYSTEM in experiment.named_namespaces)


def depends_on_namespaces(stage: StagePods, experiment: Experiment) -> bool:
    """Return whether the results of a stage can differ from those with all its pods and objects in ``lab``.

    They can with several namespaces, a ``kube-*`` namespace, a policy that selects namespaces, or a deleted Namespace.
    """
    if not experiment.named_namespaces and stage.name != dry_runs.STAGE_NAME:
        return False
    layout = _StageLayout(stage, experiment)
    # A pod from cases.toml has always run in its own namespace, unless the stage has one for all its pods.
    moved = [pod for pod in layout.pods if not pod.is_templated or stage.use.namespace]
    if {resident.written for resident in (*moved, *layout.objects)} <= {"", NAMESPACE}:
        return False
    names = {resident.written for resident in (*layout.pods, *layout.objects)} - {""}
    names |= {obj.name for obj in layout.objects if obj.kind == "Namespace"}
    if len(names) > 1 or any(name.startswith(SYSTEM_PREFIX) for name in names):
        return True
    steps = experiment.step_tables if stage.name == "steps" else []
    texts = [str(steps), *(str(obj.manifest) for obj in _list_admission_objects(layout.objects))]
    return any(map(_SELECTS_NAMESPACES.search, texts)) or bool(layout.list_deleted_namespaces())


def hash_namespaces(stage: StagePods, experiment: Experiment) -> dict[str, str]:
    """Return the entry of a stamp for the namespaces of a stage's pods and objects, if its results depend on them."""
    if not depends_on_namespaces(stage, experiment):
        return {}
    layout = _StageLayout(stage, experiment)
    written = sorted(map(str, [*layout.pods, *layout.objects]))
    return {STAMP_KEY: sha256_json([written, bool(experiment.lab_reference)])}


def _list_admission_objects(objects: Sequence[ResidentObject]) -> list[ResidentObject]:
    return [obj for obj in objects if str(obj.manifest.get("apiVersion")).startswith(POLICY_GROUP)]


def describe_differences(stage: StagePods, experiment: Experiment) -> list[str]:
    """Return a warning for each policy that does not act on a stage's pods as it would in a cluster."""
    layout = _StageLayout(stage, experiment)
    lines = [f"the lab leaves out the webhook {name}: its server does not run" for name in layout.list_idle_webhooks()]
    admission_objects = _list_admission_objects(layout.objects)
    for namespace, names in group_pairs((layout.of_pods[pod.name], pod.name) for pod in layout.guests).items():
        fact = f"the lab runs {', '.join(names)} in {namespace}, so"
        remedy = "give each pod the namespace to which it belongs"
        for obj in admission_objects:
            if re.search(rf"""["']{namespace}["']""", json.dumps(obj.manifest | {"metadata": None}, default=str)):
                lines.append(f"{fact} {obj.kind} {obj.name} treats each as a pod of that namespace: {remedy}")
    lines += _describe_spared_pods(layout) + _describe_separated_services(layout) + _describe_kept_claims(layout)
    lines += _describe_single_services(layout)
    if experiment.lab_reference:
        lines += [f"all pods run in lab, so {text}" for text in _describe_shared_namespace(layout)]
    return lines


def _describe_spared_pods(layout: _StageLayout) -> list[str]:
    """Return a warning for the pods without a namespace that would run in one if no step deleted it."""
    loose = [pod for pod in layout.pods if not pod.written and not layout.experiment.lab_reference]
    by_namespace = group_pairs((layout.assume_for_pod(pod), pod.name) for pod in loose)
    return [
        f"the lab keeps {', '.join(names)} out of the Namespace {namespace}, which a step deletes, and copies the "
        "objects that each needs: give each pod the namespace to which it belongs"
        for namespace, names in by_namespace.items()
        if namespace != NAMESPACE and namespace in layout.list_deleted_namespaces()
    ]


def _describe_separated_services(layout: _StageLayout) -> list[str]:
    """Return a warning for each Service that a pod may expect in its own namespace, since one of them names none."""
    services = [obj for obj in layout.objects if obj.kind == SERVICE]
    clients = [pod for pod in layout.pods if layout.can_find_services(pod)]
    lines = []
    for service in services:
        namesakes = [other for other in services if other.name == service.name]
        namespaces = {namespace for other in namesakes for namespace in layout.locate_object(other)}
        undecided = [pod for pod in clients if not (pod.written and service.written)]
        apart = [pod.name for pod in undecided if layout.of_pods[pod.name] not in namespaces]
        if apart and not service.is_system:
            lines.append(
                f"the short name and the variables of the Service {service.name} do not reach {', '.join(apart)}: "
                "if that matters, give each pod and Service the namespace to which it belongs"
            )
    return lines


def _describe_single_services(layout: _StageLayout) -> list[str]:
    """Return a warning for each Service that is not beside all the pods that it selects, if the stage can notice."""
    if layout.stage.name != "steps" and not layout.experiment.uses_services:
        return []
    lines = []
    for service in filter(layout.is_unique, layout.objects):
        (own,) = layout.locate_object(service)
        if others := [namespace for namespace in layout.list_candidates(service) if namespace != own]:
            lines.append(
                f"the Service {service.name} has a fixed address or node port, so the lab creates it in {own}, and not "
                f"in {', '.join(others)}: if that matters, give it the namespace to which it belongs"
            )
    return lines


def _describe_kept_claims(layout: _StageLayout) -> list[str]:
    """Return a warning for each PersistentVolumeClaim whose finalizer holds up the deletion of its Namespace."""
    claims = [obj for obj in layout.objects if obj.kind == "PersistentVolumeClaim"]
    return [
        f"the Namespace {namespace} may stay Terminating, because a local node has no controller "
        f"that releases the PersistentVolumeClaim {claim.name}"
        for namespace in layout.list_deleted_namespaces()
        for claim in claims
        if namespace in layout.locate_object(claim)
    ]


def _describe_shared_namespace(layout: _StageLayout) -> list[str]:
    """Return what follows from running the pods of all namespaces in ``lab``."""
    texts = []
    in_lab = [obj for obj in layout.objects if obj.written and layout.default in layout.locate_object(obj)]
    pods = [pod for pod in layout.pods if layout.of_pods[pod.name] == layout.default]
    for obj in in_lab:
        affected = [pod for pod in pods if obj.is_policy or pod.refers_to(obj)]
        if foreign := [pod.name for pod in affected if not assumptions.reaches(obj, pod, layout.objects)]:
            texts.append(f"{obj} also reaches {', '.join(foreign)}")
    for obj in _list_admission_objects(layout.objects):
        if _SELECTS_NAMESPACES.search(str(obj.manifest)):
            texts.append(f"{obj.kind} {obj.name} sees the name and the labels of lab")
    return texts + [f"deleting the Namespace {name} deletes no pod" for name in layout.list_deleted_namespaces()]
