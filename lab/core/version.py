"""Kubernetes versions: their syntax, and one order for releases, pre-releases, k3s and custom builds."""

import functools
import math
import re
from dataclasses import dataclass

import packaging.version

from lab.core.model import ParseError, UsageError

MINOR = re.compile(r"v?1\.(\d+)(?![0-9a-z])")
"""With ``fullmatch``, a minor version such as ``v1.36``. With ``match``, the start of any version."""
RELEASE = re.compile(r"v1\.\d+\.\d+")
RELEASE_OR_PRERELEASE = re.compile(rf"{RELEASE.pattern}(?:-(?:alpha|beta|rc)\.[0-9.]+)?")
_PARTS = re.compile(r"v?(\d+\.(\d+)\.\d+)(?:-(alpha|beta|rc)\.(\d+)(?:\.(\d+))?|-rc(\d+))?[^+]*(?:\+(.+))?")


def parse_minor(text: str) -> int:
    """Return 36 for ``1.36``, ``v1.36.3`` or ``v1.36.3-gke.1100``."""
    match = MINOR.match(text)
    if match is None:
        raise UsageError(f"{text!r} is not a Kubernetes version; use a version such as 1.36 or v1.36.3")
    return int(match[1])


@functools.total_ordering
@dataclass(frozen=True, slots=True)
class Version:
    """A version such as ``v1.36.5``, ``v1.37.0-rc.1`` or ``v1.36.5+k3s1``.

    k3s numbers its own release candidates, without a dot. ``v1.38.0-rc1+k3s1`` contains Kubernetes v1.38.0, so it
    sorts after ``v1.38.0-rc.2`` and directly before ``v1.38.0+k3s1``.
    """

    text: str
    minor: int
    plain: str
    """The version without the build metadata after ``+``."""
    upstream: str
    """The release of Kubernetes that it contains."""
    _order: tuple[packaging.version.Version, float]

    @classmethod
    @functools.lru_cache(maxsize=1024)
    def parse(cls, text: str) -> Version:
        match = _PARTS.fullmatch(text)
        if match is None:
            raise ParseError("not a Kubernetes version", text)
        release, minor, stage, number, commits, k3s_candidate, build = match.groups()
        order = release
        if stage:
            order += f"{stage}{number}"
        if commits:
            order += f".post{commits}"
        if build:
            words = re.findall("[A-Za-z0-9]+", build)
            order += "+" + ".".join(words)
        plain, _, _ = text.partition("+")
        upstream = f"v{release}" if k3s_candidate else plain
        candidate = int(k3s_candidate) if k3s_candidate else math.inf
        return cls(text, int(minor), plain, upstream, (packaging.version.Version(order), candidate))

    def __lt__(self, other: Version) -> bool:
        return self._order < other._order

    def __str__(self) -> str:
        return self.text


def rank_version(text: str) -> tuple[Version, bool]:
    """Return a sort key for a comparison. Builds of one version follow its release, and otherwise keep their order."""
    plain = Version.parse(text).plain
    return Version.parse(plain), text != plain
