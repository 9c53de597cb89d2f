"""A response of the API server, with its HTTP status and the text that kubectl prints for it."""

from __future__ import annotations

import re
from dataclasses import dataclass
from http import HTTPStatus

from lab.core.formatting import keep_end
from lab.core.model import CommandError
from lab.nodes.host import Completed

LOG_STATUS = "--vmodule=round_trippers=6"
"""With this flag, kubectl logs the method, the URL and the status of each request, and no body."""
_LOG_LINE = re.compile(r"^I\d{4} [\d:.]+ +\d+ round_trippers\.go:\d+\] (.*)\n?", re.MULTILINE)
_POST_STATUS = re.compile(r'POST"? \S+ (?:status=")?(\d{3}) ')
"""Kubernetes 1.33 has changed the line from plain to structured logging."""
_NO_VERDICT = (HTTPStatus.NOT_FOUND, HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)


@dataclass(frozen=True, slots=True, kw_only=True)
class Response(Completed):
    """``status`` is None if no response has arrived."""

    status: int | None

    @classmethod
    def from_kubectl(cls, result: Completed) -> Response:
        """Take the status from the log of a POST request. If kubectl has repeated it, the last one counts."""
        matches = map(_POST_STATUS.search, _LOG_LINE.findall(result.stderr))
        statuses = [int(match[1]) for match in matches if match]
        return cls(
            status=statuses[-1] if statuses else None,
            exit_status=result.exit_status,
            stdout=result.stdout,
            stderr=_LOG_LINE.sub("", result.stderr),
            seconds=result.seconds,
        )

    @property
    def is_rejection(self) -> bool:
        """Whether the API server has judged the object and refuses it. An admission policy chooses its own status."""
        return self.status is not None and 400 <= self.status < 500 and self.status not in _NO_VERDICT

    def require_verdict(self) -> Response:
        """Raise CommandError unless the API server has accepted or rejected the object."""
        if self.exit_status and not self.is_rejection:
            status = f"HTTP status {self.status}" if self.status else "no response"
            raise CommandError(f"the API server gave no verdict ({status}): {keep_end(self.stderr.strip(), 400)}")
        return self
