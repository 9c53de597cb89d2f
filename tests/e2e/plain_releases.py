"""What the API server and the real controllers answer if a generated release is installed as `helm install -n` does."""

from dataclasses import dataclass

from tests.e2e.generated_folders import KINDS, get_name
from tests.e2e.generated_releases import DESCRIBE_POD
from tests.e2e.oracles import delete_policies
from tests.e2e.plain_cluster import (
    create,
    delete,
    find_reason,
    install,
    is_ready,
    list_objects,
    place,
    replace_programs,
    select_named,
    submit,
    wait_for,
    wait_for_deletion,
)


@dataclass(frozen=True)
class Answers:
    """``deletion`` is the reason for refusing one, and ``remaining`` has the workloads that have a pod after it."""

    rejections: dict
    admitted: list
    outputs: dict
    deletion: str
    remaining: list


def list_with_pods(cluster, workloads):
    pods = list_objects(cluster, "pods")
    return [name for name in map(get_name, workloads) if select_named(pods, name)]


def describe_pod(cluster, workload):
    (pod,) = select_named(list_objects(cluster, "pods"), get_name(workload))
    target = get_name(pod), "-n", pod["metadata"]["namespace"]
    return cluster.kubectl.call("exec", *target, "--", "sh", "-c", DESCRIBE_POD).stdout.strip()


def collect_answers(cluster, release):
    """Leave nothing of the release behind, because the lab must create all of it itself."""
    surroundings = [place(obj, release) for obj in release.objects]
    install(cluster, surroundings)
    rejections = submit(cluster, [place(replace_programs(workload), release) for workload in release.workloads])
    rejections[get_name(release.rogue)] = find_reason(create(cluster, [release.rogue], check=False).stderr)
    wait_for("ready pods", lambda: [pod["status"] for pod in list_objects(cluster, "pods") if not is_ready(pod)])
    admitted = list_with_pods(cluster, release.workloads)
    outputs = {get_name(workload): describe_pod(cluster, workload) for workload in release.entered}

    errors = delete(cluster, [place(workload, release) for workload in release.deleted], check=False).stderr
    accepted = [workload for workload in release.deleted if f'"{get_name(workload)}"' not in errors]
    wait_for("the deletion", lambda: list_with_pods(cluster, accepted))
    remaining = list_with_pods(cluster, release.workloads)

    delete_policies(cluster)
    cluster.kubectl.call("delete", ",".join(reversed(KINDS)), "-A", "--all", "--wait=false")
    delete(cluster, surroundings[::-1], "--ignore-not-found")
    wait_for_deletion(cluster)
    return Answers(rejections, admitted, outputs, find_reason(errors), remaining)
