"""Apply, delete and find the objects other than pods that a step names."""

from collections.abc import Sequence
from contextlib import suppress

from lab.core.model import JSON, CommandError
from lab.experiment.namespaces import select_deleted
from lab.experiment.schema import NAMESPACE
from lab.kubernetes.client.kubectl import choose_apply_flags, parse_object
from lab.kubernetes.client.status import read_status
from lab.manifest.documents import dump_documents, load_documents
from lab.nodes.host import Completed, Deadline
from lab.stages.common.admissions.exemptions import exempt
from lab.stages.common.collecting.context import POD_STOP_S, StageContext, poll


def apply_namespaces(ctx: StageContext, names: Sequence[str]) -> list[Completed]:
    """Apply the Namespaces among the named cases, which the other objects of the same step may need."""
    documents = [obj for name in names if name not in ctx.experiment.pods for obj in load_documents(ctx.render(name))]
    return _apply(ctx, [obj for obj in documents if obj["kind"] == "Namespace"])


def apply_others(ctx: StageContext, name: str) -> list[Completed]:
    return _apply(ctx, [obj for obj in load_documents(ctx.render(name)) if obj["kind"] != "Namespace"])


def _apply(ctx: StageContext, objects: Sequence[JSON]) -> list[Completed]:
    if not objects:
        return []
    manifest = exempt(dump_documents(objects), ctx.experiment.placement.idle_webhooks)
    return [ctx.kubectl.call("apply", *choose_apply_flags(manifest), "-f", "-", stdin=manifest, check=False)]


def delete(ctx: StageContext, name: str, *, until_gone: bool) -> Completed:
    """Delete the objects of a case. ``until_gone`` says whether to wait for the end of a Namespace."""
    objects = select_deleted(load_documents(ctx.render(name)))
    is_namespace = objects[0]["kind"] == "Namespace"
    flags = ["--ignore-not-found", "--wait=false"] if is_namespace else ["--ignore-not-found"]
    manifest = dump_documents(objects)
    result = ctx.kubectl.call("delete", *flags, "-f", "-", stdin=manifest, check=False)
    if is_namespace and not result.exit_status:
        _delete_pods_without_grace_period(ctx, objects[0]["metadata"]["name"])
        if until_gone:
            _wait_for_end(ctx, objects[0]["metadata"]["name"])
    return result


def _delete_pods_without_grace_period(ctx: StageContext, namespace: str) -> None:
    """The lab's default grace period is 0, so the namespace controller would remove pods that are still running."""
    pods = ctx.list_pods(namespace)
    if names := [name for name, pod in pods.items() if pod["spec"].get("terminationGracePeriodSeconds") == 0]:
        # A policy that denies this also denies it to that controller.
        with suppress(CommandError):
            ctx.kubectl.request_deletion(namespace, names)


def _wait_for_end(ctx: StageContext, namespace: str) -> None:
    """Wait until a Namespace is gone.

    Upstream Kubernetes runs here without the controllers that remove most finalizers. There, it is enough that the
    Namespace has no pods and waits for one.
    """
    lacks_controllers = ctx.cluster.cell.distro == "upstream"

    def probe() -> tuple[bool, str]:
        text = ctx.kubectl.get_text("namespace", namespace, "--ignore-not-found")
        if not text:
            return True, ""
        pods = ctx.list_pods(namespace)
        is_held = read_status(parse_object(text)).find("NamespaceFinalizersRemaining").status == "True"
        return (
            lacks_controllers and is_held and not pods,
            f"it is terminating, with the pods {', '.join(pods) or 'gone'}",
        )

    poll(ctx, f"the namespace {namespace} to be deleted", probe, Deadline.after(POD_STOP_S))


def locate(ctx: StageContext, target: str) -> str:
    """Return the namespace of an object such as ``cm/settings``. Only kubectl knows the spellings of a kind.

    Every namespace has some objects, such as ``sa/default``. Then the one of a manifest counts, or else the default.
    """
    experiment = ctx.experiment
    if not experiment.placement.namespaces:
        return NAMESPACE
    name = target.partition("/")[2]
    placed = [obj["metadata"] for objects in experiment.placement.objects.values() for obj in objects]
    written = [metadata["namespace"] for metadata in placed if metadata["name"] == name]
    candidates = dict.fromkeys((*written, experiment.default_namespace, *experiment.placement.namespaces, NAMESPACE))
    for namespace in candidates:
        flags = ("-n", namespace, "--ignore-not-found", "-o", "name")
        if ctx.kubectl.call("get", target, *flags, check=False, repeatable=True).stdout:
            return str(namespace)
    return experiment.default_namespace
