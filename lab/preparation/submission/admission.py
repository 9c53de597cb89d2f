"""Have the API server judge a pod as written, and verify that the substituted pod is equivalent."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import asdict, dataclass, field, replace
from typing import TypeVar

from lab.core.model import JSON, NodeError, Raw
from lab.experiment.cases import Case, OwnerRejection
from lab.experiment.substitution.draft import Substituted
from lab.experiment.substitution.edited import EditedPod, SubstitutionEffect
from lab.experiment.substitution.records import format_record, read_effects
from lab.experiment.substitution.table import NO_SCHEDULER
from lab.kubernetes.client.kubectl import Kubectl, parse_object, require_response
from lab.kubernetes.client.responses import WARNING_PREFIX, list_reasons, list_warnings
from lab.manifest.controllers import add_revision, build_claims
from lab.manifest.owners import is_job
from lab.nodes.host import Completed, Deadline, wait_until
from lab.preparation.submission.dropped_fields import list_dropped
from lab.preparation.submission.quota_usage import end_pods, read_usage
from lab.rules.messages import POD_SECURITY_REFUSAL
from lab.stages.common.admissions.quota_records import read_quota_namespaces

CompletedT = TypeVar("CompletedT", bound=Completed)

ADMISSION_PREFIX = "admission-"
STATIC_PREFIX = "static-pod-"
MAX_REPLICAS = 200
NAMESPACE_NOT_READY = ("status unknown for quota", 'serviceaccount "default" not found')


class SubstitutionError(NodeError):
    """The lab cannot run a pod that is equivalent to the original."""


def check(
    kubectl: Kubectl, pod: Substituted, case: Case, save: Callable[[str], None], rejection: OwnerRejection | None = None
) -> Completed:
    """Dry-run both pods, and save the responses. ``rejection`` is the verdict of this version on their workload.

    Return the rejection of the workload, else the response to the original pod, or raise SubstitutionError.
    """
    for obj in pod.required:
        kubectl.apply(json.dumps(obj))
    name = pod.pod["metadata"]["name"]
    owner = _build_response(rejection) if rejection else None
    replicas = None
    if owner and rejection and not rejection.spares_pod:
        original = owner
    else:
        original, replicas = _submit_original(kubectl, pod.original, case, None if rejection else case.owner)
    record: JSON = {
        "pod": name,
        **format_record(pod),
        "original": asdict(original),
        "substituted": None,
    }
    if owner:
        record["owner"] = asdict(owner)
    substituted = None
    if not original.exit_status:
        substituted = dry_run(kubectl, pod.pod)
        record["substituted"] = asdict(substituted)
        record["dropped"] = list_dropped(pod.original["spec"], parse_object(original.stdout)["spec"])
    if replicas:
        record["replicas"] = replicas
    save(json.dumps(record, indent=1) + "\n")
    if substituted is None:
        return original
    if problem := _explain_difference(pod, original, substituted):
        raise SubstitutionError(f"cannot measure {name} as written: after the lab's substitutions, {problem}")
    return original


def _build_response(rejection: OwnerRejection) -> Completed:
    """Return a rejection in the form in which kubectl prints one."""
    stderr = "".join(f"* {reason}\n" for reason in rejection.reasons)
    return Completed(exit_status=1, stdout="", stderr=stderr, seconds=0.0)


def _submit_original(kubectl: Kubectl, pod: JSON, case: Case, owner: JSON | None) -> tuple[Completed, JSON | None]:
    """Return the response to the original pod or a rejected claim, and how many replicas were admitted, if any.

    ``owner`` is the workload, if the API server has accepted it.
    """
    pod = add_revision(pod, owner)
    if case.security_namespace and (refusal := ask_pod_security(kubectl, pod, case.security_namespace)):
        return refusal, None
    # After an earlier stage has created its replicas, the pod would compete with them for the quota.
    is_first = bool(case.quota_namespace) and not _has_replicas(kubectl, pod, owner, case.quota_namespace)
    if is_first:
        pod = move_pod(pod, case.quota_namespace)
    for template, claim in build_claims(pod, owner).items():
        response = dry_run(kubectl, claim, resource="persistentvolumeclaims")
        if response.exit_status:
            return replace(response, stderr=f"{format_claim_rejection(template, response.stderr)}\n"), None
    response = dry_run(kubectl, pod)
    if response.exit_status or not is_first or not case.replicas:
        return response, None
    return response, {"wanted": case.replicas, **_create_replicas(kubectl, pod, case, owner)}


def ask_pod_security(kubectl: Kubectl, pod: JSON, namespace: str) -> Completed | None:
    """Return the refusal of a pod by the Pod Security labels that a namespace has at the moment, if any.

    The pod's ServiceAccount and policies are in the lab's namespace, so all other answers come from there.
    """
    spec = {key: value for key, value in pod["spec"].items() if key not in ("serviceAccount", "serviceAccountName")}
    path = f"/api/v1/namespaces/{namespace}/pods?dryRun=All"
    moved = move_pod(pod | {"spec": spec}, namespace)
    response = wait_for_namespace(lambda: kubectl.post(path, moved)).require_verdict()
    return response if response.exit_status and POD_SECURITY_REFUSAL in response.stderr else None


def _has_replicas(kubectl: Kubectl, pod: JSON, owner: JSON | None, quota_namespace: str) -> bool:
    first = _rename(pod, f"{pod['metadata']['name']}-1")
    claims = list(build_claims(first, owner).values())
    resource, obj = ("persistentvolumeclaims", claims[0]) if claims else ("pods", first)
    residents = kubectl.get(resource, "-n", quota_namespace)["items"]
    return any(item["metadata"]["name"] == obj["metadata"]["name"] for item in residents)


def _create_replicas(kubectl: Kubectl, pod: JSON, case: Case, owner: JSON | None) -> JSON:
    """Create the pods of a workload, and count those that are admitted. Those of a Job or a hook then end."""
    names = name_copies(pod["metadata"]["name"], case.replicas)
    if build_claims(pod, owner):
        return _create_with_claims(kubectl, pod, owner, names)
    if not case.helm_hook and not is_job(case.owner):
        return create_copies(kubectl, pod, names)
    usage = read_usage(kubectl, case.quota_namespace)
    created = create_copies(kubectl, pod, names)
    if admitted := names[: created["admitted"]]:
        end_pods(kubectl, case.quota_namespace, admitted, usage)
    return created


def _create_with_claims(kubectl: Kubectl, pod: JSON, owner: JSON | None, names: Sequence[str]) -> JSON:
    """Create each pod after its claims, and stop at the first rejection, as the StatefulSet controller does."""
    for admitted, name in enumerate(names):
        for template, claim in build_claims(_rename(pod, name), owner).items():
            response = require_response(kubectl.create(json.dumps(claim), check=False))
            if response.exit_status:
                return {"admitted": admitted, "rejection": format_claim_rejection(template, response.stderr)}
        if rejection := create_copies(kubectl, pod, [name])["rejection"]:
            return {"admitted": admitted, "rejection": rejection}
    return {"admitted": len(names), "rejection": ""}


def _rename(pod: JSON, name: str) -> JSON:
    return {**pod, "metadata": {**pod["metadata"], "name": name}}


def _explain_difference(pod: Substituted, original: Completed, substituted: Completed) -> str:
    """Return why the substituted pod is not equivalent to the original, or an empty string if it is."""
    if pod.errors:
        return f"errors remain: {'; '.join(pod.errors)}"
    if substituted.exit_status:
        return f"the API server rejects it: {format_rejection(substituted.stderr)}"
    differences = _compare(parse_object(original.stdout), parse_object(substituted.stdout))
    return "; ".join(differences)


def move_pod(pod: JSON, namespace: str) -> JSON:
    """Return the pod in another namespace."""
    return {**pod, "metadata": {**pod["metadata"], "namespace": namespace}}


def name_copies(prefix: str, wanted: int) -> list[str]:
    """Return the names for copies of a pod, up to MAX_REPLICAS."""
    copies = min(wanted, MAX_REPLICAS)
    return [f"{prefix}-{number}" for number in range(1, copies + 1)]


def create_copies(kubectl: Kubectl, pod: JSON, names: Sequence[str]) -> JSON:
    """Create copies of a pod that no scheduler places, as its controller would, and count those that are admitted."""
    spec = {key: value for key, value in pod["spec"].items() if key != "nodeName"}
    spec["schedulerName"] = NO_SCHEDULER
    items = [{**_rename(pod, name), "spec": spec} for name in names]
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": items})
    result = require_response(kubectl.create(manifest, check=False))
    errors = [line for line in result.stderr.splitlines() if not line.startswith(WARNING_PREFIX)]
    rejection = format_rejection(errors[0]) if result.exit_status else ""
    return {"admitted": len(result.stdout.split()), "rejection": rejection}


def dry_run(kubectl: Kubectl, obj: JSON, api: str = "/api/v1", resource: str = "pods") -> Completed:
    """Return the API server's response to an object, which it does not store."""
    namespace = obj["metadata"]["namespace"]
    path = f"{api}/namespaces/{namespace}/{resource}?dryRun=All&fieldValidation=Strict"
    return wait_for_namespace(lambda: kubectl.post(path, obj)).require_verdict()


def wait_for_namespace(create_pod: Callable[[], CompletedT]) -> CompletedT:
    """Repeat a request while every pod is rejected, because the controllers lag behind a new namespace or quota."""

    def probe() -> tuple[CompletedT | None, str]:
        result = create_pod()
        if any(text in result.stderr for text in NAMESPACE_NOT_READY):
            return None, result.stderr
        return result, result.stderr

    return wait_until("the namespace to accept pods", probe, Deadline.after(60), interval_s=0.3)


def _compare(original: JSON, substituted: JSON) -> Iterator[str]:
    before = _extract_resources(original)
    after = _extract_resources(substituted)
    for key in before | after:
        if before.get(key) != after.get(key):
            yield f"{key} is {after.get(key, 'unset')} instead of {before.get(key, 'unset')}"


def _extract_resources(pod: JSON) -> JSON:
    """Return the stored values that decide a pod's class, cgroups and eviction rank."""
    spec = pod["spec"]
    values = {
        "the QoS class": pod["status"]["qosClass"],
        "overhead": spec.get("overhead"),
        "priority": spec.get("priority"),
    }
    owners = [spec, *spec["containers"], *spec.get("initContainers", ())]
    for owner in owners:
        name = owner.get("name", "the pod")
        resources = owner.get("resources", {})
        for kind in ("requests", "limits"):
            for resource, quantity in resources.get(kind, {}).items():
                if "/" not in resource:
                    values[f"{kind}.{resource} of {name}"] = quantity
    return values


def format_rejection(text: str) -> str:
    """Return the reason in kubectl's error output, on one line."""
    return "; ".join(list_reasons(text))


def format_claim_rejection(template: str, text: str) -> str:
    """Return the reason in kubectl's error output about a claim of a StatefulSet."""
    return f"its claim {template}: {format_rejection(text)}"


@dataclass(frozen=True, slots=True, kw_only=True)
class Admission:
    """The stored dry run of an original pod. ``qos`` is None if it was rejected."""

    qos: str | None
    warnings: list[str]
    substitutions: list[str]
    """The sentences of the release that measured the pod."""
    effects: dict[str, SubstitutionEffect] = field(default_factory=dict)
    dropped: list[str] = field(default_factory=list)
    """The fields that the API server did not store. Releases up to 0.5.0 did not record them."""
    edited: EditedPod | None = None
    """None unless the API server accepted both pods."""
    replicas: JSON | None = None
    rollout: str = ""
    """How a rollout fares under the quotas, if the pod is that of a Deployment."""
    is_rollout_stuck: bool = False
    owner_rejection: str = ""
    """Why the API server rejected the workload. The pod of a partial one runs all the same."""

    @property
    def admitted_pods(self) -> int | None:
        """How many of the workload's pods were admitted, if a further one was rejected."""
        return self.replicas["admitted"] if self.replicas and self.replicas["rejection"] else None

    @property
    def remarks(self) -> list[str]:
        """What the API server warned about or dropped, and whether the replicas and a rollout fit into the quotas."""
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
    """Return the last dry run of every pod in an attempt. Unreadable records are skipped: no result needs them."""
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
    """Return the record of a static pod's substitutions. It has no dry run, as the API server does not admit it."""
    record = {
        "pod": pod.pod["metadata"]["name"],
        **format_record(pod),
        "original": pod.original["spec"],
        "substituted": pod.pod["spec"],
    }
    return json.dumps(record, indent=1) + "\n"


def read_edited_pods(raw: Raw) -> dict[str, EditedPod]:
    """Return the accepted and the static pods of an attempt, before and after their substitutions."""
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


def list_notes(raw: Raw, labels: Mapping[str, str], *, with_substitutions: bool = True) -> list[str]:
    """List the API server's warnings and the substitutions of an attempt."""
    admissions = {labels.get(name, name): pod for name, pod in read_admissions(raw).items()}
    notes = []
    for name, pod in admissions.items():
        notes += [f"{name}: {text}" for text in pod.remarks]
    if not with_substitutions:
        return notes
    substitutions = {name: pod.substitutions for name, pod in admissions.items()}
    for title, lines in _group_by_title(substitutions).items():
        notes += [f"{title} {line}" for line in lines]
    return notes


def format_substitutions(by_pod: dict[str, list[str]]) -> list[str]:
    """Return the substitutions, indented under the pods that they apply to."""
    output = []
    for title, lines in _group_by_title(by_pod).items():
        output.append(title)
        output += [f"  {line}" for line in lines]
    return output


def _group_by_title(by_pod: dict[str, list[str]]) -> dict[str, list[str]]:
    """Return the substitutions under a title that names the pods which share them."""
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
