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
    wait_for_quotas,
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


def describe_workload(pods, *, is_refused, has_had_pods):
    if not pods:
        return "removed" if has_had_pods else "refused" if is_refused else "absent"
    states = {describe_state(pod) for pod in pods}
    return "split" if states == {"ready", "unschedulable"} else " and ".join(states)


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


def wait_for_states(cluster, application, states, errors):
    """Return the pods of each workload, once all have the given states."""
    pods = {}

    def list_pending():
        listed = list_objects(cluster, "pods")
        events = list_objects(cluster, "events")
        failures = " ".join(get_name(event) for event in events if event.get("reason") == "FailedCreate")
        created = " ".join(event["message"] for event in events if event.get("reason") == "SuccessfulCreate")
        pending = {}
        for name, wanted in states.items():
            trait = application.traits[name]
            pods[name] = select_named(listed, name)
            state = describe_workload(pods[name], is_refused=name in errors + failures, has_had_pods=name in created)
            count = trait.replicas * (trait.pods if states.keys() == application.traits.keys() else 1)
            if state != wanted or 0 < len(pods[name]) < count:
                pending[name] = state
        return pending

    wait_for("the state of each trait", list_pending)
    return pods


def create_in_order(cluster, application):
    """Create the workloads, as many at once as their traits allow. Return the errors."""
    errors = ""
    batch = []
    for name, trait in application.traits.items():
        batch.append(place(application.workloads[name], application))
        if trait.first_state or name == list(application.traits)[-1]:
            errors += create(cluster, batch, check=False).stderr
            for cron_job in batch:
                if cron_job["kind"] == "CronJob" and not cron_job["spec"].get("suspend"):
                    job = get_name(cron_job)
                    cluster.kubectl.call("create", "job", job, f"--from=cronjob/{job}", "-n", "default")
            batch = []
        if trait.first_state:
            pods = wait_for_states(cluster, application, {name: trait.first_state}, errors)
            if trait.is_relabelled:
                cluster.kubectl.call(
                    "label", "pod", get_name(pods[name][0]), "app=other", "--overwrite", "-n", "default"
                )
    return errors


def collect_values(cluster, application):
    """Return the values of each pod of each workload, and leave nothing behind."""
    objects = [place(obj, application) for obj in application.list_objects(application.workloads)]
    if objects:
        create(cluster, objects)
        # No status says when the API server has loaded a webhook.
        time.sleep(POLICY_S)
        wait_for_quotas(cluster)
    errors = create_in_order(cluster, application)
    states = {name: trait.state for name, trait in application.traits.items()}
    pods = wait_for_states(cluster, application, states, errors)
    kinds = [*reversed(KINDS), "PersistentVolumeClaim"]
    cluster.kubectl.call("delete", ",".join(kinds), "-A", "--all", "--wait=false")
    if objects:
        delete(cluster, objects)
    wait_for_deletion(cluster)
    return {name: [read_values(pod) for pod in replicas] for name, replicas in pods.items()}
