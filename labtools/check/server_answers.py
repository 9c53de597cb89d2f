"""What one API server has answered about one object, and the line of JSON that stores it."""

import enum
import json
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field

from lab.core.model import JSON
from lab.kubernetes.client.replies import RejectionCause
from lab.kubernetes.client.responses import WARNING_PREFIX
from lab.manifest.workloads import get_mapping

NOT_SERVED = "Not served"
"""The type of the cause for an API version that a server does not have."""


class RequestOutcome(enum.StrEnum):
    """How far an object has come."""

    JUDGED = "judged"
    """The server has validated it. It is rejected if it has causes."""
    NOT_VALIDATED = "not validated"
    """The server does not serve its kind in this version, or cannot decode it."""
    UNDEFINED = "undefined"
    """Neither Kubernetes nor a definition in the input has its kind."""
    AMBIGUOUS = "ambiguous"
    """Several definitions are equally near, and disagree. It has the causes of all."""
    DEFINITION_REFUSED = "definition refused"
    FAILED = "failed"
    """The request ended without a verdict."""


@dataclass(frozen=True, slots=True, kw_only=True)
class ServerAnswer:
    """``causes`` are why kubectl would fail. With only unknown fields among them, the object is still ``stored``."""

    outcome: RequestOutcome = RequestOutcome.JUDGED
    status: int | None = None
    causes: tuple[RejectionCause, ...] = ()
    warnings: tuple[str, ...] = ()
    stored: JSON = field(default_factory=dict, repr=False)
    """Empty for a Secret, and for an object that exists in every cluster."""
    is_namespaced: bool = True

    @property
    def qos(self) -> str | None:
        qos = get_mapping(self.stored, "status").get("qosClass")
        return str(qos) if qos and self.stored.get("kind") == "Pod" else None


def format_answers(answers: Mapping[str, ServerAnswer]) -> str:
    """Return a line for each answer. It has the keys of the dry-run stage, and more."""
    lines = []
    for key, answer in answers.items():
        messages = [f"{WARNING_PREFIX}{text}" for text in answer.warnings]
        messages += [f"* {cause.text}" for cause in answer.causes]
        record = {
            "pod": key,
            "result": answer.outcome,
            "status": answer.status,
            "exit_status": 1 if answer.causes else 0,
            "stdout": json.dumps(answer.stored) if answer.stored else "",
            "stderr": "".join(f"{message}\n" for message in messages),
            "causes": list(map(asdict, answer.causes)),
            "warnings": answer.warnings,
            "namespaced": answer.is_namespaced,
        }
        lines.append(json.dumps(record) + "\n")
    return "".join(lines)


def parse_answers(text: str) -> dict[str, ServerAnswer]:
    """Return the answers that :func:`format_answers` has written, by their keys."""
    answers = {}
    for record in map(json.loads, text.splitlines()):
        answers[record["pod"]] = ServerAnswer(
            outcome=RequestOutcome(record["result"]),
            status=record["status"],
            causes=tuple(RejectionCause(**cause) for cause in record.get("causes", ())),
            warnings=tuple(record.get("warnings", ())),
            stored=json.loads(record["stdout"] or "{}"),
            is_namespaced=record.get("namespaced", True),
        )
    return answers
