"""The words of all commands for a part that was not judged, and for the reason."""

import os
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from lab.core.formatting import count
from labtools.unjudged.gaps import ARCHIVE, CHART, Gap, Unjudged, list_distinct

MAX_NAMED = 3
INSTALL_HELM = "install helm 3.16 or later: https://helm.sh/docs/intro/install/"
INSTALL_KUBECTL = "install kubectl: https://kubernetes.io/docs/tasks/tools/"


class Words(NamedTuple):
    """``reason`` follows "Not judged, because". ``plural`` is that reason for several, if it differs."""

    reason: str
    plural: str = ""
    counted: tuple[str, str] = ("", "")
    """What follows "1 object" and "2 objects"."""
    remedy: str = ""
    command: str = ""
    """The template of a command of the lab, which follows the remedy."""
    flags: tuple[str, ...] | None = None
    """Those with which a command reads such a part if it gets its path."""

    def state_reason(self, parts: Iterable[Unjudged]) -> str:
        """Return the reason in the number of some parts."""
        return self.plural if self.plural and len(list_distinct(parts)) > 1 else self.reason


_PIPE = "| {program} - {flags}"
RENDERERS = {
    "fluxcd.io": f"flate build all --path . -o yaml --skip-crds=false {_PIPE}",
    "argoproj.io": f"argocd app list -o name | xargs -n1 argocd app manifests {_PIPE}",
    "cattle.io": f"helm get manifest RELEASE {_PIPE}",
}
"""The pipe that shows what a controller deploys, by the end of its API group."""
HELMFILE_PIPE = f"helmfile template -f {{file}} {_PIPE}"
WORDS = {
    Gap.TOOL_MISSING: Words("a program is missing", remedy="install it; charts need helm 3.16 or later."),
    Gap.TOOL_FAILED: Words("helm or Kustomize could not finish", remedy="repeat the check with free memory and disk."),
    Gap.NO_LONGER_RENDERS: Words(
        "helm renders it only for an earlier version", "helm renders them only for an earlier version"
    ),
    Gap.UNREADABLE: Words("the file cannot be read", "the files cannot be read"),
    Gap.LINK: Words("a link leads out of the input", remedy="if you trust its target, name that as an argument too."),
    Gap.TEMPLATE: Words(
        "the file is a template",
        "the files are templates",
        remedy="pass the rendered manifests:",
        command=f"COMMAND {_PIPE}",
    ),
    Gap.NO_HEADER: Words(
        "the apiVersion or the kind is missing", counted=("without apiVersion or kind", "without apiVersion or kind")
    ),
    Gap.BUILD_FAILED: Words("the kustomization could not be built", "the kustomizations could not be built"),
    Gap.CHART_FAILED: Words("helm could not render the chart", "helm could not render the charts"),
    Gap.REMOTE_BASE: Words(
        "the kustomization needs remote files or helmCharts",
        "the kustomizations need remote files or helmCharts",
        remedy="add --download.",
        flags=("--download",),
    ),
    Gap.REMOTE_DEPENDENCY: Words(
        "the chart lacks a dependency", "the charts lack dependencies", remedy="add --download.", flags=("--download",)
    ),
    Gap.NOT_RENDERED: Words("it is not rendered", "they are not rendered", remedy="add --render.", flags=("--render",)),
    Gap.NOT_VALIDATED: Words(
        "no version got as far as validating it",
        "no version got as far as validating them",
        ("that was never validated", "that were never validated"),
    ),
    Gap.NO_VERDICT: Words(
        "the request ended without a verdict",
        "the requests ended without a verdict",
        ("without a verdict", "without a verdict"),
        "repeat the check.",
    ),
    Gap.NO_DEFINITION: Words(
        "the input lacks its CRD",
        "the input lacks their CRDs",
        ("without its CRD", "without their CRDs"),
        "add the CRDs: kubectl get crds -o yaml > crds.yaml",
    ),
    Gap.DEFINITION_REFUSED: Words(
        "a version does not accept or serve its CustomResourceDefinition",
        "a version does not accept or serve their CustomResourceDefinitions",
        ("whose CRD is not served", "whose CRDs are not served"),
    ),
    Gap.DEFINITION_CONFLICT: Words(
        "copies of its CustomResourceDefinition disagree about it",
        "copies of their CustomResourceDefinitions disagree about them",
        ("with conflicting CRDs", "with conflicting CRDs"),
    ),
    Gap.OTHER_NAMESPACE: Words(
        "-n selects another namespace", counted=("in another namespace", "in other namespaces"), remedy="omit -n."
    ),
    Gap.ENCRYPTED: Words(
        "it is encrypted",
        "they are encrypted",
        ("that is encrypted", "that are encrypted"),
        "pass the plain text:",
        command=f"sops decrypt FILE {_PIPE}",
    ),
    Gap.PATCH: Words(
        "it is a patch that no build has applied",
        "they are patches that no build has applied",
        ("that is a patch", "that are patches"),
    ),
    Gap.INCOMPLETE_BASE: Words(
        "it is incomplete alone, as a base or a test may be",
        "they are incomplete alone, as bases or tests may be",
        ("that is an incomplete base", "that are incomplete bases"),
    ),
    Gap.COMPONENT: Words(
        "no kustomization of the input includes the component",
        "no kustomization of the input includes the components",
        remedy="include each component in a kustomization.",
    ),
    Gap.EMPTY: Words("it renders no object", "they render no object"),
    Gap.VALUES_FAILED: Words(
        "the chart does not render valid objects with these values alone",
        remedy="pass all values of that chart:",
        command="{program} CHART -f FILE -f FILE {flags}",
    ),
    Gap.VALUES_UNUSED: Words(
        "no chart is known to use it",
        "no chart is known to use them",
        remedy="to use such a file as values:",
        command="{program} CHART -f FILE {flags}",
    ),
    Gap.RELEASE: Words("the lab does not render a controller's release"),
    Gap.GIT_SOURCE: Words(
        "Argo CD or Flux deploys it from elsewhere, or with its own settings",
        "Argo CD or Flux deploys them from elsewhere, or with its own settings",
    ),
    Gap.NO_OBJECT: Words(
        "it is not a manifest that kubectl could read",
        "they are not manifests that kubectl could read",
        ("that is a fragment", "that are fragments"),
    ),
    Gap.OTHER_FORMAT: Words(
        "it is not a YAML or JSON file",
        "they are not YAML or JSON files",
        remedy="pass the generated manifests:",
        command=f"COMMAND {_PIPE}",
    ),
    Gap.NOT_ENTERED: Words(
        "the search of a folder leaves it out",
        "the search of a folder leaves them out",
        remedy="name each as an argument.",
        flags=(),
    ),
    Gap.TOOL_SETTINGS: Words(
        "it is a configuration file, not an API object",
        "they are configuration files, not API objects",
        ("that is a configuration file", "that are configuration files"),
    ),
    Gap.OTHER_VALUES: Words("the pods do not get these values"),
    Gap.FRAGMENT: Words(
        "it mentions pods, but is not a complete manifest", "they mention pods, but are not complete manifests"
    ),
    Gap.DISABLED: Words("the values switch off a template that may have a pod", remedy="switch it on with -f FILE."),
    Gap.BLOCK: Words(
        "none of the tried values renders its pod-level `resources`",
        "none of the tried values renders their pod-level `resources`",
        remedy="pass yours with -f FILE.",
    ),
    Gap.CUSTOM: Words("a controller creates or changes the pods"),
    Gap.CODE: Words("it is source code that mentions pods", "they are source code that mentions pods"),
    Gap.FIELD: Words("kubectl rejects an unknown field", remedy="correct it."),
    Gap.SCOPE: Words(
        "it applies to no pod",
        "they apply to no pod",
        remedy="put such an object and its pods in one namespace, file or kustomization.",
    ),
    Gap.ADMISSION: Words("it affects admission, but is not applied", "they affect admission, but are not applied"),
}
_ARCHIVES = {
    CHART: Words(
        "packaged charts are not rendered automatically",
        remedy="pass the rendered manifests:",
        command=f"helm template ARCHIVE {_PIPE}",
    ),
    ARCHIVE: Words("archives must be unpacked first", remedy="pass each folder:", command="{program} FOLDER {flags}"),
}
_POD_WORDS = {
    Gap.OTHER_FORMAT: WORDS[Gap.OTHER_FORMAT]._replace(
        reason="it mentions pods, but is not YAML or JSON", plural="they mention pods, but are not YAML or JSON"
    ),
    Gap.VALUES_FAILED: WORDS[Gap.VALUES_FAILED]._replace(reason="the chart does not render with these values alone"),
    Gap.VALUES_UNUSED: Words("the chart did not render, or was rendered with other values"),
}


def get_words(part: Unjudged, *, is_about_pods: bool = True) -> Words:
    """Return the words for a part. A search for pods lists some files for other reasons than the check of objects."""
    if part.gap is Gap.OTHER_FORMAT and part.noun in _ARCHIVES:
        return _ARCHIVES[part.noun]
    return _POD_WORDS[part.gap] if is_about_pods and part.gap in _POD_WORDS else WORDS[part.gap]


def describe_unjudged(part: Unjudged) -> str:
    """Return the name, the place and the error of a part."""
    place = f"{part.file}:{part.line}" if part.line else part.file
    name = f"{qualify(part.title, part.file, part.values, part.overlay)} ({place})" if part.title else place
    return f"{name}: {part.error}" if part.error else name


def qualify(title: str, file: str, values: str, overlay: str | None) -> str:
    """Return the title of an object with what has rendered it, such as ``Deployment web in prod/``."""
    if overlay and overlay != (os.path.dirname(file) or "."):
        return f"{title} in {overlay}/"
    return f"{title} with {values}" if values else title


def count_nouns(parts: Iterable[Unjudged]) -> str:
    """Return a phrase such as ``2 Helm charts and 1 file``."""
    nouns = Counter(part.noun for part in list_distinct(parts))
    counts = [count(total, noun) for noun, total in nouns.items()]
    return " and ".join(filter(None, [", ".join(counts[:-1]), *counts[-1:]]))
