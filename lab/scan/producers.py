"""Who makes a pod, as far as its labels, annotations and images show."""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.texts import printable
from lab.manifest.podspecs import PodSpec, mapping_in
from lab.scan.runner_version import versions_in_pod

RUNNER_FIRST = (18, 10, 0)
RUNNER_FIXED = (19, 5, 0)
"""GitLab Runner's Kubernetes executor sends an empty block from the first to below the second of these versions."""

POD_KEYS = ("pod_cpu_request", "pod_memory_request", "pod_cpu_limit", "pod_memory_limit")
"""Settings of the executor that fill the block."""

RUNNER = "GitLab Runner"

_GITLAB = ("job.runner.gitlab.com/pod", "job.runner.gitlab.com/id", "job.runner.gitlab.com/url")

# Label or annotation, who sets it, and where the pod's form is decided. The first that is there counts.
_MARKS: tuple[tuple[str, str, str], ...] = (
    ("workflows.argoproj.io/workflow", "Argo Workflows", "the workflow's podSpecPatch"),
    ("tekton.dev/taskRun", "Tekton", "the TaskRun's podTemplate"),
    ("actions.github.com/scale-set-name", "GitHub Actions Runner Controller", "the scale set's pod template"),
    ("jenkins/label", "Jenkins Kubernetes plugin", "the pod template of the Jenkins cloud"),
    ("kubernetes_executor", "Airflow", "the pod template file or pod_override"),
    ("spark-role", "Spark", "the pod template of driver or executor"),
    ("serving.kserve.io/inferenceservice", "KServe", "the InferenceService or its ServingRuntime"),
    ("serving.knative.dev/revision", "Knative", "the Service's template"),
    ("helm.toolkit.fluxcd.io/name", "Flux", "the HelmRelease's chart or values"),
    ("kustomize.toolkit.fluxcd.io/name", "Flux", "the Kustomization's source"),
    ("argocd.argoproj.io/tracking-id", "Argo CD", "the Application's source"),
    ("argocd.argoproj.io/instance", "Argo CD", "the Application's source"),
    ("meta.helm.sh/release-name", "Helm", "the chart's template or its values"),
    ("helm.sh/chart", "Helm", "the chart's template or its values"),
)


@dataclass(frozen=True, slots=True)
class Producer:
    """Who makes a pod. ``detail`` is a name or version, ``where`` the place to change it; both may be empty."""

    name: str
    detail: str = ""
    where: str = ""

    def __str__(self) -> str:
        return f"{self.name} {self.detail}".strip()


def producer_of(value: Mapping[str, Any], site: PodSpec, source: str | None) -> Producer | None:
    """Producer of a pod spec; None when nothing tells it. ``source`` is the template that Helm names in its output.

    Marks of the whole ``value`` count, of the object inside it that the spec belongs to, and of the pod's template.
    """
    marks: dict[str, str] = {}
    for metadata in (mapping_in(value, "metadata"), mapping_in(site.holder, "metadata"), site.metadata):
        for key in ("annotations", "labels"):
            marks |= {str(name): printable(str(text)) for name, text in mapping_in(metadata, key).items()}
    if any(name in marks for name in _GITLAB):
        # The helper image carries the runner's own version.
        return Producer(RUNNER, next(versions_in_pod(site.spec), ""))
    for mark, name, where in _MARKS:
        if mark in marks and not (name == "Helm" and source):
            return Producer(name, marks[mark], where)
    if source is not None:
        return Producer("Helm", printable(source), "the chart's template or its values")
    managed = marks.get("app.kubernetes.io/managed-by")
    return Producer(managed, "", f"what {managed} makes it from") if managed else None
