"""Image references, normalized as the kubelet and containerd do."""

import re
from dataclasses import dataclass

from lab.core.model import UsageError

_COMPONENT = r"[a-z0-9]+(?:(?:[._]|__|-+)[a-z0-9]+)*"
_REGISTRY = re.compile(r"(?:[a-zA-Z0-9][a-zA-Z0-9.-]*|\[[0-9a-fA-F:]+\])(?::[0-9]+)?")
_IMAGE = re.compile(
    rf"({_COMPONENT}(?:/{_COMPONENT})*)(?::(\w[\w.-]{{0,127}}))?(?:@(sha256:[0-9a-f]{{64}}))?", re.ASCII
)
DEFAULT_REGISTRY = "docker.io"


@dataclass(frozen=True, slots=True)
class Reference:
    """A repository, including its registry, with either a tag or a digest."""

    repository: str
    tag: str = ""
    digest: str = ""

    @classmethod
    def parse(cls, text: str) -> Reference:
        """Parse the ``image`` field of a container, or raise UsageError. A digest overrides a tag."""
        registry, image = _split_registry(text)
        match = _IMAGE.fullmatch(image)
        if not match or not _REGISTRY.fullmatch(registry):
            raise UsageError(f"invalid image reference {text!r}: expected [REGISTRY/]name[:TAG][@sha256:DIGEST]")
        path, tag, digest = match.groups("")
        if registry in (DEFAULT_REGISTRY, f"index.{DEFAULT_REGISTRY}"):
            registry = DEFAULT_REGISTRY
            if "/" not in path:
                path = f"library/{path}"
        repository = f"{registry}/{path}"
        if digest:
            return cls(repository, digest=digest)
        return cls(repository, tag=tag or "latest")

    def __str__(self) -> str:
        if self.digest:
            return f"{self.repository}@{self.digest}"
        return f"{self.repository}:{self.tag}"


def _split_registry(text: str) -> tuple[str, str]:
    """Return the registry of a reference, and the rest."""
    first, slash, rest = text.partition("/")
    is_host = first == "localhost" or re.search("[.:A-Z]", first)
    if slash and is_host:
        return first, rest
    return DEFAULT_REGISTRY, text
