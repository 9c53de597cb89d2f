"""Chooses the release whose API server answers for a version, as a user types it or as a cluster prints it."""

from __future__ import annotations

import re
from pathlib import Path

from lab.core.model import VERSION_PATTERN, NodeError, UsageError
from lab.core.version import MINOR, RELEASE
from lab.kubernetes.releases import (
    API_SERVER,
    KUBERNETES,
    LookupFailure,
    Progress,
    Releases,
    complete_version,
    fetch_newest_patch,
    find_version,
)

FIRST_RELIABLE_MINOR = 25
"""From this minor version on, an API server reports unknown fields."""

_VENDOR_VERSION = re.compile(
    rf"({RELEASE.pattern}(?:-(?:alpha|beta|rc)\.\d+)?)"
    r"(?:(?:-rc\d+)?\+\w|-(?!alpha|beta|rc)[a-z]{2})[\w.+-]*"
)
"""A release with a suffix such as ``-eks-2d5f260`` or ``+k3s1``. A range or a mistyped pre-release does not match."""


def choose_release(text: str, releases: Releases, note: Progress) -> str:
    """Return the version of a cell. ``note`` is told of a choice that the user cannot predict."""
    if "/" in text:
        return _register_folder(Path(text), releases)
    version = complete_version(text, "upstream")
    if MINOR.fullmatch(version):
        return _choose_patch(version, releases, note)
    is_upstream = VERSION_PATTERN.fullmatch(version) and "+k3s" not in version
    if not is_upstream and (match := _VENDOR_VERSION.fullmatch(version)):
        note(f"{text}: the upstream release {match[1]} stands for it, without the vendor's patches and settings")
        return find_version(match[1])
    return find_version(text)


def _register_folder(folder: Path, releases: Releases) -> str:
    """A complete build gets the version that it has in `lab run`."""
    is_complete = all((folder / name).is_file() for name in KUBERNETES.components)
    return releases.register_build(folder, KUBERNETES if is_complete else API_SERVER)


def _choose_patch(minor: str, releases: Releases, note: Progress) -> str:
    local = releases.find_local_patch(minor)
    try:
        return fetch_newest_patch(minor, has_other_source=local is not None)
    except UsageError as error:
        if local:
            note(f"{minor}: using {local}, the newest on this machine, because the release server did not name one")
            return local
        if isinstance(error, LookupFailure):
            raise NodeError(str(error)) from error
        raise
