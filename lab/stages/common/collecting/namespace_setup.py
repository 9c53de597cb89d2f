"""Prepare the namespaces of a stage for its pods, and remove what an earlier stage has left of its objects."""

from collections.abc import Collection, Iterable

from lab.core.model import JSON
from lab.kubernetes.client.kubectl import EXEMPT, Kubectl
from lab.manifest.documents import dump_documents, load_documents
from lab.manifest.workloads import get_mapping
from lab.nodes.host import Deadline, wait_until
from lab.stages.common.admissions import namespace_labels
from lab.stages.common.admissions.requests import list_quotas

WAIT_S = 60.0


def create_namespaces(kubectl: Kubectl, manifests: Iterable[str], namespaces: Collection[str]) -> None:
    """Create each of the ``namespaces`` that is absent, and wait for the ServiceAccount that its pods need.

    A Namespace that one of the ``manifests`` has is created from that.
    """

    def list_unready() -> list[str]:
        accounts = [item["metadata"] for item in kubectl.get("serviceaccounts", "-A")["items"]]
        ready = {account["namespace"] for account in accounts if account["name"] == "default"}
        return [name for name in namespaces if name not in ready]

    def probe() -> tuple[bool, str]:
        unready = list_unready()
        return not unready, f"{', '.join(unready)} has none"

    if not namespaces or not (absent := list_unready()):
        return
    objects = [obj for manifest in manifests for obj in load_documents(manifest)]
    written = {obj["metadata"]["name"]: obj for obj in objects if obj["kind"] == "Namespace"}
    for name in absent:
        if name in written:
            kubectl.apply(dump_documents([written[name]]))
        else:
            bare = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
            kubectl.apply(dump_documents([bare]), field_manager=EXEMPT)
    wait_until("the default ServiceAccount of each namespace", probe, Deadline.after(WAIT_S), interval_s=0.2)


def wait_for_quotas(kubectl: Kubectl, namespaces: Collection[str]) -> None:
    """Wait until every ResourceQuota in these namespaces has a status. Until then, admission ignores the quota."""

    def probe() -> tuple[bool, str]:
        quotas = [quota for namespace in namespaces for quota in list_quotas(kubectl, namespace)]
        pending = [quota["metadata"]["name"] for quota in quotas if not _is_counted(quota)]
        return not pending, f"the quota controller has not counted {', '.join(pending)}"

    wait_until("the quotas to apply", probe, Deadline.after(WAIT_S))


def _is_counted(quota: JSON) -> bool:
    return set(quota.get("status", {}).get("hard", ())) >= set(quota.get("spec", {}).get("hard", ()))


def remove_objects(kubectl: Kubectl, objects: Collection[JSON]) -> None:
    """Delete objects. A Namespace only loses its labels, because the next stage may need what is in it."""
    others = [obj for obj in objects if obj["kind"] != "Namespace"]
    if others:
        kubectl.call("delete", "--ignore-not-found", "-f", "-", stdin=dump_documents(others))
    for metadata in [obj["metadata"] for obj in objects if obj["kind"] == "Namespace"]:
        if written := get_mapping(metadata, "labels"):
            labels = namespace_labels.read_labels(kubectl, metadata["name"])
            kept = {key: value for key, value in labels.items() if key not in written}
            namespace_labels.set_labels(kubectl, metadata["name"], labels, kept)
