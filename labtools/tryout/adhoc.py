"""Turn the workloads of `lab try` into an experiment."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path

from lab.core.model import JSON, UsageError
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.experiment.model import Experiment
from lab.experiment.schema import NAMESPACE
from lab.manifest.autoscalers import count_pods
from lab.manifest.controllers import list_new_volumes
from lab.manifest.owners import select_owner
from lab.manifest.pods import MEASURED, build_pod, make_pod_name, select_metadata
from lab.manifest.workloads import (
    ACCOUNT,
    SERVICE,
    Object,
    ScopeWarning,
    Workload,
    drop_nulls,
    get_mapping,
    get_namespace,
)
from lab.preparation.images.reference import Reference
from lab.preparation.images.sources import BUILT_IN, list_sources
from lab.workload_stages.watch.helm_hooks import find_install_hook
from labtools.pods.scope import cite, select_security_labels
from labtools.tryout import namespaces
from labtools.tryout.namespaces import ADMITTING, get_name
from labtools.tryout.rollouts import has_controller_among, select_rollout


def build_experiment(workloads: Sequence[Workload], folder: Path, **tables: JSON) -> Experiment:
    """Return an experiment with a case for each workload and for the objects of each namespace.

    Quotas and Pod Security judge the originals in a *quota* namespace, as the pods that run differ in number and spec.
    """
    cases: dict[str, Case] = {}
    quota_namespaces: dict[object, str] = {}
    for workload, namespace in zip(workloads, namespaces.assign(workloads), strict=True):
        cases.setdefault(f"{namespace.name}.objects", _build_namespace(namespace.name, namespace.objects))
        cases |= _build_services(namespace)
        quota_namespace = ""
        if admitting := workload.get_context(*ADMITTING):
            own_namespace = workload.namespace or get_namespace(admitting[0])
            keys = tuple(obj.key for obj in admitting)
            new_name = f"{NAMESPACE}-home-{len(quota_namespaces) + 1}"
            quota_namespace = quota_namespaces.setdefault((own_namespace, keys), new_name)
            objects = workload.get_context("LimitRange", *ADMITTING)
            cases.setdefault(f"{quota_namespace}.objects", _build_namespace(quota_namespace, objects))
        cases[make_pod_name(workload)] = _build_pod_case(workload, namespace, quota_namespace, workloads)
    return assemble_experiment(folder, tables, cases)


def _build_pod_case(
    workload: Workload, namespace: namespaces.Namespace, quota_namespace: str, workloads: Sequence[Workload]
) -> Case:
    pod = build_pod(workload)
    if namespace.wanted:
        annotations = get_mapping(pod["metadata"], "annotations")
        pod["metadata"]["annotations"] = {**annotations, MEASURED: "true"}
    has_quota = bool(workload.get_context("ResourceQuota"))
    is_counted = has_quota and not has_controller_among(workload, workloads)
    return Case(
        name=make_pod_name(workload),
        namespace=namespace.name,
        spec=_read_account_settings(workload) | pod["spec"],
        metadata=select_metadata(pod),
        origin=workload.origin,
        new_volumes=list_new_volumes(workload.owner),
        quota_namespace=quota_namespace,
        helm_hook=find_install_hook(workload),
        owner=select_owner(workload),
        replicas=count_pods(workload) if is_counted else 0,
        rollout=select_rollout(workload) if is_counted else None,
    )


def _read_account_settings(workload: Workload) -> JSON:
    """The pod uses the default ServiceAccount, so it has to carry what its own one says about the token."""
    name = workload.spec.get("serviceAccountName") or workload.spec.get("serviceAccount") or "default"
    for account in workload.get_context(ACCOUNT):
        if get_name(account) == name and account.get("automountServiceAccountToken") is False:
            return {"automountServiceAccountToken": False}
    return {}


def add_namespace_warnings(workloads: Sequence[Workload]) -> list[Workload]:
    result = []
    for workload, namespace in zip(workloads, namespaces.assign(workloads), strict=True):
        warnings = (*workload.warnings, *map(ScopeWarning, namespaces.list_warnings(workload, namespace)))
        result.append(replace(workload, warnings=warnings))
    return result


def _build_namespace(name: str, context: Sequence[Object]) -> Case:
    """Return a namespace with the Pod Security labels and the other objects of a context."""
    labels: JSON = {}
    for obj in context:
        if obj["kind"] == "Namespace":
            labels.update(select_security_labels(obj))
    objects: list[JSON] = [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels or None}}
    ]
    for number, obj in enumerate(context):
        if obj["kind"] not in ("Namespace", SERVICE):
            objects.append(_strip_object(obj, number))
    return Case(template="", namespace=name, objects=tuple(map(drop_nulls, objects)))


def _build_services(namespace: namespaces.Namespace) -> dict[str, Case]:
    """Return a case for each Service. As with kubectl, an invalid one does not keep the pods from running."""
    cases = {}
    for number, obj in enumerate(namespace.objects):
        if obj["kind"] == SERVICE:
            prepared = namespaces.prepare_service(obj)
            service = drop_nulls(_strip_object(prepared, number))
            name = f"{namespace.name}.service.{service['metadata']['name']}"
            cases[name] = Case(
                template="", namespace=namespace.name, objects=(service,), origin=cite(obj), is_optional=True
            )
    return cases


def _strip_object(obj: Object, number: int) -> JSON:
    """Return an object without its status, and with only a name as its metadata."""
    return {**obj, "metadata": {"name": get_name(obj) or f"unnamed-{number}"}, "status": None}


def add_archives(
    experiment: Experiment, archives: Mapping[str, str], *, keep: bool
) -> tuple[Experiment, dict[Reference, Path]]:
    """Return the experiment with the archives that its pods use, and the others, which only a kept cluster can use."""
    used = list_sources(experiment)
    experiment_images = {}
    others: dict[Reference, Path] = {}
    for name, path in archives.items():
        reference = Reference.parse(name)
        if reference == BUILT_IN:
            raise UsageError(f"--image-archive cannot replace the lab's own image {name}: choose another name")
        if reference in used or not keep:
            experiment_images[name] = Path(path)
        elif reference not in others:
            others[reference] = Path(path)
        elif others[reference] != Path(path):
            raise UsageError(f"two archives are given for the image {reference}; remove one")
    return replace(experiment, images=experiment_images), others
