"""Split an expanded template into its YAML documents, and tell which of them cannot contain a pod."""

from __future__ import annotations

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field

from lab.manifest.fragments import CREATES_PODS
from lab.manifest.templates.actions import ACTION, is_silent, join_actions, update_scopes
from lab.manifest.templates.chart import Location
from lab.manifest.templates.expansion import Line, is_at_margin

_TYPE = re.compile(r"[\"']?(kind|apiVersion)[\"']?:\s*(.*?)\s*(?:\s#.*)?$")
_HOLDERS = ("ConfigMap", "Secret")
"""These have no pod, unless a string in them has a manifest or the configuration of a runner."""
_KINDS_WITHOUT_PODS = {
    *_HOLDERS,
    "APIService",
    "BackendConfig",
    "ClusterRole",
    "ClusterRoleBinding",
    "CustomResourceDefinition",
    "EndpointSlice",
    "Endpoints",
    "FrontendConfig",
    "HorizontalPodAutoscaler",
    "Ingress",
    "IngressClass",
    "LimitRange",
    "ManagedCertificate",
    "Namespace",
    "NetworkPolicy",
    "PersistentVolume",
    "PersistentVolumeClaim",
    "PodDisruptionBudget",
    "PodMonitor",
    "PodMonitoring",
    "PodSecurityPolicy",
    "PriorityClass",
    "PrometheusRule",
    "ResourceQuota",
    "Role",
    "RoleBinding",
    "ScrapeConfig",
    "SecurityContextConstraints",
    "ServiceAccount",
    "ServiceMonitor",
    "StorageClass",
    "VerticalPodAutoscaler",
}
_GROUPS_WITHOUT_PODS = {
    "admissionregistration.k8s.io",
    "apiextensions.k8s.io",
    "autoscaling",
    "cert-manager.io",
    "cilium.io",
    "external-secrets.io",
    "flowcontrol.apiserver.k8s.io",
    "gateway.networking.k8s.io",
    "networking.istio.io",
    "networking.k8s.io",
    "node.k8s.io",
    "policy",
    "rbac.authorization.k8s.io",
    "route.openshift.io",
    "snapshot.storage.k8s.io",
    "storage.k8s.io",
    "traefik.containo.us",
    "traefik.io",
}


@dataclass
class Document:
    """A document of a template. It has several ``kinds`` or ``api_versions`` if conditions choose among them."""

    lines: list[Line] = field(default_factory=list)
    kinds: list[str] = field(default_factory=list)
    api_versions: list[str] = field(default_factory=list)
    scopes: tuple[str, ...] | None = None
    """The conditions around its first content, or None if it has no content."""
    has_unknown_text: bool = False
    """Whether an action prints at the left margin, where it can write a whole object."""

    @property
    def pod_kinds(self) -> list[str]:
        """The literal kinds that are not known to have no pod."""
        if self._has_group_without_pods():
            return []
        return [kind for kind in self.kinds if "{{" not in kind and not self._is_kind_without_pods(kind)]

    @property
    def may_contain_pod(self) -> bool:
        """Whether anything is unknown about its type, or that type may have a pod."""
        if self.scopes is None:
            return False
        if self.has_unknown_text or not self.kinds:
            return True
        if self._has_group_without_pods():
            return False
        if any(kind in _HOLDERS for kind in self.kinds) and any(CREATES_PODS.search(line.text) for line in self.lines):
            return True
        return not all(map(self._is_kind_without_pods, self.kinds))

    def _has_group_without_pods(self) -> bool:
        groups = {version.rpartition("/")[0] for version in self.api_versions}
        return bool(groups) and groups <= _GROUPS_WITHOUT_PODS

    def _is_kind_without_pods(self, kind: str) -> bool:
        # A Service of Knative has a pod template.
        is_core_service = kind == "Service" and set(self.api_versions) == {"v1"}
        return is_core_service or kind in _KINDS_WITHOUT_PODS


def may_contain_pod(text: str) -> bool:
    """Return whether a template outside of a chart may contain a pod."""
    lines = [Line(line, Location(""), number) for number, line in enumerate(join_actions(text).split("\n"))]
    return any(document.may_contain_pod for document in split_documents(lines))


def split_documents(lines: Sequence[Line]) -> Iterator[Document]:
    """Yield the documents of an expanded template."""
    document = Document()
    scopes: list[str] = []
    for line in lines:
        has_actions = "{{" in line.text
        literal = ACTION.sub("", line.text) if has_actions else line.text
        if has_actions:
            update_scopes(scopes, line.text)
        if literal.startswith("---"):
            yield document
            document = Document()
        elif not literal.lstrip().startswith("#"):
            _add_line(document, line, literal, scopes)
    yield document


def _add_line(document: Document, line: Line, literal: str, scopes: Sequence[str]) -> None:
    document.lines.append(line)
    printing = [match for match in ACTION.finditer(line.text) if not is_silent(match[1])]
    if document.scopes is None and (printing or literal.strip()):
        document.scopes = tuple(scopes)
    if any(is_at_margin(line.text[: match.start()], match[0]) for match in printing):
        document.has_unknown_text = True
    text = ACTION.sub(_keep_printing, line.text)
    if declaration := _TYPE.match(text):
        key, value = declaration.groups()
        values = document.kinds if key == "kind" else document.api_versions
        values.append(value.strip("\"'"))


def _keep_printing(match: re.Match[str]) -> str:
    return "" if is_silent(match[1]) else match[0]
