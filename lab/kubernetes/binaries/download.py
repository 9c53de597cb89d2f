"""Downloads release files, retries transient errors and verifies published checksums.

A failed connection may be a passing fault, or the machine may have no internet access. To reach another source sooner,
such as a build, a server first has to answer once, within ``FIRST_ANSWER_S``. If it does, its downloads get all
retries. If not, this command takes the other source. A file without another source always gets all retries.
"""

import math
import re
import ssl
import time
from collections.abc import Callable
from concurrent.futures import Future, wait
from functools import partial
from pathlib import Path
from threading import Thread
from urllib.parse import urlsplit

import requests

from lab.core.model import NodeError, ProviderRefusal
from lab.nodes import https
from lab.nodes.host import compute_sha256

RETRY_DELAYS_S: tuple[float, ...] = (0.5, 1.0, 2.0, 3.0, 9.0)
TRANSIENT_STATUSES = (408, 429, 500, 502, 503, 504)
CONNECT_S = 10.0
READ_S = 60.0
FIRST_ANSWER_S = 7.0
"""The official releases are on two servers, so a machine without internet access loses twice this time."""
FIRST_CONNECT_S = 3.0
"""Leaves time for a second connection if the first one hangs."""

FIRST_CONTACTS: dict[str, str | None] = {}
"""For each server that this command has contacted, why it did not answer; None if it did."""


class ChecksumError(ProviderRefusal):
    """A file differs from its published checksum. The run stops, because another source would hide the problem."""


class DownloadError(NodeError):
    """A request has failed. ``status`` is that of the response, or None if there was no complete one."""

    def __init__(self, text: str, status: int | None = None) -> None:
        super().__init__(text)
        self.status = status


class Downloader:
    """A client for release servers. Its methods raise DownloadError if a request fails."""

    def __init__(self, progress: Callable[[str], None] = lambda _: None, *, has_other_source: bool = False) -> None:
        self._progress = progress
        self._has_other_source = has_other_source
        # As an attribute, it also reaches a child process that is spawned instead of forked.
        self._first_contacts = FIRST_CONTACTS

    def require_server(self, url: str) -> None:
        """Raise unless the server of a URL has answered, with any status. Only the first call for it sends requests."""
        server = urlsplit(url).netloc
        if server not in self._first_contacts:
            self._first_contacts[server] = _make_first_contact(url)
        if reason := self._first_contacts[server]:
            raise DownloadError(f"{url} cannot be reached: {reason}")

    def require_file(self, url: str) -> None:
        self._retry(url, partial(_request, "HEAD", url))

    def fetch_text(self, url: str) -> str:
        return self._retry(url, partial(_request, "GET", url)).decode("latin-1")

    def fetch_verified(self, url: str, checksums_url: str, target: Path) -> None:
        """Download a file, unless ``target`` already has its checksum.

        ``checksums_url`` has either the SHA-256 alone or the output of sha256sum.
        """
        name = url.rpartition("/")[2]
        checksums = self.fetch_text(checksums_url)
        pattern = rf"^([0-9a-f]{{64}})(?: [ *]?{re.escape(name)})?\s*$"
        match = re.search(pattern, checksums, re.MULTILINE)
        expected = match[1] if match else None
        if expected is None:
            raise DownloadError(f"{checksums_url} has no checksum for {name}")
        if target.exists() and compute_sha256(target) == expected:
            return
        # It may be a hard link to a file that is in use.
        target.unlink(missing_ok=True)
        self._progress(f"downloading {url}")
        self._retry(url, partial(_save, url, target))
        actual = compute_sha256(target)
        if actual != expected:
            target.unlink()
            raise ChecksumError(
                f"wrong checksum: {url} has SHA-256 {actual}, but {checksums_url} lists {expected}. "
                "The file was deleted; check your mirror or proxy, then try again"
            )

    def _retry[T](self, url: str, request: Callable[[], T]) -> T:
        if self._has_other_source:
            self.require_server(url)
        delays_s = iter(RETRY_DELAYS_S)
        while True:
            try:
                return request()
            except requests.RequestException as error:
                failure = _convert_error(url, error)
                delay_s = next(delays_s, None)
                if delay_s is None or not _is_transient(error):
                    raise failure from error
            self._progress(f"{failure}; retrying in {delay_s:g} s")
            time.sleep(delay_s)


def _request(method: str, url: str) -> bytes:
    with https.open_session() as session:
        response = session.request(method, url, timeout=(CONNECT_S, READ_S))
    response.raise_for_status()
    return response.content


def _save(url: str, target: Path) -> None:
    with https.open_session() as session, session.get(url, stream=True, timeout=(CONNECT_S, READ_S)) as response:
        response.raise_for_status()
        with target.open("wb") as file:
            file.writelines(response.iter_content(1 << 20))


def _make_first_contact(url: str) -> str | None:
    """Return why a server has not answered within FIRST_ANSWER_S, or None if it has."""
    deadline = time.monotonic() + FIRST_ANSWER_S
    delays_s = iter(RETRY_DELAYS_S)
    while True:
        # The timeouts of requests do not cover the lookup of a name, and start again for each of its addresses.
        outcome: Future[Exception | None] = Future()
        Thread(target=_send_probe, args=(url, outcome), daemon=True).start()
        if not wait([outcome], deadline - time.monotonic()).done:
            return f"no answer within {FIRST_ANSWER_S:g} s"
        error = outcome.result()
        if error is None:
            return None
        delay_s = next(delays_s, math.inf)
        if time.monotonic() + delay_s >= deadline or not _is_transient(error):
            return https.explain_failure(error)
        time.sleep(delay_s)


def _send_probe(url: str, outcome: Future[Exception | None]) -> None:
    """A release server may redirect to another host for its files, and a firewall may block only that one."""
    try:
        with https.open_session() as session:
            session.head(url, timeout=(FIRST_CONNECT_S, FIRST_ANSWER_S), allow_redirects=True)
    except Exception as error:
        outcome.set_result(error)
    else:
        outcome.set_result(None)


def _convert_error(url: str, error: requests.RequestException) -> DownloadError:
    if isinstance(error, requests.HTTPError) and error.response is not None:
        status = error.response.status_code
        return DownloadError(f"{url} returned {status}", status)
    return DownloadError(f"{url} failed: {https.explain_failure(error)}")


def _is_transient(error: Exception) -> bool:
    """Whether a retry may help. It does not with an invalid URL or an untrusted certificate."""
    if isinstance(error, requests.HTTPError) and error.response is not None:
        return error.response.status_code in TRANSIENT_STATUSES
    if isinstance(https.find_cause(error), ssl.SSLCertVerificationError):
        return False
    return isinstance(error, requests.RequestException) and not isinstance(error, ValueError)
