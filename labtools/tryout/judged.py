"""Look up what the API servers have said about a workload, so that the pods need not ask again."""

from collections.abc import Mapping, Sequence
from dataclasses import replace

from lab.core.model import Cell
from lab.experiment.cases import OwnerRejection
from lab.experiment.model import Experiment
from lab.kubernetes.client.replies import RejectionCause
from lab.manifest.owners import is_partial
from lab.manifest.pods import make_pod_name
from lab.manifest.workloads import (
    CLUSTER_KINDS,
    NAMESPACED_KINDS,
    ContextObject,
    Workload,
    get_name,
)
from labtools.check.pods import POD
from labtools.check.server_answers import RequestOutcome, ServerAnswer
from labtools.pods.scope import cite

_VALIDATION = (RequestOutcome.JUDGED, RequestOutcome.NOT_VALIDATED)
_CLASS_FIELDS = {"PriorityClass": "priorityClassName", "RuntimeClass": "runtimeClassName"}


class VersionAnswers:
    """The answers of one version, by the keys of their objects."""

    def __init__(self, answers: Mapping[str, ServerAnswer]) -> None:
        self._answers = answers

    def find_rejection(self, workload: Workload) -> OwnerRejection | None:
        """Return why a workload is rejected. Its pod runs in a namespace of the lab, so its own does not count."""
        answer = self._answers.get(workload.key)
        if answer is None or answer.outcome not in _VALIDATION:
            return None
        reasons = [cause.text for cause in answer.causes if cause.field != "metadata.namespace"]
        is_served = answer.status is not None
        return OwnerRejection(reasons, spares_pod=is_served and is_partial(workload.owner)) if reasons else None

    def find_class(self, workload: Workload) -> str | None:
        answer = self._answers.get(workload.key if workload.is_pod else workload.key + POD)
        return answer.qos if answer else None

    def is_invalid(self, obj: ContextObject) -> bool:
        """Return whether a node could not create an object. It keeps only the name of its metadata."""
        answer = self._answers.get(obj.part_key)
        return answer is not None and answer.outcome in _VALIDATION and any(map(_is_kept, answer.causes))

    def hand_over(self, cell: Cell, experiment: Experiment, workloads: Sequence[Workload]) -> None:
        """Tell the stages of an experiment which workloads this version rejects."""
        for workload in workloads:
            case = experiment.cases[make_pod_name(workload)]
            if case.owner and (rejection := self.find_rejection(workload)):
                case.rejections[cell.version] = rejection


def _is_kept(cause: RejectionCause) -> bool:
    return cause.field == "metadata.name" or not cause.field.startswith("metadata.")


class Judged:
    """The answers of every version that has given any."""

    def __init__(self, cells: Sequence[Cell], by_version: Mapping[Cell, VersionAnswers]) -> None:
        self.cells = cells
        self.by_version = by_version

    def list_classes(self, workload: Workload) -> dict[Cell, str]:
        classes = {cell: answers.find_class(workload) for cell, answers in self.by_version.items()}
        return {cell: qos for cell, qos in classes.items() if qos}

    def is_rejected(self, workload: Workload) -> bool:
        return any(answers.find_rejection(workload) for answers in self.by_version.values())

    def drop_unused_classes(self, workload: Workload) -> Workload:
        """Return a workload without the rejected PriorityClasses and RuntimeClasses that its pod does not name."""
        named = [(kind, workload.spec.get(key)) for kind, key in _CLASS_FIELDS.items()]
        classes = workload.get_context(*CLUSTER_KINDS)
        unused = [obj for obj in classes if self._is_invalid(obj) and (obj["kind"], get_name(obj)) not in named]
        return replace(workload, context=tuple(obj for obj in workload.context if obj not in unused))

    def find_invalid_context(self, workload: Workload) -> str:
        """Name an object that must exist before a workload's pod, and that a version rejects."""
        context = workload.get_context(*NAMESPACED_KINDS, *CLUSTER_KINDS)
        return next((cite(obj) for obj in context if self._is_invalid(obj)), "")

    def _is_invalid(self, obj: ContextObject) -> bool:
        return any(answers.is_invalid(obj) for answers in self.by_version.values())
