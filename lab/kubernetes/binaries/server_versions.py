"""Chooses the release whose API server answers for a version, as a user types it or as a cluster prints it."""

from pathlib import Path

from lab.core.model import NodeError, UsageError
from lab.core.version import MINOR
from lab.kubernetes.binaries.releases import (
    API_SERVER,
    KUBERNETES,
    LookupFailure,
    Progress,
    Releases,
    complete_version,
    fetch_newest_patch,
    find_version,
    remove_vendor_suffix,
)

FIRST_RELIABLE_MINOR = 25
"""From this minor version on, an API server reports unknown fields."""


def choose_release(text: str, releases: Releases, note: Progress) -> str:
    """Return the version of a cell. ``note`` is told of a choice that the user cannot predict."""
    if "/" in text:
        # A complete build gets the version that it has in `lab run`.
        is_complete = all(Path(text, name).is_file() for name in KUBERNETES.components)
        return releases.register_build(Path(text), KUBERNETES if is_complete else API_SERVER)
    version = complete_version(text, "upstream")
    if MINOR.fullmatch(version):
        return _choose_patch(version, releases, note)
    return find_version(remove_vendor_suffix(text, note))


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
