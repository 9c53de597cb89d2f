"""API requests with which stages find out whether pods are admitted, such as a Pod Security dry run."""

from collections.abc import Callable

from lab.core.model import JSON
from lab.experiment.namespaces import set_namespace
from lab.kubernetes.client.kubectl import Kubectl, parse_object
from lab.kubernetes.client.responses import list_reasons
from lab.nodes.host import Completed, Deadline, wait_until
from lab.rules.messages import POD_SECURITY_REFUSAL

NAMESPACE_NOT_READY = ("status unknown for quota", 'serviceaccount "default" not found')


def ask_pod_security(kubectl: Kubectl, pod: JSON, namespace: str) -> Completed | None:
    """Submit a pod to ``namespace`` as a dry run. Return the response if Pod Security rejects the pod, or else None.

    ``namespace`` has the user's Pod Security labels, but not the other objects that the pod may need, such as its
    ServiceAccount. Rejections for other reasons are therefore ignored.
    """
    spec = {key: value for key, value in pod["spec"].items() if key not in ("serviceAccount", "serviceAccountName")}
    path = f"/api/v1/namespaces/{namespace}/pods?dryRun=All"
    moved = set_namespace(pod | {"spec": spec}, namespace)
    response = wait_for_namespace(lambda: kubectl.post(path, moved)).require_verdict()
    return response if response.exit_status and POD_SECURITY_REFUSAL in response.stderr else None


def wait_for_namespace[CompletedT: Completed](create_pod: Callable[[], CompletedT]) -> CompletedT:
    """Call ``create_pod`` until the namespace is ready for pods, for up to 60 s, and return the last response.

    A new namespace rejects every pod until its default ServiceAccount exists and its quotas have a status.
    """

    def probe() -> tuple[CompletedT | None, str]:
        result = create_pod()
        if any(text in result.stderr for text in NAMESPACE_NOT_READY):
            return None, result.stderr
        return result, result.stderr

    return wait_until("the namespace to accept pods", probe, Deadline.after(60), interval_s=0.3)


def format_rejection(text: str) -> str:
    """Return the reason in kubectl's error output, on one line."""
    return "; ".join(list_reasons(text))


def list_quotas(kubectl: Kubectl, quota_namespace: str) -> list[JSON]:
    response = kubectl.raw(f"/api/v1/namespaces/{quota_namespace}/resourcequotas")
    return list(parse_object(response)["items"])
