"""How the fake cluster responds to kubectl and to commands on its node.

To teach it a new request, add a function with ``@responds_to(PATTERN)``. The pattern is a regular expression for the
whole command, with its arguments joined by spaces. The function gets the cluster, the standard input and the groups
of the pattern, and returns the standard output: a text, a JSON object, or None. The first matching pattern is used.
"""

import json
import re
from collections.abc import Callable
from functools import partial
from pathlib import Path

import yaml

from lab.core.formatting import MIB
from lab.core.model import JSON
from lab.experiment.schema import NAMESPACE, NODE
from tests.stages.requests.cluster import NODE_LOST_S, REACTION_S, START_S, FakeCluster
from tests.stages.requests.journal import KERNEL, KUBELET

STATIC_POD_PATH = "/etc/kubernetes/manifests"
UNIT_FAILED = "lab-kubelet.service: Main process exited, code=exited, status=1/FAILURE"
RESPONSES: list[tuple[re.Pattern[str], Callable]] = []


class Rejection(Exception):
    """The command exits with status 1 and this error output."""


class UnknownRequest(Exception):
    """The fake has no response to a command."""


def responds_to(pattern: str) -> Callable:
    def register(function: Callable) -> Callable:
        RESPONSES.append((re.compile(pattern, re.DOTALL), function))
        return function

    return register


def respond(cluster: FakeCluster, command: str, stdin: str) -> str:
    """Return the standard output of a command, or raise Rejection."""
    for pattern, function in RESPONSES:
        if match := pattern.fullmatch(command):
            output = function(cluster, stdin, *match.groups())
            if isinstance(output, dict):
                return json.dumps(output)
            return output or ""
    raise UnknownRequest(f"the fake cluster does not know `{command}`: add it to tests/stages/requests/responses.py")


def receive_file(cluster: FakeCluster, path: str, text: str) -> None:
    """React to a file that the lab wrote on the node."""
    if path.startswith(STATIC_POD_PATH):
        cluster.clock.schedule(REACTION_S, partial(cluster.create_mirror_pod, yaml.safe_load(text)))


# The API server.


@responds_to(r"kubectl get pods (?:-A|-n (\S+)) -o json")
def list_pods(cluster, stdin, namespace):
    pods = [pod for pod in cluster.pods.values() if namespace in (None, pod["metadata"]["namespace"])]
    return {"items": pods}


@responds_to(r"kubectl get --raw /api/v1/pods\?watch=.*")
def watch_pods(cluster, stdin):
    lines = [json.dumps({"type": "MODIFIED", "object": pod}) for pod in cluster.pods.values()]
    return "\n".join(lines)


@responds_to(r"kubectl get --raw /api/v1/pods")
def list_pods_with_version(cluster, stdin):
    return {"metadata": {"resourceVersion": "1"}, "items": list(cluster.pods.values())}


@responds_to(r"kubectl get pod (\S+) -n \S+ -o json")
def get_pod(cluster, stdin, name):
    return cluster.pods[name]


@responds_to(r"kubectl get namespace (\S+) --ignore-not-found -o json")
def get_namespace(cluster, stdin, name):
    return {"metadata": {"name": name}}


@responds_to(r"kubectl get node \S+ -o json")
def get_node(cluster, stdin):
    return cluster.describe_node()


@responds_to(r"kubectl get nodes(,serviceaccounts)? -A -o json")
def list_nodes(cluster, stdin, with_accounts):
    items = [cluster.describe_node()]
    if with_accounts:
        for namespace in (NAMESPACE, "kube-system"):
            items.append({"kind": "ServiceAccount", "metadata": {"name": "default", "namespace": namespace}})
    return {"items": items}


@responds_to(r"kubectl get serviceaccounts -A -o json")
def list_accounts(cluster, stdin):
    return {"items": [{"metadata": {"name": "default", "namespace": name}} for name in sorted(cluster.namespaces)]}


@responds_to(r"kubectl get (?:events|--raw \S+/events).*")
def list_events(cluster, stdin):
    return {"items": []}


@responds_to(r"kubectl get resourcequota .*")
def get_quota(cluster, stdin):
    is_counted = cluster.clock.now_s >= REACTION_S
    return {"status": {"used": {"pods": "0"}}} if is_counted else {}


@responds_to(r"kubectl get --raw \S+/resourcequotas")
def list_quotas(cluster, stdin):
    quota = {"metadata": {"name": "pods"}, "spec": {"hard": {"pods": "1"}}}
    status = {"status": quota["spec"]} if cluster.clock.now_s >= REACTION_S else {}
    return {"items": [quota | status]}


@responds_to(r"kubectl create --raw \S+/podtemplates\?dryRun=All .*")
def admit_template(cluster, stdin):
    """The API server is slow to load a policy that refuses everything."""
    if cluster.clock.now_s >= 2 * REACTION_S:
        raise Rejection("ValidatingAdmissionPolicy denied request")


@responds_to(r"kubectl create --raw \S+dryRun=All\S* \S+ -f -")
@responds_to(r"kubectl create -f - --dry-run=server -o name")
def admit_pod(cluster, stdin):
    pod = yaml.safe_load(stdin)
    _check_admission(cluster, pod)
    return {**pod, "status": {"qosClass": "Burstable"}}


@responds_to(r"kubectl (?:apply|create) .*-f -.*")
def create_objects(cluster, stdin):
    for document in yaml.safe_load_all(stdin):
        if document and document["kind"] == "Pod":
            _check_admission(cluster, document)
            cluster.create_pod(document)
        elif document and document["kind"] == "Namespace":
            cluster.clock.schedule(START_S, partial(cluster.namespaces.add, document["metadata"]["name"]))


def _check_admission(cluster: FakeCluster, pod: JSON) -> None:
    name = pod["metadata"]["name"]
    if name in cluster.rejected_pods:
        raise Rejection(f'Error from server (Forbidden): pods "{name}" is forbidden')


@responds_to(r"kubectl delete ((?:pod/\S+ )+).*--grace-period=(\d+).*")
def delete_pods(cluster, stdin, pods, grace_s):
    for pod in pods.split():
        cluster.delete_pod(pod.removeprefix("pod/"), int(grace_s))


@responds_to(r"kubectl patch pod (\S+) .*--subresource resize .*")
def resize_pod(cluster, stdin, name):
    cluster.resize_pod(name)


# The kubelet.


@responds_to(r"sh \S+/kubelet_start\.sh.*")
def start_kubelet(cluster, stdin):
    if cluster.kubelet_error:
        cluster.change_node_status("Unknown", NODE_LOST_S)
        raise Rejection("Job for lab-kubelet.service failed")
    cluster.change_node_status("True", REACTION_S)


@responds_to(r"systemctl show --property=Result --value (\S+)")
def read_unit_result(cluster, stdin, unit):
    return "exit-code" if unit == "lab-kubelet" and cluster.kubelet_error else "success"


@responds_to(r"journalctl --unit lab-kubelet --lines=.*")
def read_kubelet_log(cluster, stdin):
    return f'E0115 08:00:00.000000 1 run.go:1] "command failed" err="{cluster.kubelet_error}"\n{UNIT_FAILED}\n'


@responds_to(r"sh -c rm /var/lib/kubelet/cpu_manager_state")
def remove_checkpoint(cluster, stdin):
    cluster.kubelet_error = ""


@responds_to(r"curl .*/metrics")
def read_metrics(cluster, stdin):
    return 'kubelet_desired_pods{static=""} 1\n'


@responds_to(r"curl .*/stats/summary\S*")
def read_node_statistics(cluster, stdin):
    memory = {"time": "2027-01-15T08:00:00Z", "availableBytes": 3500 * MIB, "workingSetBytes": 500 * MIB}
    return {"node": {"memory": memory}}


@responds_to(r"python3 -c .*import Summary.*")
def read_pod_statistics(cluster, stdin):
    """The reported usage grows by 20 MiB per second."""
    usage_bytes = int(cluster.clock.now_s * 20 * MIB)
    return {"pods": {f"{NAMESPACE}/{name}": usage_bytes for name in cluster.pods}}


# The node.


@responds_to(r"journalctl .*--show-cursor")
def read_journal_end(cluster, stdin):
    return cluster.journal.read_end()


@responds_to(r"journalctl .*(--dmesg|--unit \S+) --cursor (\d+)")
def read_journal(cluster, stdin, selector, cursor):
    return cluster.journal.read_from(cursor, KERNEL if selector == "--dmesg" else KUBELET)


@responds_to(r"cat /proc/meminfo")
def read_meminfo(cluster, stdin):
    return "MemAvailable: 3500000 kB\nActive(file): 20000 kB\n"


@responds_to(r"cat \S+/hog-once\.jsonl")
def read_hog_output(cluster, stdin):
    return '{"kind": "start", "program": "hog-once", "version": 1}\n{"kind": "end", "ok": true}\n'


@responds_to(r"systemd-run .*/hog(?:_once)?\.py .*")
def start_hog(cluster, stdin):
    cluster.change_pressure(True)


@responds_to(r"sh -c .*/cgroup\.procs.*")
def list_runnable_processes(cluster, stdin):
    return "7 (sh) R 1\n" * 3


@responds_to(r"systemctl stop lab-press\.service")
def stop_hog(cluster, stdin):
    cluster.change_pressure(False)


@responds_to(r"sh -c .* \S+/(?:hog|working_set|cpu_window)\.py .*")
def measure(cluster, stdin):
    """A measurement takes time. It has no output, so the cpu stage uses all tries of every window."""
    cluster.clock.advance(10)


@responds_to(rf"rm -f ({STATIC_POD_PATH}/\S+)")
def remove_static_pod(cluster, stdin, path):
    cluster.delete_pod(f"{Path(path).stem}-{NODE}", REACTION_S)


@responds_to(r"python3 \S+/pod_inside\.py (.*)")
def read_inside(cluster, stdin, request):
    records = [{"kind": "start", "program": "pod-inside", "version": 1}]
    for pod in json.loads(request):
        for container in pod["containers"]:
            report = "lab-write done"
            records.append({"kind": "container", "pod": pod["name"], "name": container["name"], "report": report})
    records.append({"kind": "end", "ok": True})
    return "".join(json.dumps(record) + "\n" for record in records)


@responds_to(r"python3 \S+/pod_loads\.py (.*)")
def read_loads(cluster, stdin, request):
    loads = [{"kind": "load", "id": item["id"], "over": cluster.are_loads_over} for item in json.loads(request)]
    records = [{"kind": "start", "program": "pod-loads", "version": 1}, *loads, {"kind": "end"}]
    return "".join(json.dumps(record) + "\n" for record in records)


@responds_to(r"kubectl get serviceaccount .*")
@responds_to(r"kubectl delete (?:--raw \S+/events|--ignore-not-found -f -|resourcequotas --all .*)")
@responds_to(r"kubectl (?:exec|patch) .*")
@responds_to(r"(?:grep|uname) .*")
@responds_to(r"systemctl restart containerd|journalctl --sync")
@responds_to(r"sh -c .*(?:grep --recursive|cgroup\.kill|drop_caches|nft -f|br_netfilter|systemctl stop lab-watch).*")
@responds_to(r"sh \S+/(?:k3s_start|k3s_busybox)\.sh.*")
@responds_to(r"python3 (?:-B )?\S+/(?:pod_cgroups|pod_logs|pod_signal|oci_image)\.py.*")
@responds_to(r"nft -f -|timeout 2 busybox nslookup .*")
@responds_to(r"systemd-run .*/pod_watch\.py")
@responds_to(r"systemd-run .*/pod_memory\.py .*|systemctl stop lab-samples|sh -c .* /run/lab-samples/\S+")
def succeed(cluster, stdin):
    """These requests change nothing that the lab waits for, and it decides nothing by their output."""
