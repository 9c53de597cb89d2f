"""Ask an API server which kinds it serves, and at which path."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass

from lab.core.model import JSON, CommandError
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.nodes.host import Deadline, wait_until
from labtools.check.threads import map_in_threads

SERVED_S = 120.0
_OPTIONAL_GROUPS = ("internal.apiserver.k8s.io", "lifecycle.k8s.io", "resource.k8s.io", "storagemigration.k8s.io")
"""In some releases, all versions of these groups are off by default, and a server then does not list them."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Resource:
    """Where the objects of a kind are created."""

    api_version: str
    plural: str
    is_namespaced: bool

    def locate(self, namespace: str = "") -> str:
        scope = f"/namespaces/{namespace}" if self.is_namespaced else ""
        return f"{locate_version(self.api_version)}{scope}/{self.plural}"


class Discovery:
    """What a server serves before the lab has created anything. ``documents`` are its responses by their path."""

    def __init__(self, documents: Mapping[str, JSON]) -> None:
        self.documents = documents
        self._groups = {group["name"] for group in documents["/apis"]["groups"]}
        self._resources: dict[tuple[str, str], Resource] = {}
        for document in documents.values():
            for entry in document.get("resources") or ():
                if "/" not in entry["name"]:
                    version = document["groupVersion"]
                    resource = Resource(api_version=version, plural=entry["name"], is_namespaced=entry["namespaced"])
                    self._resources[version, entry["kind"]] = resource

    @classmethod
    def read(cls, kubectl: Kubectl, check_alive: Callable[[], None] = lambda: None) -> Discovery:
        """Return what a server serves. It lists a new API version, such as one of k3s, a moment before that."""

        def get(path: str) -> JSON:
            def probe() -> tuple[JSON | None, str]:
                check_alive()
                try:
                    return parse_object(kubectl.raw(path)), ""
                except CommandError as error:
                    return None, str(error)

            return wait_until(f"the API server to serve {path}", probe, Deadline.after(SERVED_S), interval_s=0.2)

        documents = {path: get(path) for path in ("/version", "/api", "/apis")}
        versions = [version["groupVersion"] for group in documents["/apis"]["groups"] for version in group["versions"]]
        paths = list(map(locate_version, ["v1", *versions]))
        return cls(documents | dict(zip(paths, map_in_threads(get, paths), strict=True)))

    @property
    def served(self) -> frozenset[tuple[str, str]]:
        """Each API version with each of its kinds, such as ``("apps/v1", "Deployment")``."""
        return frozenset(self._resources)

    def is_built_in(self, group: str) -> bool:
        """Return whether a group is one of Kubernetes. The group of a CustomResourceDefinition must have a dot."""
        return "." not in group or group in self._groups or group in _OPTIONAL_GROUPS

    def list_versions(self, group: str, kind: str) -> list[str]:
        """Return the API versions that serve a kind of Kubernetes: in its group, or else where it has moved."""
        served = [version for version, served_kind in self._resources if served_kind == kind]
        return [version for version in served if version.rpartition("/")[0] == group] or served

    def find(self, api_version: str, kind: str) -> Resource | None:
        """Return the resource of a kind, or None if the server does not serve it in this version."""
        return self._resources.get((api_version, kind))


def locate_version(api_version: str) -> str:
    return f"/apis/{api_version}" if "/" in api_version else f"/api/{api_version}"
