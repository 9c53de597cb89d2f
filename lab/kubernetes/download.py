"""Downloads release files, retries transient errors and verifies published checksums."""

from __future__ import annotations

import re
import time
from collections.abc import Callable
from pathlib import Path

import requests
from urllib3.exceptions import MaxRetryError

from lab.core.model import NodeError, ProviderRefusal
from lab.nodes.host import compute_sha256

RETRY_DELAYS_S = (1.0, 3.0, 9.0)
TRANSIENT_STATUSES = (408, 429, 500, 502, 503, 504)


class ChecksumError(ProviderRefusal):
    """A file differs from its published checksum. The run stops, because another source would hide the problem."""


def download_verified(url: str, checksums_url: str, target: Path, progress: Callable[[str], None]) -> None:
    """Download a file. ``checksums_url`` has either its SHA-256 alone or the output of sha256sum."""
    name = url.rpartition("/")[2]
    _download(checksums_url, target, progress)
    expected = _find_checksum(target.read_text("latin-1"), name)
    if expected is None:
        raise NodeError(f"{checksums_url} has no checksum for {name}")
    progress(f"downloading {url}")
    _download(url, target, progress)
    actual = compute_sha256(target)
    if actual != expected:
        target.unlink()
        raise ChecksumError(
            f"wrong checksum: {url} has SHA-256 {actual}, but {checksums_url} lists {expected}. "
            "The file was deleted; check your mirror or proxy, then try again"
        )


def _find_checksum(checksums: str, name: str) -> str | None:
    pattern = rf"^([0-9a-f]{{64}})(?: [ *]?{re.escape(name)})?\s*$"
    match = re.search(pattern, checksums, re.MULTILINE)
    return match[1] if match else None


def _download(url: str, target: Path, progress: Callable[[str], None]) -> None:
    for delay_s in (*RETRY_DELAYS_S, None):
        try:
            with requests.get(url, stream=True, timeout=(10, 60)) as response, target.open("wb") as file:
                response.raise_for_status()
                file.writelines(response.iter_content(1 << 20))
        except requests.RequestException as error:
            reason, is_transient = _classify(error)
            if delay_s is None or not is_transient:
                raise NodeError(f"{url} {reason}") from error
            progress(f"{url} {reason}; retrying in {delay_s:g} s")
            time.sleep(delay_s)
        else:
            return


def _classify(error: requests.RequestException) -> tuple[str, bool]:
    """Return the reason for a failure, and whether a retry may help."""
    if error.response is not None:
        status = error.response.status_code
        return f"returned {status}", status in TRANSIENT_STATUSES
    # No connection was established: the URL is invalid, or the network blocks the server.
    if isinstance(error, ValueError) or any(isinstance(cause, MaxRetryError) for cause in error.args):
        return f"cannot be reached ({type(error).__name__})", False
    return f"was interrupted ({type(error).__name__})", True
