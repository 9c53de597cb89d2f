"""Name what Argo CD, Flux or k3s would deploy beyond the objects of the input. The lab imitates none of them."""

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.manifest.workloads import Object, get_mapping
from labtools.fragments import walk_mappings
from labtools.gitops.repositories import Repositories
from labtools.reader.parts import ObjectPart
from labtools.unjudged.gaps import Gap, Unjudged

_RELEASES = (("helm.toolkit.fluxcd.io", "HelmRelease"), ("helm.cattle.io", "HelmChart"))
_APPLICATIONS = (("argoproj.io", "Application"), ("argoproj.io", "ApplicationSet"))
_FLUX_KUSTOMIZATION = ("kustomize.toolkit.fluxcd.io", "Kustomization")


def list_gaps(parts: Sequence[ObjectPart], paths: Sequence[str]) -> Iterator[Unjudged]:
    """Yield a part for each Helm release, and for each source that is not a directory of the input as it is written."""
    objects = [part for part in parts if part.gap is None]
    repositories = Repositories(paths)
    for part in objects:
        if part.value["kind"] == "GitRepository":
            repositories.add(part.value)
    for part in objects:
        is_application = part.group_kind in _APPLICATIONS
        if part.group_kind in _RELEASES or (is_application and _names_chart(get_mapping(part.value, "spec"))):
            yield replace(part.leave_unjudged(Gap.RELEASE), noun="Helm release")
        elif is_application or part.group_kind == _FLUX_KUSTOMIZATION:
            sources = repositories.add_sources(part.value, part.item.file)
            if not repositories.is_shown(sources, part.item.file):
                yield replace(part.leave_unjudged(Gap.GIT_SOURCE), noun="source")


def _names_chart(spec: Object) -> bool:
    return any("repoURL" in node and "chart" in node for node in walk_mappings(spec))
