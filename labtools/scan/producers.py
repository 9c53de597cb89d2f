"""Identify the tool that creates a pod from its labels, annotations and images."""

from dataclasses import dataclass

from lab.core.texts import printable
from lab.manifest.workloads import Workload, get_mapping
from labtools.scan.runner_version import find_job_version

RUNNER_FIRST = (18, 10, 0)
RUNNER_FIXED = (19, 5, 0)
"""The Kubernetes executor sends an empty ``spec.resources`` if RUNNER_FIRST <= version < RUNNER_FIXED."""

POD_KEYS = ("pod_cpu_request", "pod_memory_request", "pod_cpu_limit", "pod_memory_limit")
"""The executor settings that fill ``spec.resources``."""

RUNNER = "GitLab Runner"

JOB_LABEL = "job.runner.gitlab.com/pod"
_GITLAB = (JOB_LABEL, "job.runner.gitlab.com/id", "job.runner.gitlab.com/url")

# A label or annotation, the tool that sets it, and where its pods are defined. The first match wins.
_LABELS: tuple[tuple[str, str, str], ...] = (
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
    """A tool that creates pods. ``detail`` is a name or version, ``where`` the place to change the pod."""

    name: str
    detail: str = ""
    where: str = ""

    def __str__(self) -> str:
        return f"{self.name} {self.detail}".strip()


def sends_empty_block(version: str) -> bool:
    """Return whether a version of GitLab Runner, such as ``19.2.0``, writes the empty block into job pods."""
    numbers = tuple(int(part) for part in version.split("."))
    return RUNNER_FIRST <= numbers < RUNNER_FIXED


def identify_producer(workload: Workload) -> Producer | None:
    """Identify the producer from the metadata of the top-level object, the owner and the template."""
    source = workload.item.source
    labels = _collect_labels(workload)
    if any(name in labels for name in _GITLAB):
        return Producer(RUNNER, find_job_version(workload.spec))
    for label, name, where in _LABELS:
        if label in labels and not (name == "Helm" and source):
            return Producer(name, labels[label], where)
    if source is not None:
        return Producer("Helm", printable(source), "the chart's template or its values")
    manager = labels.get("app.kubernetes.io/managed-by")
    if not manager:
        return None
    return Producer(manager, "", f"the source from which {manager} generates it")


def _collect_labels(workload: Workload) -> dict[str, str]:
    """Merge the annotations and labels around a pod spec. The innermost value of a name wins."""
    labels = {}
    for obj in (workload.item.value, workload.owner, {"metadata": workload.metadata}):
        metadata = get_mapping(obj, "metadata")
        for key in ("annotations", "labels"):
            for name, text in get_mapping(metadata, key).items():
                labels[str(name)] = printable(str(text))
    return labels
