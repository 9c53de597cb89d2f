"""Tell from the kubelet's log whether it has checked a pod's disk usage. Only the kubelet judges that usage."""

from lab.core.model import Raw
from lab.manifest.workloads import get_mapping, list_mappings
from lab.nodes import journal
from lab.nodes.host import Command
from lab.parsers.kubelet_log import STORAGE_CHECK_PATTERN, find_storage_check_s
from lab.stages.common.collecting.context import StageContext
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.observation import WatchedPod

FILE = "storage-1.log"
USAGE_AGE_S = 15
"""The runtime measures a container's files every ten seconds, and the kubelet a volume within twice its period."""
CHECK_INTERVAL_S = 10


def read_log(ctx: StageContext) -> str:
    """Return the content of :data:`FILE`: the latest rounds of the eviction manager. journalctl fails without any."""
    selection = (f"--unit={ctx.cluster.kubelet_unit}", f"--grep={STORAGE_CHECK_PATTERN}", "--lines=20")
    return journal.run_reader(
        ctx.host, Command(argv=(*journal.JOURNALCTL, *selection), check=False, repeatable=True)
    ).stdout


def find_due_s(pod: WatchedPod, raw: Raw) -> float | None:
    """Return when the kubelet should check what the pod's last container wrote at its start, unless it has."""
    limits = [get_mapping(get_mapping(pod.get_container_spec(name), "resources"), "limits") for name in pod.containers]
    volumes = [get_mapping(volume, "emptyDir") for volume in list_mappings(pod.spec, "volumes")]
    has_limit = any("ephemeral-storage" in item for item in limits) or any("sizeLimit" in item for item in volumes)
    if FILE not in raw or not has_limit:
        return None
    started_s = max((event.time_s or 0 for event in pod.events if event.kind is Kind.STARTED), default=0)
    measured_s = started_s + USAGE_AGE_S
    return None if find_storage_check_s(raw[FILE], pod.end_s) >= measured_s else measured_s + CHECK_INTERVAL_S
