"""What a shortage does to generated workloads under plain kubectl and the real controllers."""

import copy
import json
from dataclasses import dataclass

from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.nodes.host import Command
from lab.workload_stages.steps.hog import READ_SUMMARY
from tests.e2e.generated_folders import KINDS, get_name, get_pod_spec
from tests.e2e.generated_steps import TARGET_MIB, VICTIM_MIB
from tests.e2e.plain_cluster import (
    SLEEP,
    delete,
    install,
    list_objects,
    place,
    select_named,
    submit,
    wait_for,
    wait_for_deletion,
)
from tests.kubernetes.kept import IMAGE

HOLD = f"trap exit TERM; dd if=/dev/zero bs={VICTIM_MIB}M count=1 | sleep 100000 & wait"
HOG = "import sys, time; held = b'x' * int(sys.argv[1]); time.sleep(3600)"
TAINT = "node.kubernetes.io/memory-pressure"


@dataclass
class Fate:
    """What became of the first pod of a workload. ``reason`` is the cluster's, if the pod did not run."""

    is_admitted: bool
    is_scheduled: bool = False
    is_evicted: bool = False
    reason: str = ""


def replace_program(workload, script):
    replaced = copy.deepcopy(workload)
    spec = get_pod_spec(replaced)
    spec["containers"][0].update(image=IMAGE, command=["sh", "-c", script])
    for container in spec["containers"][1:]:
        container.update(image=IMAGE, command=["sleep", "1"])
    spec["terminationGracePeriodSeconds"] = 1
    return replaced


def is_ready(pod):
    """Return whether the first container is ready. The second one, if any, is meant to end."""
    return any(status["name"] == "app" and status["ready"] for status in pod["status"].get("containerStatuses", ()))


def find_unschedulable(pod):
    conditions = pod["status"].get("conditions", ())
    return next((item["message"] for item in conditions if item.get("reason") == "Unschedulable"), "")


def start(cluster, folder, workloads):
    """Return the fate of each workload, once its pod is ready or has no place."""
    replaced = [replace_program(obj, HOLD if get_name(obj) == folder.victim else SLEEP) for obj in workloads]
    rejections = submit(cluster, [place(workload, folder) for workload in replaced])

    def list_pending():
        listed = list_objects(cluster, "pods")
        pods = [pod for workload in workloads for pod in select_named(listed, get_name(workload))]
        return [pod["status"] for pod in pods if not is_ready(pod) and not find_unschedulable(pod)]

    wait_for("ready or unschedulable pods", list_pending)
    pods = list_objects(cluster, "pods")
    fates = {name: Fate(is_admitted=False, reason=reason) for name, reason in rejections.items()}
    for name in {get_name(workload) for workload in workloads} - fates.keys():
        (pod,) = select_named(pods, name)
        fates[name] = Fate(is_admitted=True, is_scheduled=is_ready(pod), reason=find_unschedulable(pod))
    return fates


def read_summary(cluster):
    arguments = f"{PROJECT_FOLDER}/node-scripts", KUBELET_URL, cluster.credentials_folder
    return json.loads(cluster.node.host.run(Command(argv=("python3", "-c", READ_SUMMARY, *arguments))).stdout)


def has_taint(cluster):
    (node,) = list_objects(cluster, "nodes")
    return any(taint["key"] == TAINT for taint in node["spec"].get("taints", ()))


def list_evictions(cluster, folder):
    return select_named(list_objects(cluster, "events?fieldSelector=reason=Evicted"), folder.name)


def collect_fates(cluster, folder):
    """Return the fate of each workload by name, and leave no pod and no pressure behind."""
    wait_for("the end of an earlier shortage", lambda: has_taint(cluster))
    surroundings = [place(obj, folder) for obj in folder.objects + folder.namespaces]
    install(cluster, surroundings)
    fates = start(cluster, folder, folder.early)

    def list_unknown_usage():
        usage = {pod: size or 0 for pod, size in read_summary(cluster)["pods"].items() if folder.name in pod}
        is_known = len(usage) == sum(fate.is_scheduled for fate in fates.values()) and min(usage.values())
        return [] if is_known and max(usage.values()) >= VICTIM_MIB << 20 else [usage]

    wait_for("the kubelet's statistics", list_unknown_usage)
    excess = read_summary(cluster)["available"] - (TARGET_MIB << 20)
    unit = "systemd-run", "--collect", "--unit=plain-hog"
    cluster.node.host.run(Command(argv=(*unit, "python3", "-c", HOG, str(excess))))
    wait_for("an eviction and the taint", lambda: not (list_evictions(cluster, folder) and has_taint(cluster)))
    fates |= start(cluster, folder, folder.late)
    for name, fate in fates.items():
        fate.is_evicted = bool(select_named(list_evictions(cluster, folder), name))

    cluster.kubectl.call("delete", ",".join(reversed(KINDS)), "-A", "--all", "--wait=false")
    cluster.node.host.run(Command(argv=("systemctl", "stop", "plain-hog")))
    wait_for_deletion(cluster)
    # The lab must create all of these itself.
    delete(cluster, surroundings)
    return fates
