"""What becomes of generated applications under plain kubectl and the real controllers, with their own programs."""

import time

from lab.stages.common.collecting.context import POLICY_S
from tests.e2e.generated_folders import KINDS, get_name
from tests.e2e.plain_cluster import (
    create,
    delete,
    is_ready,
    list_objects,
    place,
    select_named,
    wait_for,
    wait_for_deletion,
)
from tests.e2e.plain_steps import find_unschedulable


def count_restarts(pod):
    return sum(status["restartCount"] for status in pod["status"].get("containerStatuses", ()))


def describe_state(pod):
    status = pod["status"]
    if find_unschedulable(pod):
        return "unschedulable"
    if count_restarts(pod):
        return "restarted"
    if is_ready(pod):
        return "ready"
    if "containerStatuses" not in status:
        return "new"
    return {"Pending": "waiting", "Running": "running", "Succeeded": "finished"}.get(status["phase"], "failed")


def describe_workload(pods, is_refused):
    states = {describe_state(pod) for pod in pods}
    if states == {"ready", "unschedulable"}:
        return "split"
    return "refused" if is_refused and not pods else " and ".join(states)


def read_values(pod):
    """Return the discrete values of a pod, by their expressions. Those that change in a crash loop are left out."""
    status = pod["status"]
    values = {"phase": status["phase"], "status_class": status["qosClass"]}
    if containers := status.get("containerStatuses"):
        values["restarts > 0"] = count_restarts(pod) > 0
    if containers and not count_restarts(pod):
        (container,) = containers
        values |= {"ready": is_ready(pod), "containers.app.ready": container["ready"]}
        if ended := container["state"].get("terminated"):
            values["containers.app.exit_code"] = ended["exitCode"]
    return values


def collect_values(cluster, application):
    """Return the values of each pod of each workload, and leave nothing behind."""
    objects = application.list_objects(application.workloads)
    if objects:
        create(cluster, objects)
        # No status says when the API server has loaded a webhook.
        time.sleep(POLICY_S)
    workloads = [place(workload, application) for workload in application.workloads.values()]
    errors = create(cluster, workloads, check=False).stderr
    pods = {}

    def list_pending():
        listed = list_objects(cluster, "pods")
        failures = " ".join(map(get_name, list_objects(cluster, "events?fieldSelector=reason=FailedCreate")))
        pending = {}
        for name, trait in application.traits.items():
            pods[name] = select_named(listed, name)
            state = describe_workload(pods[name], name in errors + failures)
            if state != trait.state or 0 < len(pods[name]) < trait.replicas:
                pending[name] = state
        return pending

    wait_for("the state of each trait", list_pending)
    cluster.kubectl.call("delete", ",".join(reversed(KINDS)), "-A", "--all", "--wait=false")
    if objects:
        delete(cluster, objects)
    wait_for_deletion(cluster)
    return {name: [read_values(pod) for pod in replicas] for name, replicas in pods.items()}
