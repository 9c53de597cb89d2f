"""Image references, normalized as the kubelet and containerd do."""

from __future__ import annotations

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
        registry, slash, image = text.partition("/")
        if not slash or not (registry == "localhost" or re.search("[.:A-Z]", registry)):
            registry, image = DEFAULT_REGISTRY, text
        match = _IMAGE.fullmatch(image)
        if not match or not _REGISTRY.fullmatch(registry):
            raise UsageError(f"invalid image reference {text!r}: expected [REGISTRY/]name[:TAG][@sha256:DIGEST]")
        path, tag, digest = match.groups("")
        if registry in (DEFAULT_REGISTRY, f"index.{DEFAULT_REGISTRY}"):
            registry, path = DEFAULT_REGISTRY, path if "/" in path else f"library/{path}"
        return cls(f"{registry}/{path}", "" if digest else tag or "latest", digest)

    def __str__(self) -> str:
        return f"{self.repository}@{self.digest}" if self.digest else f"{self.repository}:{self.tag}"
