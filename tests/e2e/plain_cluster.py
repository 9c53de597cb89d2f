"""What becomes of generated folders under plain kubectl and the real controllers. It uses no parser of the lab."""

import copy
import json
import re
import time
from dataclasses import dataclass, field
from pathlib import PurePosixPath

from lab.nodes.host import Command, Deadline, wait_until
from lab.stages.common.collecting.context import POLICY_S
from tests.e2e.generated_folders import (
    CLUSTER_KINDS,
    KINDS,
    MOST_CPU_MILLI,
    OWNER,
    POLICY_KINDS,
    add_labels,
    build_object,
    count_replicas,
    get_name,
    get_pod_spec,
)
from tests.kubernetes.conftest import PATIENCE_S
from tests.kubernetes.kept import IMAGE

NODE_CPU_MILLI = 2000
FILES = "cpu.weight cpu.max memory.max memory.min memory.low memory.high memory.swap.max"
SLEEP = "trap exit TERM; sleep 100000 & wait"
REPORT = f"cd /sys/fs/cgroup; grep . {FILES} /proc/self/oom_score_adj >/dev/termination-log"
READ_CGROUPS = f"""
for folder in $(find /sys/fs/cgroup/kubepods.slice -type d); do
    cd "$folder" || continue
    echo "#$folder"
    for file in {FILES}; do read -r value <$file && echo "$file:$value"; done
    read -r pid <cgroup.procs && read -r value </proc/$pid/oom_score_adj && echo "oom_score_adj:$value"
done
true
"""
NO_BEST_EFFORT = {"hard": {"pods": "0"}, "scopes": ["BestEffort"]}


@dataclass
class Outcome:
    """A workload's pod and its values by stage and expression, or the API server's reason why it has no pod."""

    pod: dict | None = None
    rejection: str = ""
    values: dict = field(default_factory=dict)


def wait_for(description, list_pending):
    def probe():
        pending = list_pending()
        return not pending, str(pending)

    wait_until(description, probe, Deadline.after(PATIENCE_S), interval_s=0.5)


def list_objects(cluster, resource, group="api/v1"):
    """Ask the API server directly. A kubectl for each poll would take CPU time from the node."""
    return json.loads(cluster.kubectl.raw(f"/{group}/{resource}"))["items"]


def wait_for_deletion(cluster):
    def list_pending():
        objects = list_objects(cluster, "replicasets", "apis/apps/v1") + list_objects(cluster, "pods")
        return [get_name(obj) for obj in objects]

    wait_for("the deletion", list_pending)


def create(cluster, objects, *flags, check=True):
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    return cluster.kubectl.call("create", "-f", "-", *flags, stdin=manifest, check=check)


def delete(cluster, objects, *flags, check=True):
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    return cluster.kubectl.call("delete", "-f", "-", *flags, stdin=manifest, check=check, timeout_s=120)


def place(obj, folder):
    """Do what `helm install --namespace` does."""
    if obj["kind"] in CLUSTER_KINDS:
        return obj
    return obj | {"metadata": obj["metadata"] | {"namespace": folder.get_namespace(obj)}}


def replace_programs(workload):
    replaced = copy.deepcopy(workload)
    spec = get_pod_spec(replaced)
    for container in spec["containers"] + spec.get("initContainers", []):
        script = REPORT if container["name"] == "init" else SLEEP
        container.update(image=IMAGE, command=["sh", "-c", script])
    return replaced


def wait_for_quotas(cluster):
    def list_pending():
        quotas = list_objects(cluster, "resourcequotas")
        return [get_name(obj) for obj in quotas if obj["status"].get("used", {}).keys() != obj["spec"]["hard"].keys()]

    wait_for("the status of the quotas", list_pending)


def install(cluster, objects):
    """Create what surrounds the workloads, Namespaces first, and wait until it takes effect."""
    written = {get_name(obj): obj for obj in objects if obj["kind"] == "Namespace"}
    others = [obj for obj in objects if obj["kind"] != "Namespace"]
    create(cluster, [*written.values(), *others])
    created = time.monotonic()

    def list_pending():
        return written.keys() - {obj["metadata"]["namespace"] for obj in list_objects(cluster, "serviceaccounts")}

    wait_for("the ServiceAccounts", list_pending)
    wait_for_quotas(cluster)
    if any(obj["kind"] in POLICY_KINDS for obj in others):
        # No status says when the API server has loaded a policy.
        time.sleep(max(0, created + POLICY_S - time.monotonic()))


def create_surroundings(cluster, folders):
    names = set().union(*(folder.list_namespaces() for folder in folders))
    namespaces = [build_object("v1", "Namespace", name) for name in sorted(names)]
    install(cluster, namespaces + [place(obj, folder) for folder in folders for obj in folder.objects])


def select_named(objects, name):
    """Controllers and events add a suffix to the name of a workload."""
    return [obj for obj in objects if get_name(obj).startswith(name)]


def find_reason(message):
    return re.search(r"is (?:forbidden|invalid): (?:: )?(.*)", message)[1]


def submit(cluster, workloads):
    """Create workloads of different namespaces, and wait for all their pods or a rejection. Return the rejections."""
    errors = create(cluster, workloads, check=False).stderr.splitlines()
    rejections = {}
    for workload in workloads:
        name = get_name(workload)
        if lines := [line for line in errors if f'"{name}"' in line]:
            rejections[name] = find_reason(lines[0])
        elif workload["kind"] == "CronJob":
            namespace = workload["metadata"]["namespace"]
            cluster.kubectl.call("create", "job", name, f"--from=cronjob/{name}", "-n", namespace)

    def list_pending():
        pods = list_objects(cluster, "pods")
        failures = list_objects(cluster, "events?fieldSelector=reason=FailedCreate")
        pending = []
        for workload in workloads:
            name = get_name(workload)
            if events := select_named(failures, name):
                rejections[name] = find_reason(events[0]["message"])
            if name not in rejections and len(select_named(pods, name)) < count_replicas(workload):
                pending.append(name)
        return pending

    wait_for(f"the controllers, after the errors {errors}", list_pending)
    return rejections


def parse_files(text):
    """Return the values of lines such as ``cpu.weight:4``, by their names in claims."""
    values = {}
    for line in text.splitlines():
        path, value = line.split(":")
        name = PurePosixPath(path).name.replace(".", "_")
        values[name] = int(value) if name in ("cpu_weight", "oom_score_adj") else value
    return values


def read_cgroups(cluster):
    output = cluster.node.host.run(Command(argv=("sh", "-c", READ_CGROUPS))).stdout
    sections = [section.partition("\n") for section in output.split("#")[1:]]
    return {path: parse_files(text) for path, _, text in sections}


def read_values(pod, cgroups):
    uid = pod["metadata"]["uid"].replace("-", "_")
    (path,) = [path for path in cgroups if path.endswith(f"{uid}.slice")]
    parent = re.search(r"kubepods-(besteffort|burstable|pod)", path)[1]
    cgroup_class = {"besteffort": "BestEffort", "burstable": "Burstable", "pod": "Guaranteed"}[parent]
    kernel = {f"pod.{name}": value for name, value in cgroups[path].items()}
    for status in pod["status"]["containerStatuses"] + pod["status"].get("initContainerStatuses", []):
        if status["name"] == "init":
            files = parse_files(status["state"]["terminated"]["message"])
        else:
            container_id = status["containerID"].removeprefix("containerd://")
            files = cgroups[f"{path}/cri-containerd-{container_id}.scope"]
        assert len(files) == len(FILES.split()) + 1
        kernel |= {f"containers['{status['name']}'].{name}": value for name, value in files.items()}
    return {
        "class": {"status_class": pod["status"]["qosClass"], "cgroup_class": cgroup_class},
        "kernel": kernel,
        "quota": {"answer": "admitted"},
    }


def describe_rejection(reason):
    """None stands for a value that does not exist."""
    answer = "refused" if re.match("(exceeded|failed) quota", reason) else None
    kernel = {"pod.memory_max": None, "containers['app'].memory_max": None}
    values = {"class": {"status_class": None}, "kernel": kernel, "quota": {"answer": answer}}
    return Outcome(rejection=reason, values=values)


def is_ready(pod):
    return any(item["type"] == "Ready" and item["status"] == "True" for item in pod["status"].get("conditions", ()))


def run_batch(cluster, folders):
    """The workloads of a folder meet its quotas in their order."""
    rejections = {}
    for turn in range(max(len(folder.workloads) for folder in folders)):
        workloads = [place(folder.workloads[turn], folder) for folder in folders if turn < len(folder.workloads)]
        rejections |= submit(cluster, [replace_programs(workload) for workload in workloads])
    wait_for("ready pods", lambda: [pod["status"] for pod in list_objects(cluster, "pods") if not is_ready(pod)])
    pods = list_objects(cluster, "pods")
    cgroups = read_cgroups(cluster)
    outcomes = {}
    for folder in folders:
        for name in map(get_name, folder.workloads):
            if replicas := select_named(pods, name):
                outcomes[name] = Outcome(pod=replicas[0], values=read_values(replicas[0], cgroups))
            else:
                outcomes[name] = describe_rejection(rejections[name])
    cluster.kubectl.call("delete", ",".join(reversed(KINDS)), "-A", "--all", "--wait=false")
    wait_for_deletion(cluster)
    return outcomes


def count_containers(folder):
    """Return how many can run at once."""
    count = 0
    for workload in folder.workloads:
        spec = get_pod_spec(workload)
        sidecars = [container for container in spec.get("initContainers", ()) if "restartPolicy" in container]
        count += count_replicas(workload) * len(spec["containers"] + sidecars)
    return count


def list_batches(folders):
    """Group the folders so that all pods of a group fit on the node."""
    batches = [[]]
    for folder in folders:
        if sum(map(count_containers, [*batches[-1], folder])) * MOST_CPU_MILLI > NODE_CPU_MILLI:
            batches.append([])
        batches[-1].append(folder)
    return batches


def ask_default_quota(cluster, folders, outcomes):
    """If no quota of the user reaches a pod, the stage has one that forbids BestEffort pods. Record its answers."""
    namespaces = set()
    for folder in folders:
        if folder.has_default_quota and not folder.meets_quota:
            namespaces |= folder.list_namespaces(*KINDS)
    if not namespaces:
        return
    quotas = [build_object("v1", "ResourceQuota", "default", name, spec=NO_BEST_EFFORT) for name in namespaces]
    create(cluster, [add_labels(quota, OWNER) for quota in quotas])
    wait_for_quotas(cluster)
    for name, outcome in outcomes.items():
        if outcome.pod and outcome.pod["metadata"]["namespace"] in namespaces:
            pod = build_object("v1", "Pod", name, outcome.pod["metadata"]["namespace"], spec=outcome.pod["spec"])
            result = create(cluster, [pod], "--dry-run=server", check=False)
            if result.exit_status:
                assert "exceeded quota: default" in result.stderr
                outcome.values["quota"]["answer"] = "refused"


def collect_outcomes(cluster, folders):
    """Return the outcome of each workload by name, and leave no pod or PriorityClass behind."""
    create_surroundings(cluster, folders)
    outcomes = {}
    for batch in list_batches(folders):
        outcomes |= run_batch(cluster, batch)
    ask_default_quota(cluster, folders, outcomes)
    classes = [get_name(obj) for folder in folders for obj in folder.objects if obj["kind"] == "PriorityClass"]
    cluster.kubectl.call("delete", "priorityclasses", *classes, "--wait=false")
    return outcomes
