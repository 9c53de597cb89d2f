"""A response of the API server, with its HTTP status and the text that kubectl prints for it."""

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
WARNING_PREFIX = "Warning: "
_SUBJECT = re.compile(
    r'^(Error from server \(\w+\): )?(error when creating "STDIN": )?((The )?[\w.]+ "[^"]*" is \w+:\s)?'
)
_NO_VERDICT = (HTTPStatus.NOT_FOUND, HTTPStatus.REQUEST_TIMEOUT, HTTPStatus.TOO_MANY_REQUESTS)
_SERVER_ERROR = re.compile(
    r"^(?:Error from server(?: \((?P<reason>\w+)\))?|(?P<invalid>The .* is invalid))", re.MULTILINE
)
"""How kubectl prints a Status. It has a form of its own for the reason Invalid."""
_STATUS_BY_REASON = {
    "BadRequest": HTTPStatus.BAD_REQUEST,
    "Forbidden": HTTPStatus.FORBIDDEN,
    "NotFound": HTTPStatus.NOT_FOUND,
    "AlreadyExists": HTTPStatus.CONFLICT,
    "RequestEntityTooLarge": HTTPStatus.REQUEST_ENTITY_TOO_LARGE,
    "Invalid": HTTPStatus.UNPROCESSABLE_ENTITY,
}
"""The values of ``StatusReason`` that are about the object, with their codes in apimachinery's meta/v1/types.go."""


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
        """Whether the API server has judged the object and refuses it."""
        return is_rejection(self.status)

    def require_verdict(self) -> Response:
        """Raise CommandError unless the API server has accepted or rejected the object."""
        if self.exit_status and not self.is_rejection:
            status = f"HTTP status {self.status}" if self.status else "no response"
            raise CommandError(f"the API server gave no verdict ({status}): {keep_end(self.stderr.strip(), 400)}")
        return self


def is_rejection(status: int | None) -> bool:
    """Return whether an HTTP status is a refusal of the object. An admission policy chooses its own status."""
    return status is not None and 400 <= status < 500 and status not in _NO_VERDICT


def list_error_statuses(text: str) -> list[HTTPStatus]:
    """Return the HTTP status of each error of the API server in the output of a kubectl that logs no statuses.

    An error whose reason is missing or not about the object, such as a timeout, counts as status 500.
    """
    reasons = ["Invalid" if match["invalid"] else match["reason"] for match in _SERVER_ERROR.finditer(text)]
    return [_STATUS_BY_REASON.get(reason, HTTPStatus.INTERNAL_SERVER_ERROR) for reason in reasons]


def list_reasons(text: str) -> list[str]:
    lines = [line.strip() for line in text.splitlines() if not line.startswith(WARNING_PREFIX)]
    message = "\n".join(line for line in lines if line)
    reasons = _SUBJECT.sub("", message)
    # kubectl lists several reasons as bullets, each at the start of a line. One without a field keeps its colon.
    return [reason.replace("\n", " ").removeprefix(": ") for reason in reasons.removeprefix("* ").split("\n* ")]


def list_warnings(text: str) -> list[str]:
    """Return the API server's warnings in kubectl's error output."""
    return [line.removeprefix(WARNING_PREFIX) for line in text.splitlines() if line.startswith(WARNING_PREFIX)]
