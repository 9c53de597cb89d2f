"""Split a template into its YAML documents, and tell which of them cannot contain a pod."""

import fnmatch
import functools
import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass, field
from typing import NamedTuple

from labtools.fragments import has_sign_of_pods
from labtools.helm.actions import ACTION, CACHED_LINES, is_silent, join_actions, update_controls

_TYPE = re.compile(r"[\"']?(kind|apiVersion)[\"']?:\s*(.*?)\s*(?:\s#.*)?$")
_NAME = re.compile(r"^metadata:(?:\s*\n(?:(?:[ {].*)?\n)*?  name: *(.*)| *\{ *name: *([\w.-]+) *[,}])", re.MULTILINE)
_FOREIGN_INCLUDE = re.compile(r"^(?:\{%[-+]?\s*(?:include|call|extends|block)\b|<%=)", re.MULTILINE)
"""With these, Jinja and ERB print other text at the left margin."""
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


class _Content(NamedTuple):
    """What a line adds to a document. ``literal`` is the line without its actions."""

    literal: str
    has_output: bool
    declaration: re.Match[str] | None = None
    """Its ``kind`` or ``apiVersion``."""


@dataclass
class Document:
    """A document of a template. It has several ``kinds`` or ``api_versions`` if conditions choose among them."""

    start: int = 0
    """The index of its first line in the template."""
    lines: list[str] = field(default_factory=list)
    kinds: list[str] = field(default_factory=list)
    api_versions: list[str] = field(default_factory=list)
    controls: tuple[str, ...] | None = None
    """The conditions around its first content, or None if it has no content."""
    has_body: bool = False
    """Whether indented text follows its kind."""

    def has_line(self, index: int) -> bool:
        return self.start <= index < self.start + len(self.lines)

    def may_render(self, kind: str, name: str) -> bool:
        """Return whether an object may be its output. An action in its kind or name stands for any text."""
        written = _NAME.search("\n".join(self.lines))
        has_name = written is None or _may_print(written[1] or written[2] or "", name)
        return has_name and any(_may_print(written_kind, kind) for written_kind in self.kinds)

    @property
    def pod_kinds(self) -> list[str]:
        return [kind for kind in self.kinds if "{{" not in kind and not self._is_kind_without_pods(kind)]

    @property
    def may_contain_pod(self) -> bool:
        """Whether its type is unknown or may have a pod. An action in it counts as a part of that object."""
        if self.controls is None:
            return False
        if not self.kinds:
            return True
        groups = {version.rpartition("/")[0] for version in self.api_versions}
        if groups and groups <= _GROUPS_WITHOUT_PODS:
            return False
        if any(kind in _HOLDERS for kind in self.kinds) and has_sign_of_pods("\n".join(self.lines)):
            return True
        return not all(map(self._is_kind_without_pods, self.kinds))

    def _is_kind_without_pods(self, kind: str) -> bool:
        # A Service of Knative has a pod template.
        is_core_service = kind == "Service" and set(self.api_versions) == {"v1"}
        return is_core_service or kind in _KINDS_WITHOUT_PODS


def _may_print(written: str, value: str) -> bool:
    scalar = ACTION.sub("*", written).partition(" #")[0].strip().strip("\"'")
    # Text between two actions may be a branch that is not taken.
    pattern = re.sub(r"\*.*\*", "*", scalar) if re.search(r"\b(?:if|with|range)\b", written) else scalar
    return fnmatch.fnmatchcase(value, pattern or "*")


def may_contain_pod(text: str) -> bool:
    if _FOREIGN_INCLUDE.search(text):
        return True
    return any(document.may_contain_pod for document in split_documents(join_actions(text)))


def split_documents(text: str) -> Iterator[Document]:
    """Yield the documents of a template whose actions were joined."""
    document = Document()
    controls: list[str] = []
    for index, line in enumerate(text.split("\n")):
        if document.has_body and line.startswith(" ") and "{{" not in line:
            # Such a line, as most are, tells nothing new about its document.
            document.lines.append(line)
            continue
        content = _read_content(line)
        update_controls(controls, line)
        if content.literal.startswith("---") or _starts_alternative(document, content.literal):
            yield document
            document = Document(start=index)
        document.lines.append(line)
        if content.has_output and not any(control.startswith("define") for control in controls):
            _add_content(document, content, controls)
    yield document


def _starts_alternative(document: Document, literal: str) -> bool:
    """Return whether a further object starts. The branches of a condition need no separator between theirs."""
    declaration = _TYPE.match(literal) if document.has_body else None
    return declaration is not None and (declaration[1] == "kind" or bool(document.api_versions))


@functools.lru_cache(CACHED_LINES)
def _read_content(text: str) -> _Content:
    has_actions = "{{" in text
    literal = ACTION.sub("", text) if has_actions else text
    if literal.lstrip().startswith(("#", "---")):
        return _Content(literal, has_output=False)
    has_literal = bool(literal.strip())
    if not has_actions:
        return _Content(literal, has_output=has_literal, declaration=_TYPE.match(text))
    printing = [match for match in ACTION.finditer(text) if not is_silent(match[1])]
    if not has_literal:
        # Alone in a line, this only validates a value.
        printing = [match for match in printing if not match[1].startswith("required ") or "|" in match[1]]
    may_declare = "kind" in literal or "apiVersion" in literal
    declaration = _TYPE.match(ACTION.sub(_keep_printing, text)) if may_declare else None
    return _Content(literal, has_literal or bool(printing), declaration)


def _add_content(document: Document, content: _Content, controls: Sequence[str]) -> None:
    if document.controls is None:
        document.controls = tuple(controls)
    if document.kinds and content.literal.startswith(" ") and not content.literal.isspace():
        document.has_body = True
    if content.declaration:
        key, value = content.declaration.groups()
        values = document.kinds if key == "kind" else document.api_versions
        values.append(value.strip("\"'"))


def _keep_printing(match: re.Match[str]) -> str:
    return "" if is_silent(match[1]) else match[0]
