"""`lab try --live`: dry-run workloads and their pods on the user's cluster."""

import json
from collections.abc import Sequence
from dataclasses import replace
from http import HTTPStatus

from lab.core.model import EXIT_OK, JSON, NodeError
from lab.core.texts import printable
from lab.core.version import parse_minor
from lab.kubernetes.client.responses import is_rejection, list_error_statuses, list_warnings
from lab.manifest.controllers import POD_NAME_LABEL, add_revision, build_claims
from lab.manifest.owners import is_partial, select_owner
from lab.manifest.pods import build_pod
from lab.manifest.workloads import ACCOUNT, NAMESPACED_KINDS, Object, Workload, get_mapping, get_namespace
from lab.preparation.submission.admission import format_claim_rejection
from lab.stages.common.admissions.quota_records import EXCEEDED
from lab.stages.common.admissions.requests import format_rejection
from lab.terminal import console
from labtools.cluster.client import ClusterReader, KubectlError, NoClusterError, read_error
from labtools.pods.scope import select_security_labels
from labtools.tryout.namespaces import get_name, merge_warnings
from labtools.why.computing import explain_stored
from labtools.why.terminal import show_caveats

_UNKNOWN_KIND = "no matches for kind"
"""kubectl sends no request for a kind that the cluster does not serve, so there is no status."""
_REFERENCES = {
    ACCOUNT: ("serviceAccountName", "serviceAccount"),
    "PriorityClass": ("priorityClassName", "priority", "preemptionPolicy"),
    "RuntimeClass": ("runtimeClassName", "overhead"),
}
"""The kinds that admission looks up for a pod, with the fields that name the object or must agree with it."""


def read_minor(context: str | None, kubeconfig: str | None) -> int:
    try:
        return parse_minor(ClusterReader(context, kubeconfig).get_version())
    except (NoClusterError, KubectlError) as error:
        raise NodeError(str(error)) from None


def dry_run(
    workloads: Sequence[Workload], context: str | None, kubeconfig: str | None, objects: Sequence[Object] = ()
) -> int:
    """Print the QoS classes from a server-side dry run, which includes the cluster's webhooks and LimitRanges."""
    rows = []
    try:
        cluster = ClusterReader(context, kubeconfig)
        for workload in workloads:
            qos, reason = _submit(_leave_out_missing(workload, objects, cluster), cluster)
            rows.append([printable(workload.title), printable(qos), printable(reason)])
    except (NoClusterError, KubectlError) as error:
        raise NodeError(str(error)) from None
    console.show_table(["pod", "QoS class on your cluster", "because"], rows)
    for workload in merge_warnings(workloads):
        # The LimitRanges of the input do not apply here.
        warnings = tuple(warning for warning in workload.warnings if warning.kind != "LimitRange")
        show_caveats(replace(workload, context=(), warnings=warnings))
    if any(obj["kind"] in NAMESPACED_KINDS or select_security_labels(obj) for obj in objects):
        console.show("Your cluster's LimitRanges, quotas and namespace labels apply, not those in the file.", "dim")
    return EXIT_OK


def _leave_out_missing(workload: Workload, objects: Sequence[Object], cluster: ClusterReader) -> Workload:
    """Return the workload without its references to objects that only the input has, and print each of them."""
    if not objects:
        return workload
    namespace = workload.namespace or cluster.get_default_namespace()
    nearby = [obj for obj in objects if obj["kind"] != ACCOUNT or get_namespace(obj) == namespace]
    brought = {(obj["kind"], get_name(obj)) for obj in (*workload.context, *nearby)}
    references = [("Namespace", namespace)]
    for kind, fields in _REFERENCES.items():
        references.append((kind, str(workload.spec.get(fields[0]) or workload.spec.get(fields[1]))))
    for kind, name in references:
        if (kind, name) not in brought or not cluster.lacks(kind, name, namespace):
            continue
        if kind == "Namespace":
            workload = replace(workload, placed_in="default")
            change = "in namespace default, under the policies and quotas there"
        else:
            spec = {key: value for key, value in workload.spec.items() if key not in _REFERENCES[kind]}
            workload = replace(workload, spec=spec)
            change = "without it"
        text = f"{workload.title}: {kind} {name} is not installed yet, so the pod is judged {change}."
        console.show(printable(text), "yellow")
    return workload


def _place(obj: JSON, workload: Workload) -> JSON:
    metadata = {key: value for key, value in get_mapping(obj, "metadata").items() if key != "namespace"}
    if workload.namespace:
        metadata["namespace"] = workload.namespace
    return {**obj, "metadata": metadata}


def _already_exists(stderr: str) -> bool:
    return HTTPStatus.CONFLICT in list_error_statuses(stderr)


def _is_invalid(stderr: str) -> bool:
    """Return whether a rejection is about the object. Status 403 may only mean that the user lacks a permission."""
    statuses = set(list_error_statuses(stderr)) - {HTTPStatus.FORBIDDEN}
    return any(map(is_rejection, statuses)) or _UNKNOWN_KIND in stderr


def _submit_owner(workload: Workload, cluster: ClusterReader) -> tuple[JSON | None, str]:
    """Return the workload if it would be created, and why it is invalid, if it is. Print any other error."""
    owner = select_owner(workload)
    if owner is None:
        return None, ""
    result = cluster.dry_run(_place(owner, workload))
    stderr = result.stderr.decode(errors="replace")
    if result.returncode == 0:
        return owner, ""
    # The API server looks for an object of the same name only after it has validated the new one.
    # The claims of that object already count against the quotas, so they are not submitted again.
    if _already_exists(stderr):
        return None, ""
    reason = format_rejection(stderr)
    if _is_invalid(stderr) and not is_partial(owner):
        return None, reason
    console.show(printable(f"{workload.title}: only its pod is judged, as its own dry run failed: {reason}"), "yellow")
    return None, ""


def _submit_claims(pod: JSON, owner: JSON | None, workload: Workload, cluster: ClusterReader) -> str:
    """Return why a claim of a StatefulSet's first pod is rejected, or an empty string. Print any other error."""
    # Under their real names, claims that an earlier StatefulSet has left can be recognized.
    named = {"metadata": {"name": get_mapping(pod["metadata"], "labels").get(POD_NAME_LABEL)}}
    for template, claim in build_claims(named, owner).items():
        result = cluster.dry_run(_place(claim, workload))
        stderr = result.stderr.decode(errors="replace")
        if result.returncode == 0 or _already_exists(stderr):
            continue
        reason = format_claim_rejection(template, stderr)
        if _is_invalid(stderr) or EXCEEDED in stderr:
            return reason
        console.show(printable(f"{workload.title}: the dry run failed for {reason}"), "yellow")
    return ""


def _submit(workload: Workload, cluster: ClusterReader) -> tuple[str, str]:
    """Print the API server's warnings, and return the class and its reason."""
    owner, rejection = _submit_owner(workload, cluster)
    pod = _place(add_revision(build_pod(workload), owner), workload)
    if rejection := rejection or _submit_claims(pod, owner, workload, cluster):
        return "rejected", rejection
    # The lab's name for the pod, such as db-1, may be that of a StatefulSet's pod in the cluster.
    pod["metadata"]["generateName"] = f"{pod['metadata'].pop('name')}-"
    result = cluster.dry_run(pod)
    stderr = result.stderr.decode(errors="replace")
    for warning in list_warnings(stderr):
        console.show(printable(f"{workload.title}: API server warning: {warning}"), "yellow")
    if result.returncode == 0:
        pod = json.loads(result.stdout)
        qos = str(pod["status"]["qosClass"])
        return qos, explain_stored(pod["spec"], qos)
    # Any error of the API server keeps the pod from being created, also one for a missing namespace.
    if list_error_statuses(stderr):
        return "rejected", format_rejection(stderr)
    detail = read_error(result).partition("; if you choose")[0]
    if not detail:
        detail = f"kubectl exited with {result.returncode}"
    raise NodeError(f"cannot reach the cluster: {detail}")
