"""Ask an API server which kinds it serves, and at which path."""

from __future__ import annotations

from urllib.parse import quote

from lab.core.model import JSON
from lab.kubernetes.kubectl import Kubectl, parse_object
from lab.manifest.workloads import get_group

REMOVED_GROUPS = ("extensions",)
"""The groups of Kubernetes that no supported release serves in any version."""


class Discovery:
    """What a server offers at the time of the first question about each API version."""

    def __init__(self, kubectl: Kubectl) -> None:
        self._kubectl = kubectl
        groups = parse_object(kubectl.raw("/apis"))["groups"]
        self._groups = {"", *REMOVED_GROUPS, *(group["name"] for group in groups)}
        self._versions = {"v1", *(version["groupVersion"] for group in groups for version in group["versions"])}
        self._resources: dict[str, dict[str, JSON]] = {}

    def has_group(self, obj: JSON) -> bool:
        """Return whether the server knows the API group of an object."""
        return get_group(obj) in self._groups

    def find_resource(self, api_version: str, kind: str) -> JSON | None:
        """Return the APIResource of a kind, or None if the server does not serve it in this version."""
        if api_version in self._versions and api_version not in self._resources:
            resources = parse_object(self._kubectl.raw(_locate(api_version)))["resources"]
            self._resources[api_version] = {entry["kind"]: entry for entry in resources if "/" not in entry["name"]}
        return self._resources.get(api_version, {}).get(kind)

    def find_path(self, obj: JSON, namespace: str) -> str | None:
        """Return the path at which an object is created, or None if its kind is not served."""
        resource = self.find_resource(obj["apiVersion"], obj["kind"])
        if resource is None:
            return None
        scope = f"/namespaces/{quote(namespace, safe='')}" if resource["namespaced"] else ""
        return f"{_locate(obj['apiVersion'])}{scope}/{resource['name']}"


def _locate(api_version: str) -> str:
    return f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
