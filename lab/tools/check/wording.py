"""The words for each reason why a part was not judged."""

from __future__ import annotations

from typing import NamedTuple

from lab.tools.check.parts import Gap


class Words(NamedTuple):
    """``reason`` follows "Not judged, because". ``counted`` follows a number of objects. ``remedy`` closes the gap."""

    reason: str
    counted: tuple[str, str] = ("was not judged", "were not judged")
    remedy: str = ""

    def advise(self, program: str) -> str:
        """Return the remedy for the user of a command, such as ``lab check``."""
        return self.remedy.format(program=program)


_PIPE = "| {program} -"
WORDS = {
    Gap.UNREADABLE: Words("the file cannot be read"),
    Gap.TEMPLATE: Words("the file is a template", remedy=f"pass the rendered manifests: COMMAND {_PIPE}"),
    Gap.NO_HEADER: Words("it lacks its apiVersion or kind", ("lacks its header", "lack their header")),
    Gap.BUILD_FAILED: Words(
        "the kustomization could not be built",
        remedy=f"pass a build with your flags or the network: kubectl kustomize FOLDER {_PIPE}",
    ),
    Gap.CHART_FAILED: Words("helm could not render the chart"),
    Gap.NOT_RENDERED: Words("it is not rendered without --render"),
    Gap.NOT_VALIDATED: Words("no version got as far as validating it", ("was never validated", "were never validated")),
    Gap.NO_VERDICT: Words("the request ended without a verdict", ("got no verdict", "got no verdict")),
    Gap.NO_DEFINITION: Words(
        "no CustomResourceDefinition of the input serves the kind",
        ("lacks its CRD", "lack their CRD"),
        "add this file to the input: kubectl get crds -o yaml > crds.yaml",
    ),
    Gap.DEFINITION_REFUSED: Words(
        "a version does not accept or serve its CustomResourceDefinition",
        ("has a CRD that is not served", "have a CRD that is not served"),
    ),
    Gap.DEFINITION_CONFLICT: Words(
        "copies of its CustomResourceDefinition differ, and none is nearest",
        ("has conflicting CRDs", "have conflicting CRDs"),
        "leave the wrong copy out with --exclude.",
    ),
    Gap.OTHER_NAMESPACE: Words(
        "-n selects another namespace", ("is in another namespace", "are in other namespaces"), "omit -n."
    ),
    Gap.ENCRYPTED: Words(
        "it is encrypted", ("is encrypted", "are encrypted"), f"pass the plain text: sops decrypt FILE {_PIPE}"
    ),
    Gap.PATCH: Words("it is a patch that no kustomization uses", ("is an unused patch", "are unused patches")),
    Gap.INCOMPLETE_BASE: Words(
        "it is not valid alone, and only a base or a test of something else",
        ("is an incomplete base", "are incomplete bases"),
    ),
    Gap.COMPONENT: Words("no kustomization of the input includes the component"),
    Gap.EMPTY: Words("it renders no object"),
    Gap.VALUES_FAILED: Words(
        "it does not render with these values alone", remedy="pass all values files to `lab check` with -f."
    ),
    Gap.VALUES_UNUSED: Words("it lies beside no chart", remedy="name the chart: lab check CHART -f FILE"),
    Gap.RELEASE: Words("a controller renders its chart", remedy=f"export each: helm get manifest RELEASE {_PIPE}"),
    Gap.GIT_SOURCE: Words(
        "Argo CD or Flux deploys it from another repository, or with settings of its own",
        remedy="pass what `argocd app manifests` or `flux build kustomization` prints.",
    ),
    Gap.OTHER_FORMAT: Words("it is no YAML or JSON file", remedy=f"pass the generated manifests: COMMAND {_PIPE}"),
    Gap.NOT_ENTERED: Words("the folder is hidden or a link", remedy="name each as an argument."),
    Gap.TOOL_SETTINGS: Words(
        "it has no metadata, as the settings of a tool", ("configures a tool", "configure a tool")
    ),
}
