"""The words of all commands for a part that was not judged, and for the reason."""

import os
from collections import Counter
from collections.abc import Iterable
from typing import NamedTuple

from lab.core.formatting import count
from labtools.unjudged.gaps import Gap, Unjudged, list_distinct

MAX_NAMED = 3
INSTALL_HELM = "install helm 3.16 or later: https://helm.sh/docs/intro/install/"
INSTALL_KUBECTL = "install kubectl: https://kubernetes.io/docs/tasks/tools/"


class Words(NamedTuple):
    """``reason`` follows "Not judged, because". ``counted`` follows a number of objects. ``remedy`` closes the gap."""

    reason: str
    counted: tuple[str, str] = ("was not judged", "were not judged")
    remedy: str = ""
    command: str = ""
    """The template of a command of the lab, which follows the remedy."""
    flags: str | None = None
    """Those with which a command reads such a part if it gets its path."""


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
    Gap.NO_LONGER_RENDERS: Words("helm renders it only for an earlier version"),
    Gap.UNREADABLE: Words("the file cannot be read"),
    Gap.LINK: Words("a link leads out of the input", remedy="if you trust its target, name that as an argument too."),
    Gap.TEMPLATE: Words("the file is a template", remedy="pass the rendered manifests:", command=f"COMMAND {_PIPE}"),
    Gap.NO_HEADER: Words("it lacks its apiVersion or kind", ("lacks its header", "lack their header")),
    Gap.BUILD_FAILED: Words("the kustomization could not be built"),
    Gap.CHART_FAILED: Words("helm could not render the chart", flags="-f FILE"),
    Gap.REMOTE_BASE: Words(
        "the kustomization needs remote files or helmCharts", remedy="add --download.", flags="--download"
    ),
    Gap.REMOTE_DEPENDENCY: Words("the chart lacks a dependency", remedy="add --download.", flags="--download"),
    Gap.NOT_RENDERED: Words("it is not rendered", remedy="add --render.", flags="--render"),
    Gap.NOT_VALIDATED: Words("no version got as far as validating it", ("was never validated", "were never validated")),
    Gap.NO_VERDICT: Words(
        "the request ended without a verdict", ("got no verdict", "got no verdict"), "repeat the check."
    ),
    Gap.NO_DEFINITION: Words(
        "the input lacks its CRD",
        ("lacks its CRD", "lack their CRD"),
        "add the CRDs: kubectl get crds -o yaml > crds.yaml",
    ),
    Gap.DEFINITION_REFUSED: Words(
        "a version does not accept or serve its CustomResourceDefinition",
        ("has a CRD that is not served", "have a CRD that is not served"),
    ),
    Gap.DEFINITION_CONFLICT: Words(
        "copies of its CustomResourceDefinition disagree about it",
        ("has conflicting CRDs", "have conflicting CRDs"),
    ),
    Gap.OTHER_NAMESPACE: Words(
        "-n selects another namespace", ("is in another namespace", "are in other namespaces"), "omit -n."
    ),
    Gap.ENCRYPTED: Words(
        "it is encrypted",
        ("is encrypted", "are encrypted"),
        "pass the plain text:",
        command=f"sops decrypt FILE {_PIPE}",
    ),
    Gap.PATCH: Words("it is a patch that no build has applied", ("is a patch", "are patches")),
    Gap.INCOMPLETE_BASE: Words(
        "it is incomplete alone, as a base or a test may be",
        ("is an incomplete base", "are incomplete bases"),
    ),
    Gap.COMPONENT: Words("no kustomization of the input includes the component", remedy="include it in one."),
    Gap.EMPTY: Words("it renders no object"),
    Gap.VALUES_FAILED: Words(
        "it gives no valid objects with these values alone",
        remedy="pass all values of that chart:",
        command="{program} CHART -f FILE -f FILE {flags}",
    ),
    Gap.VALUES_UNUSED: Words(
        "no chart is known to use it", remedy="if it has values:", command="{program} CHART -f FILE {flags}"
    ),
    Gap.RELEASE: Words("the lab does not render a controller's release"),
    Gap.GIT_SOURCE: Words("Argo CD or Flux deploys it from elsewhere, or with its own settings"),
    Gap.NO_OBJECT: Words("it is no manifest that kubectl could read", ("is a fragment", "are fragments")),
    Gap.OTHER_FORMAT: Words(
        "it is no YAML or JSON file", remedy="pass the generated manifests:", command=f"COMMAND {_PIPE}"
    ),
    Gap.NOT_ENTERED: Words("the search of a folder leaves it out", remedy="name each as an argument.", flags=""),
    Gap.TOOL_SETTINGS: Words(
        "it has no metadata, as the settings of a tool", ("configures a tool", "configure a tool")
    ),
    Gap.OTHER_VALUES: Words("the pods do not get these values"),
    Gap.FRAGMENT: Words("it describes only a part of a pod, as values and patches do"),
    Gap.DISABLED: Words("the values switch off a template that may have a pod", remedy="switch it on with -f FILE."),
    Gap.BLOCK: Words("none of the tried values renders its pod-level `resources`", remedy="pass yours with -f FILE."),
    Gap.CUSTOM: Words("a controller creates or changes the pods"),
    Gap.CODE: Words("it is source code that mentions pods"),
    Gap.FIELD: Words("kubectl rejects an unknown field", remedy="correct it."),
    Gap.SCOPE: Words("it reaches no pod", remedy="give it and its pods one namespace, file or kustomization."),
    Gap.ADMISSION: Words("it affects admission, but is not applied"),
}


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
