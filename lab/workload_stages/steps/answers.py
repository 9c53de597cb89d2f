"""The answer to a step's action, and how it follows from the output of kubectl."""

import json
from collections.abc import Sequence
from dataclasses import dataclass

from lab.kubernetes.client.kubectl import require_response
from lab.nodes.host import Completed
from lab.preparation.masks.masking import Masker

UNSUPPORTED = ("no matches for kind", "field not declared in schema")
"""Responses of an API server that lacks a kind or a field. kubectl prints them without a status reason."""
NO_NAMESPACE = "Error from server (NotFound): namespaces "
"""The only refusal with the status 404. kubectl does not print the Status, whose details have the resource."""
MAX_OUTPUT_CHARS = 65536
NO_EFFECT = "no_effect"


@dataclass(frozen=True, slots=True, kw_only=True)
class ActionResult:
    """The exit status and output of kubectl. The defaults stand for an action that makes no API request."""

    exit: int = 0
    text: str = ""
    is_partial: bool = False
    """Whether some objects were rejected and others accepted."""
    has_no_effect: bool = False
    """Whether all objects were rejected."""
    command: Completed | None = None
    """The result of the command of an ``exec`` step, if it ran."""

    def serialize(self, masker: Masker) -> str:
        """Return the content of ``N-answer.json``. Output that is too long is masked, then cut and marked as such."""
        record: dict[str, object] = {"exit": self.exit, "text": masker.mask(self.text)}
        if self.has_no_effect:
            record[NO_EFFECT] = True
        if self.command:
            streams = {"stdout": self.command.stdout, "stderr": self.command.stderr}
            record["exit_code"] = self.command.exit_status
            record["cut"] = [name for name, text in streams.items() if len(text) > MAX_OUTPUT_CHARS]
            for name, text in streams.items():
                record[name] = masker.mask(text, MAX_OUTPUT_CHARS)
        return json.dumps(record) + "\n"


def combine_responses(completed: Sequence[Completed]) -> ActionResult:
    """Return the first rejection, or else the first response. Raise CommandError if kubectl itself failed."""
    if not completed:
        return ActionResult()
    for result in completed:
        if not any(text in result.stderr for text in (*UNSUPPORTED, NO_NAMESPACE)):
            require_response(result)
    rejections = [result for result in completed if result.exit_status != 0]
    first = rejections[0] if rejections else completed[0]
    is_partial = 0 < len(rejections) < len(completed)
    # One call can have several objects, and kubectl names each accepted one on standard output.
    has_no_effect = all(result.exit_status and not result.stdout for result in completed)
    return ActionResult(
        exit=first.exit_status, text=join_output(first), is_partial=is_partial, has_no_effect=has_no_effect
    )


def join_output(result: Completed) -> str:
    """Return both streams of a command on one line."""
    return " ".join((result.stdout + result.stderr).split())
