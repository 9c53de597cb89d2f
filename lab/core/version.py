"""Versions of Kubernetes: one order for releases, pre-releases, k3s and builds of one's own."""

from __future__ import annotations

import functools
import re
from dataclasses import dataclass

from packaging import version as packaging

from lab.core.model import ParseError

_FORM = re.compile(r"v?(\d+\.(\d+)\.\d+)(?:-(alpha|beta|rc)\.(\d+)(?:\.(\d+))?)?([^+]*)(?:\+(.+))?")


@functools.total_ordering
@dataclass(frozen=True, slots=True)
class Version:
    """``v1.36.5``, ``v1.37.0-rc.1``, ``v1.36.5+k3s1``, as people and components write it."""

    text: str
    minor: int
    plain: str
    """Without what follows the ``+``, which is k3s's own or says which build it is."""
    _order: packaging.Version

    @classmethod
    @functools.lru_cache(maxsize=1024)
    def parse(cls, text: str) -> Version:
        """ParseError when it does not begin like a version."""
        match = _FORM.fullmatch(text)
        if match is None:
            raise ParseError("not a version of Kubernetes", text)
        release, minor, stage, number, commits, _, build = match.groups()
        order = release + (f"{stage[0] if stage != 'rc' else stage}{number}" if stage else "")
        order += f".post{commits}" if commits else ""
        order += f"+{'.'.join(re.findall('[A-Za-z0-9]+', build))}" if build else ""
        return cls(text, int(minor), text.partition("+")[0], packaging.Version(order))

    def __lt__(self, other: Version) -> bool:
        return self._order < other._order

    def __str__(self) -> str:
        return self.text
