"""Workloads from a seed: kinds, quotas, storage, mistakes, slow starts, probes, hooks, deadlines and exits."""

import random

from tests.kubernetes.kept import IMAGE

SERVE = "trap 'exit 0' TERM; httpd -f -p 8080 -h /etc & wait"
IDLE = "trap 'exit 0' TERM; sleep 9999 & wait"
FAILS_ONCE = "mkdir /state/once && exit 5; "
OOM = "dd if=/dev/zero of=/dev/null bs=64M count=1"
OPEN = {"tcpSocket": {"port": 8080}, "timeoutSeconds": 5}
CLOSED = {"tcpSocket": {"port": 81}}
QUOTA = "example.com/pods"
"""The annotation with the number of pods that the workload's namespace allows."""
STORAGE = "example.com/storage"
"""The annotation with the storage that it allows. Each replica claims 1Gi."""
HELM_HOOK = "helm.sh/hook"
SERVERS = ("Pod", "Deployment", "StatefulSet", "DaemonSet")


def build_container(name, script, **fields):
    command = ["sh", "-c", script] if script else ["/absent"]
    mounts = [{"name": "state", "mountPath": "/state"}]
    resources = {"requests": {"cpu": "20m", "memory": "32Mi"}, "limits": {"memory": "32Mi"}}
    fixed = {"image": IMAGE, "imagePullPolicy": "Never", "volumeMounts": mounts, "resources": resources}
    return {"name": name, "command": command, **fixed, **fields}


def choose(rng, harmless, harmful, share=0.1):
    """Most choices are harmless, so that about half of the workloads are healthy."""
    return rng.choice(harmful if rng.random() < share else harmless)


def build_slow_server(rng):
    """It outlasts the usual watch."""
    probes = choose(
        rng,
        [
            {"startupProbe": OPEN | {"periodSeconds": 5, "failureThreshold": 30}, "livenessProbe": OPEN},
            {"readinessProbe": OPEN | {"periodSeconds": 5}},
        ],
        [{"startupProbe": OPEN | {"periodSeconds": 5, "failureThreshold": 7}}],
        0.25,
    )
    return build_container("app", f"sleep 45; {SERVE}", **probes)


def build_server(rng):
    if rng.random() < 0.15:
        return build_slow_server(rng)
    script = choose(rng, [SERVE], ["sleep 3", "sleep 3; exit 4", FAILS_ONCE + SERVE, OOM, ""], 0.2)
    probes = choose(
        rng,
        [
            {},
            {"readinessProbe": OPEN | {"periodSeconds": 2, "initialDelaySeconds": 4}},
            {"livenessProbe": OPEN | {"periodSeconds": 5, "initialDelaySeconds": 5}},
            {"livenessProbe": CLOSED | {"initialDelaySeconds": 600}},
            # These may first run after the lab's watch.
            {"readinessProbe": {"exec": {"command": ["true"]}, "timeoutSeconds": 5, "periodSeconds": 45}},
            {"readinessProbe": OPEN | {"periodSeconds": 2, "initialDelaySeconds": 40}},
            {"startupProbe": OPEN | {"periodSeconds": 2, "failureThreshold": 30}, "livenessProbe": OPEN},
        ],
        [
            {"readinessProbe": CLOSED | {"periodSeconds": 3}},
            {"livenessProbe": CLOSED | {"periodSeconds": 3}},
            # It kills only after the lab's watch.
            {"livenessProbe": CLOSED | {"periodSeconds": 5, "failureThreshold": 9}},
            {"startupProbe": CLOSED | {"periodSeconds": 3}},
        ],
        0.25,
    )
    return build_container("app", script, **probes)


def build_task(rng):
    script = choose(rng, ["sleep 3", "sleep 14", "sleep 40"], ["exit 4", FAILS_ONCE + "true", OOM, ""], 0.25)
    probes = rng.choice([{}, {}, {"readinessProbe": CLOSED}, {"livenessProbe": CLOSED | {"failureThreshold": 30}}])
    return build_container("app", script, **probes)


def build_spec(rng, *, is_task):
    app = build_task(rng) if is_task else build_server(rng)
    if hook := choose(rng, [None, None, "true"], ["false"], 0.06):
        # A task's hook could outlive its container.
        if not is_task or hook == "false":
            app["lifecycle"] = {"postStart": {"exec": {"command": [hook]}}}
    spec = {"containers": [app], "initContainers": [], "volumes": [{"name": "state", "emptyDir": {}}]}
    if script := choose(rng, [None, None, "true"], ["exit 2", IDLE, FAILS_ONCE + "true", FAILS_ONCE + "true"], 0.18):
        spec["initContainers"].append(build_container("setup", script))
    if script := choose(rng, [None, None, IDLE], ["sleep 1; exit 6"], 0.05):
        spec["initContainers"].append(build_container("sidecar", script, restartPolicy="Always"))
    if rng.random() < 0.2:
        spec["containers"].append(build_container("proxy", IDLE))
    return spec | {"terminationGracePeriodSeconds": 2}


def build_workload(rng, name):
    kind = rng.choice([*SERVERS, "Deployment", "Pod", "Job", "Job", "Job", "CronJob"])
    is_task = kind not in SERVERS or (kind == "Pod" and rng.random() < 0.4)
    spec = build_spec(rng, is_task=is_task)
    if is_task:
        spec["restartPolicy"] = rng.choice(["Never", "OnFailure"])
    metadata = {"name": name, "labels": {"app": name}}
    if kind == "Pod":
        if rng.random() < 0.15:
            spec["activeDeadlineSeconds"] = 8
        return {"apiVersion": "v1", "kind": kind, "metadata": metadata, "spec": spec}
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    if kind in SERVERS:
        fields = {"selector": {"matchLabels": {"app": name}}, "minReadySeconds": rng.choice([0, 0, 5])}
        if kind != "DaemonSet":
            fields["replicas"] = rng.choice([1, 2, 3])
            if rng.random() < 0.4:
                metadata |= {"namespace": name, "annotations": {QUOTA: str(rng.choice([1, 2, 3]))}}
        if kind == "StatefulSet":
            fields["podManagementPolicy"] = "Parallel"
            if "namespace" not in metadata:
                add_claim(rng, metadata, fields)
        return {"apiVersion": "apps/v1", "kind": kind, "metadata": metadata, "spec": fields | {"template": template}}
    job = {"template": template, "backoffLimit": rng.choice([0, 1, 2])}
    if deadline_s := rng.choice([None, 300, 8]):
        job["activeDeadlineSeconds"] = deadline_s
    if kind == "CronJob":
        job = {"schedule": "0 0 29 2 *", "jobTemplate": {"spec": job}}
    return {"apiVersion": "batch/v1", "kind": kind, "metadata": metadata, "spec": job}


def build_late_deciders(rng):
    """Return pods that are decided late: by their end, a hook, a probe, or each of the kubelet's rules for storage."""

    def write(path, mib):
        return f"dd if=/dev/zero {path} bs=1M count={mib}; {SERVE}"

    def build(name, script, *, volume=None, limit=None, fields=None, **probes):
        app = build_container("app", script, **probes)
        app["resources"]["limits"] |= {"memory": "64Mi"} | ({"ephemeral-storage": limit} if limit else {})
        spec = {"containers": [app], "volumes": [{"name": "state", "emptyDir": volume or {}}], **(fields or {})}
        metadata = {"name": name, "labels": {"app": name}}
        return {
            "apiVersion": "v1",
            "kind": "Pod",
            "metadata": metadata,
            "spec": spec | {"terminationGracePeriodSeconds": 2},
        }

    delay = {"initialDelaySeconds": rng.choice([35, 45]), "periodSeconds": 3}
    over_mib = rng.choice([8, 12])
    into_volume = write("of=/state/data", over_mib)
    small = {"sizeLimit": "5Mi"}
    # Its limit raises that of the pod, so that only the container's own limit is exceeded.
    roomy = build_container("proxy", IDLE)
    roomy["resources"]["limits"]["ephemeral-storage"] = "100Mi"
    container_limit = build("container-limit", write("of=/tmp/data", over_mib), limit="5Mi")
    container_limit["spec"]["containers"].append(roomy)
    late_s = rng.choice([40, 50])
    one_off = {"restartPolicy": rng.choice(["Never", "OnFailure"])}
    two_steps = build("two-steps", "sleep 3", fields=one_off)
    two_steps["spec"]["containers"].append(build_container("second", f"sleep {late_s}"))
    install = f"sleep {late_s}; cp /bin/busybox /state/part; mv /state/part /state/true; {SERVE}"
    command = {"exec": {"command": ["/state/true"]}, "periodSeconds": 5, "timeoutSeconds": 5, "failureThreshold": 30}

    def delay_hook(code):
        return {"postStart": {"exec": {"command": ["sh", "-c", f"sleep {late_s}; exit {code}"]}}}

    return [
        build("one-off-passes", f"sleep {late_s}", fields=one_off),
        build("one-off-fails", f"sleep {late_s}; exit 1", fields=one_off),
        two_steps,
        build("late-hook-passes", SERVE, lifecycle=delay_hook(0)),
        build("late-hook-fails", SERVE, lifecycle=delay_hook(1)),
        build("late-command", install, **{rng.choice(["startupProbe", "readinessProbe"]): command}),
        build("late-pass", SERVE, livenessProbe=OPEN | delay),
        build("late-kill", SERVE, livenessProbe=CLOSED | delay),
        build("broken-probe", SERVE, startupProbe={"httpGet": {"port": "absent"}, "periodSeconds": 2}),
        build("within-limits", write("of=/state/data", 2), volume=small, limit="5Mi"),
        build("volume-limit", into_volume, volume=small),
        build("pod-limit", into_volume, limit="5Mi"),
        container_limit,
        build("critical", into_volume, volume=small, limit="5Mi", fields={"priorityClassName": "system-node-critical"}),
    ]


def add_claim(rng, metadata, fields):
    name = metadata["name"]
    metadata |= {"namespace": name, "annotations": {STORAGE: rng.choice(["500Mi", "2Gi", "3Gi", "3Gi"])}}
    claim = {"accessModes": ["ReadWriteOnce"], "storageClassName": name, "resources": {"requests": {"storage": "1Gi"}}}
    fields["volumeClaimTemplates"] = [{"metadata": {"name": "data"}, "spec": claim}]


def build_migration(rng, workload):
    """Return a short Job that shares the quota of a workload. It comes first, so it takes over the annotation."""
    name = f"{workload['metadata']['name']}-job"
    annotations = workload["metadata"].pop("annotations") | rng.choice([{}, {HELM_HOOK: "pre-install"}])
    namespace = workload["metadata"]["namespace"]
    metadata = {"name": name, "namespace": namespace, "labels": {"app": name}, "annotations": annotations}
    spec = {
        "containers": [build_container("app", "sleep 2")],
        "volumes": [{"name": "state", "emptyDir": {}}],
        "restartPolicy": "Never",
    }
    template = {"metadata": {"labels": {"app": name}}, "spec": spec}
    return {"apiVersion": "batch/v1", "kind": "Job", "metadata": metadata, "spec": {"template": template}}


def list_volumes(workload):
    """Return what a provisioner would create for the claims of a workload."""
    name = workload["metadata"]["name"]
    volumes = []
    for number in range(3 if "volumeClaimTemplates" in workload["spec"] else 0):
        spec = {"capacity": {"storage": "1Gi"}, "accessModes": ["ReadWriteOnce"], "storageClassName": name}
        spec["hostPath"] = {"path": "/tmp"}
        metadata = {"name": f"{name}-{number}"}
        volumes.append({"apiVersion": "v1", "kind": "PersistentVolume", "metadata": metadata, "spec": spec})
    return volumes


def add_mistake(rng, workload):
    """Make the workload invalid, while its pod stays valid."""
    spec = workload["spec"]
    if workload["kind"] == "CronJob":
        spec["schedule"] = "every night"
    elif workload["kind"] == "Job":
        del spec["template"]["spec"]["restartPolicy"]
    elif workload["kind"] != "Pod" and rng.random() < 0.5:
        spec["selector"] = {"matchLabels": {"app": "other"}}
    elif workload["kind"] != "Pod":
        spec["template"]["spec"]["restartPolicy"] = "OnFailure"


def list_context(workload):
    """Return the objects to apply before a workload."""
    annotations = workload["metadata"].get("annotations", {})
    resources = {QUOTA: "pods", STORAGE: "requests.storage"}
    hard = {resource: annotations[key] for key, resource in resources.items() if key in annotations}
    if not hard:
        return []
    name = workload["metadata"]["namespace"]
    quota = {"metadata": {"name": "budget", "namespace": name}, "spec": {"hard": hard}}
    return [
        {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}},
        {"apiVersion": "v1", "kind": "ResourceQuota", **quota},
    ]


def generate(seed, count):
    """Return groups of workloads that belong together."""
    rng = random.Random(seed)
    groups = []
    for number in range(1, count + 1):
        workload = build_workload(rng, f"w{number}")
        if rng.random() < 0.12:
            add_mistake(rng, workload)
        has_migration = QUOTA in workload["metadata"].get("annotations", {}) and rng.random() < 0.7
        groups.append([build_migration(rng, workload), workload] if has_migration else [workload])
    return groups + [[workload] for workload in build_late_deciders(rng)]
