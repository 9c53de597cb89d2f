"""Submit workloads as `lab try` does, to a fake API server with one quota of ``limits.cpu``.

As in Kubernetes, admission charges the quota at once, a controller frees it later, and admission sees that later still.
"""

import json
from types import SimpleNamespace

import yaml

from lab.kubernetes.client.kubectl import Kubectl
from lab.manifest.autoscalers import AUTOSCALER
from lab.nodes.host import finish_command
from labtools.tryout import adhoc
from tests.helpers.preparation import build_context
from tests.helpers.responses import add_status
from tests.labtools.manifests import parse_workloads

QUOTA_NAMESPACE = "lab-home-1"
INVALID = "spec.strategy.rollingUpdate.maxUnavailable: Invalid value: 0: may not be 0 when `maxSurge` is 0"


def make_workload(name, millicores, kind="Deployment", api_version="apps/v1", pod=None, **spec):
    container = {"name": "app", "image": "app", "resources": {"limits": {"cpu": f"{millicores}m"}}}
    template = {"spec": {"containers": [container], **(pod or {})}}
    metadata = {"name": name, "namespace": "shop"}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": {"template": template, **spec}}


def roll(**settings):
    return {"rollingUpdate": settings}


class Server:
    """``frees_after`` counts the reads of a quota until deleted pods are freed; ``stale`` the requests after that."""

    def __init__(self, hard, frees_after=2, stale=0):
        self.hard = hard
        self.frees_after = frees_after
        self.stale = stale
        self.pods = {}
        self.used = 0
        self.reads_left = None
        self.stale_views = []

    def run(self, command):
        line = " ".join(command.argv)
        body = yaml.safe_load(command.stdin) if " create " in line else None
        stdout = ""
        stderr = ""
        if " get pods " in line:
            names = self.pods if QUOTA_NAMESPACE in command.argv else []
            stdout = json.dumps({"items": [{"metadata": {"name": name}} for name in names]})
        elif line.endswith("/resourcequotas"):
            stdout = json.dumps({"items": [self._read_quota()]})
        elif " patch " in line:
            self.pods |= {name: 0 for name in self.pods if f"pod/{name}" in command.argv}
            self.reads_left = self.frees_after
        elif " delete " in line:
            self.pods = {name: cpu for name, cpu in self.pods.items() if f"pod/{name}" not in command.argv}
            self.reads_left = self.frees_after
        elif "?dryRun=All" in line and body["kind"] != "Pod" and "selector" not in body["spec"]:
            # The workloads of these tests are partial. Accept them as they are.
            stdout = json.dumps(body)
        elif "/deployments?dryRun=All" in line:
            stdout, stderr = self._default_deployment(body)
        elif "/pods?dryRun=All" in line:
            stderr = self._judge(body, self._view_usage())
            stdout = json.dumps({**body, "status": {"qosClass": "Burstable"}})
        elif body:
            stdout, stderr = self._create(body["items"])
        status = int(bool(stderr))
        return finish_command("test", command, 0, status, stdout.encode(), add_status(command, status, stderr).encode())

    def _read_quota(self):
        if self.reads_left == 0:
            self.stale_views = [self.used] * self.stale
            self.used = sum(self.pods.values())
        if self.reads_left is not None:
            self.reads_left -= 1
        return {
            "metadata": {"name": "budget"},
            "spec": {"hard": {"limits.cpu": f"{self.hard}m", "requests.storage": "1Gi", "services": "2"}},
            "status": {"used": {"limits.cpu": f"{self.used}m", "requests.storage": "0", "services": "0"}},
        }

    def _view_usage(self):
        return self.stale_views.pop() if self.stale_views else self.used

    def _default_deployment(self, deployment):
        spec = {"replicas": 1, "strategy": {}, **deployment["spec"]}
        strategy = spec["strategy"]
        if strategy.setdefault("type", "RollingUpdate") == "RollingUpdate":
            strategy["rollingUpdate"] = {"maxSurge": "25%", "maxUnavailable": "25%"} | strategy.get("rollingUpdate", {})
        if strategy.get("rollingUpdate") == {"maxSurge": 0, "maxUnavailable": 0}:
            return "", f'The Deployment "{deployment["metadata"]["name"]}" is invalid: {INVALID}\n'
        return json.dumps({"spec": spec}), ""

    def _judge(self, pod, used):
        if pod["metadata"]["namespace"] != QUOTA_NAMESPACE or used + _read_millicores(pod) <= self.hard:
            return ""
        return f'Error from server (Forbidden): pods "{pod["metadata"]["name"]}" is forbidden: exceeded quota: budget\n'

    def _create(self, pods):
        stdout = ""
        stderr = ""
        for pod in pods:
            rejection = self._judge(pod, self._view_usage())
            stderr += rejection
            if not rejection:
                self.pods[pod["metadata"]["name"]] = _read_millicores(pod)
                self.used += _read_millicores(pod)
                stdout += f"pod/{pod['metadata']['name']}\n"
        return stdout, stderr


def _read_millicores(pod):
    return int(pod["spec"]["containers"][0]["resources"]["limits"]["cpu"].removesuffix("m"))


def submit(server, objects, folder):
    """Return the workloads and the raw output of a stage that creates their pods."""
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "budget", "namespace": "shop"}}
    workloads = parse_workloads(yaml.safe_dump_all([quota, *objects]), "shop.yaml", [AUTOSCALER])
    experiment = adhoc.build_experiment(workloads, folder)
    cluster = SimpleNamespace(kubectl=Kubectl(host=server, argv=("kubectl",), kubeconfig="config"))
    raw = {}
    build_context(cluster, experiment, raw.__setitem__).create_pods(experiment.pods)
    return workloads, raw
