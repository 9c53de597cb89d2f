"""What the API server replies to an object, as typed fields."""

import json
import re
from collections.abc import Iterable
from contextlib import suppress
from dataclasses import dataclass, field
from http import HTTPStatus

from lab.core.formatting import keep_end
from lab.core.model import JSON
from lab.kubernetes.client.responses import Response, is_rejection, list_reasons, list_warnings
from lab.rules.messages import STRICT_ERRORS

REQUIRED = "Required value"
UNKNOWN_FIELD = "Unknown field"
_TYPES = {
    "FieldValueRequired": REQUIRED,
    "FieldValueInvalid": "Invalid value",
    "FieldValueTypeInvalid": "Invalid value",
    "FieldValueNotSupported": "Unsupported value",
    "FieldValueDuplicate": "Duplicate value",
    "FieldValueForbidden": "Forbidden",
    "FieldValueNotFound": "Not found",
    "FieldValueTooLong": "Too long",
    "FieldValueTooMany": "Too many",
}
"""The words in which the API server prints the type of a cause (``ErrorType`` in its package ``field``)."""
_PRINTED_CAUSE = re.compile(rf"(?P<field>[^\s\[]*(?:\[[^]]*\][^\s\[]*)*): (?P<type>{'|'.join(_TYPES.values())})")
_SUBJECT = re.compile(r'^[\w.]+ "[^"]*" is \w+: ')


@dataclass(frozen=True, slots=True, kw_only=True)
class RejectionCause:
    """One reason for a rejection, with kubectl's ``text``. ``field`` is empty if it is about the whole object."""

    field: str = ""
    type: str
    text: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Reply:
    """``status`` is None if no response has arrived. An unknown field is among the ``causes``, as it is for kubectl."""

    status: int | None
    causes: tuple[RejectionCause, ...] = ()
    warnings: tuple[str, ...] = ()
    stored: JSON = field(default_factory=dict, repr=False)

    @classmethod
    def from_http(cls, status: int, body: str, warnings: Iterable[str]) -> Reply:
        if status < HTTPStatus.MULTIPLE_CHOICES:
            return cls._build(status, (), warnings, json.loads(body))
        return cls._build(status, _read_status(status, body), warnings, {})

    @classmethod
    def from_kubectl(cls, response: Response) -> Reply:
        """Read what kubectl prints for a response. Over SSH, the Status itself is not available."""
        warnings = list_warnings(response.stderr)
        if not response.exit_status:
            return cls._build(response.status, (), warnings, json.loads(response.stdout))
        causes = [_parse_cause(text, response.status) for text in list_reasons(response.stderr)]
        return cls._build(response.status, causes, warnings, {})

    @classmethod
    def _build(
        cls, status: int | None, causes: Iterable[RejectionCause], warnings: Iterable[str], stored: JSON
    ) -> Reply:
        """The API server validates a map in any order, so the causes are sorted."""
        found = set() if status == HTTPStatus.CONFLICT else set(causes)
        others = []
        for warning in warnings:
            if warning.startswith(STRICT_ERRORS):
                _, _, quoted = warning.partition('"')
                found.add(RejectionCause(field=quoted.removesuffix('"'), type=UNKNOWN_FIELD, text=warning))
            else:
                others.append(warning)
        ordered = sorted(found, key=lambda cause: cause.text)
        return cls(status=status, causes=tuple(ordered), warnings=tuple(others), stored=stored)

    @property
    def is_accepted(self) -> bool:
        """The API server looks for an object of the same name only after it has admitted the new one."""
        return bool(self.stored) or self.status == HTTPStatus.CONFLICT

    @property
    def is_rejection(self) -> bool:
        """Whether the API server has judged the object and refuses it."""
        return not self.is_accepted and is_rejection(self.status)

    def describe(self) -> str:
        status = f"HTTP status {self.status}" if self.status else "no response"
        return "; ".join([status, *(cause.text for cause in self.causes)])


def _read_status(status: int, body: str) -> list[RejectionCause]:
    with suppress(ValueError, LookupError, TypeError):
        document = json.loads(body)
        entries = document.get("details", {}).get("causes") if status == HTTPStatus.UNPROCESSABLE_ENTITY else None
        if entries:
            return [_read_cause(entry, status) for entry in entries]
        return [RejectionCause(type=_name_status(status), text=_SUBJECT.sub("", document["message"]))]
    return [RejectionCause(type=_name_status(status), text=keep_end(body.strip(), 400))]


def _read_cause(entry: JSON, status: int) -> RejectionCause:
    """The refusal of an admission policy is about no field, and a rule of a definition can be about ``<nil>``."""
    if not entry.get("field"):
        return RejectionCause(type=_name_status(status), text=entry["message"])
    kind = _TYPES.get(entry.get("reason", ""), "Invalid value")
    return RejectionCause(field=entry["field"], type=kind, text=f"{entry['field']}: {entry['message']}")


def _parse_cause(text: str, status: int | None) -> RejectionCause:
    match = _PRINTED_CAUSE.match(text) if status == HTTPStatus.UNPROCESSABLE_ENTITY else None
    if match is None:
        return RejectionCause(type=_name_status(status), text=text)
    return RejectionCause(field=match["field"], type=match["type"], text=text)


def _name_status(status: int | None) -> str:
    return f"Status {status}"
