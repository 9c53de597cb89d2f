"""The keys of Argo CD and Flux that change neither the containers nor the resources of a pod. Any other key may.

The names are those of ``pkg/apis/application/v1alpha1`` in argoproj/argo-cd, and of ``api/v1`` in
fluxcd/kustomize-controller and fluxcd/source-controller. A key that only leaves objects out is neutral.
"""

from collections.abc import Collection
from typing import Any

from lab.manifest.workloads import Object, get_mapping
from labtools.fragments import walk_mappings


def _split(names: str) -> frozenset[str]:
    return frozenset(names.split())


GIT_REPOSITORY = _split(
    "url ref interval timeout suspend secretRef proxySecretRef provider serviceAccountName verify ignore "
    "sparseCheckout gitImplementation"
)
FLUX_KUSTOMIZATION = _split(
    "path sourceRef interval retryInterval timeout suspend prune deletionPolicy force wait dependsOn healthChecks "
    "healthCheckExprs kubeConfig serviceAccountName decryption targetNamespace namePrefix nameSuffix commonMetadata "
    "images ignoreMissingComponents validation"
)
_APPLICATION = _split(
    "source sources destination project syncPolicy ignoreDifferences ignoreDuplicateResources info revisionHistoryLimit"
)
_APPLICATION_SET = _split(
    "generators template goTemplate goTemplateOptions syncPolicy strategy preservedFields applyNestedSelectors "
    "ignoreApplicationDifferences"
)
_TOOLS = {
    "helm": _split(
        "releaseName version passCredentials ignoreMissingValueFiles skipCrds skipTests skipSchemaValidation"
    ),
    "kustomize": _split(
        "namePrefix nameSuffix namespace images replicas version commonLabels commonAnnotations forceCommonLabels "
        "forceCommonAnnotations commonAnnotationsEnvsubst labelWithoutSelector labelIncludeTemplates "
        "ignoreMissingComponents"
    ),
    "directory": _split("recurse include exclude"),
}
_SOURCE = _split("repoURL path targetRevision ref name tagPrefix") | _TOOLS.keys()
_DEFAULT_VALUES = (["values.yaml"], ["./values.yaml"])


def find_others(settings: Object, neutral: Collection[str]) -> frozenset[str]:
    """Return the keys that have a value and are not neutral."""
    return frozenset(key for key, value in settings.items() if value and key not in neutral)


def find_in_source(source: Object) -> frozenset[str]:
    """Return the keys of a source of Argo CD that may change a pod."""
    keys = set(find_others(source, _SOURCE))
    for tool, neutral in _TOOLS.items():
        keys |= find_others(get_mapping(source, tool), neutral)
    if get_mapping(source, "helm").get("valueFiles") in _DEFAULT_VALUES:
        keys.discard("valueFiles")
    # Even without settings, this makes Argo CD look for a plugin.
    if source.get("plugin") is not None:
        keys.add("plugin")
    return frozenset(keys)


def find_in_application(spec: Object, kind: object) -> frozenset[str]:
    """Return the keys of an Application or ApplicationSet that may change all of its sources."""
    if kind == "Application":
        return find_others(spec, _APPLICATION)
    if kind != "ApplicationSet":
        return frozenset()
    template = get_mapping(get_mapping(spec, "template"), "spec")
    keys = find_others(spec, _APPLICATION_SET) | find_others(template, _APPLICATION)
    return keys | {"generators"} if _has_template(spec.get("generators")) else keys


def _has_template(generators: Any) -> bool:
    """Return whether a generator has a template, which Argo CD merges with that of the ApplicationSet."""
    return any(get_mapping(node, "template").get("spec") for node in walk_mappings(generators))
