"""Read the stored server-side dry runs of the user's pods, and the lab's changes to those pods (substitutions)."""

import json
from contextlib import suppress
from dataclasses import dataclass, field

from lab.core.model import JSON, Raw
from lab.experiment.substitution.draft import Substituted
from lab.experiment.substitution.edited import EditedPod, SubstitutionEffect
from lab.experiment.substitution.records import format_record, read_effects
from lab.kubernetes.client.responses import list_warnings
from lab.stages.common.admissions.quota_records import read_quota_namespaces
from lab.stages.common.admissions.requests import format_rejection

ADMISSION_PREFIX = "admission-"
STATIC_PREFIX = "static-pod-"


@dataclass(frozen=True, slots=True, kw_only=True)
class Admission:
    """The stored result of submitting the user's unmodified pod in a server-side dry run.

    ``qos`` is the pod's QoS class, or None if the API server rejected the pod.
    """

    qos: str | None
    warnings: list[str]
    substitutions: list[str]
    """A sentence for each change that the lab made to the pod, as worded at the time of the measurement."""
    effects: dict[str, SubstitutionEffect] = field(default_factory=dict)
    dropped: list[str] = field(default_factory=list)
    """The pod's fields that the API server dropped. Empty in results from version 0.5.0 of the lab or earlier."""
    edited: EditedPod | None = None
    """The pod's spec before and after the lab's edits, such as a replaced image.

    The lab submits both specs as dry runs. The field is None if the API server rejected either.
    """
    replicas: JSON | None = None
    rollout: str = ""
    """A sentence on whether a rollout fits into the ResourceQuotas, if the pod belongs to a Deployment."""
    is_rollout_stuck: bool = False
    rejection: str = ""
    """The API server's reason, if it rejected the pod."""
    owner_rejection: str = ""
    """The API server's error for the pod's owner, such as its Deployment, or an empty string if there was none.

    After such an error, the lab runs the pod only if the owner's manifest is merely incomplete, like a Kustomize patch.
    """

    @property
    def admitted_pods(self) -> int | None:
        """How many replicas the API server admitted before it rejected one, or None if it rejected no replica."""
        return self.replicas["admitted"] if self.replicas and self.replicas["rejection"] else None

    @property
    def remarks(self) -> list[str]:
        """Sentences on API server warnings, dropped fields, and whether the replicas and a rollout fit the quotas."""
        lines = [f"API server warning: {text}" for text in self.warnings]
        if self.owner_rejection and self.qos:
            lines.append(
                f"only its pod was tried, as the API server rejects this partial manifest: {self.owner_rejection}"
            )
        if self.dropped:
            fields = ", ".join(self.dropped)
            lines.append(f"the API server dropped {fields}, as it does with the fields of a feature that is disabled")
        if self.replicas and (self.replicas["wanted"] > 1 or self.replicas["rejection"]):
            lines.append(_describe_replicas(self.replicas))
        if self.rollout and self.qos:
            lines.append(self.rollout)
        return lines


def _describe_replicas(replicas: JSON) -> str:
    wanted = replicas["wanted"]
    admitted = replicas["admitted"]
    line = f"{admitted} of {wanted} replicas fit"
    if replicas["rejection"]:
        return f"{line}: {replicas['rejection']}"
    if admitted < wanted:
        return f"{line}; no more were tried"
    return line


def read_admissions(raw: Raw) -> dict[str, Admission]:
    """Return the last stored dry run of each pod, by pod name, from the raw files ``admission-*``.

    Unreadable files are skipped, because no measured value depends on them.
    """
    admissions: dict[str, Admission] = {}
    rollouts: dict[str, str] = {}
    stuck: list[str] = []
    for quota_namespace in read_quota_namespaces(raw).values():
        rollouts |= {pod: result.text for pod, result in quota_namespace.rollouts.items()}
        stuck += quota_namespace.stuck
    files = sorted(name for name in raw if name.startswith(ADMISSION_PREFIX))
    for name in files:
        with suppress(ValueError, LookupError, TypeError, AttributeError):
            record = json.loads(raw[name])
            response = record["original"]
            # Only the first dry run of a pod creates its replicas.
            earlier = admissions.get(record["pod"])
            replicas = earlier.replicas if earlier else None
            admissions[record["pod"]] = Admission(
                qos=_read_qos(response),
                warnings=list_warnings(response["stderr"]),
                substitutions=list(record["substitutions"]),
                effects=read_effects(record),
                dropped=list(record.get("dropped", ())),
                edited=_read_edited(record),
                replicas=record.get("replicas", replicas),
                rollout=rollouts.get(record["pod"], ""),
                is_rollout_stuck=record["pod"] in stuck,
                rejection=_read_rejection(response),
                owner_rejection=_read_rejection(record.get("owner")),
            )
    return admissions


def _read_rejection(response: JSON | None) -> str:
    return format_rejection(response["stderr"]) if response and response["exit_status"] else ""


def _read_qos(response: JSON) -> str | None:
    if response["exit_status"]:
        return None
    qos: str = json.loads(response["stdout"])["status"]["qosClass"]
    return qos


def _read_edited(record: JSON) -> EditedPod | None:
    specs = {}
    for key in ("original", "substituted"):
        response = record.get(key)
        if not response or response["exit_status"]:
            return None
        pod = json.loads(response["stdout"])
        specs[key] = dict(pod["spec"])
    return EditedPod(original=specs["original"], substituted=specs["substituted"], effects=read_effects(record))


def format_static_pod(pod: Substituted) -> str:
    """Return the JSON that records a static pod's spec before and after the lab's changes.

    For other pods, the saved responses to their dry runs contain both specs. A static pod has no dry run, because it
    does not pass through admission.
    """
    record = {
        "pod": pod.pod["metadata"]["name"],
        **format_record(pod),
        "original": pod.original["spec"],
        "substituted": pod.pod["spec"],
    }
    return json.dumps(record, indent=1) + "\n"


def read_edited_pods(raw: Raw) -> dict[str, EditedPod]:
    """Return each pod's spec before and after the lab's changes, such as a replaced image, by pod name.

    Only static pods and pods that the API server accepted are included.
    """
    pods = {name: admission.edited for name, admission in read_admissions(raw).items() if admission.edited}
    for name in raw:
        if name.startswith(STATIC_PREFIX):
            with suppress(ValueError, LookupError, TypeError, AttributeError):
                record = json.loads(raw[name])
                original = dict(record["original"])
                substituted = dict(record["substituted"])
                pods[record["pod"]] = EditedPod(
                    original=original, substituted=substituted, effects=read_effects(record)
                )
    return pods


def format_substitutions(by_pod: dict[str, list[str]]) -> list[str]:
    """Return lines that list the lab's changes to pods, indented under titles like ``Substituted in web:``."""
    output = []
    for title, lines in group_substitutions(by_pod).items():
        output.append(title)
        output += [f"  {line}" for line in lines]
    return output


def group_substitutions(by_pod: dict[str, list[str]]) -> dict[str, list[str]]:
    """Group the descriptions of the lab's changes by the pods that they apply to.

    The keys are titles such as ``Substituted in web, db:`` or ``Substituted in all pods:``.
    """
    pods_by_line: dict[str, list[str]] = {}
    for name, lines in by_pod.items():
        for line in lines:
            pods_by_line.setdefault(line, []).append(name)
    groups: dict[str, list[str]] = {}
    for line, names in pods_by_line.items():
        is_in_all = len(names) > 1 and len(names) == len(by_pod)
        pods = "all pods" if is_in_all else ", ".join(names)
        groups.setdefault(f"Substituted in {pods}:", []).append(line)
    return groups
