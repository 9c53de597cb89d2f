"""List the objects of a live cluster through kubectl, which handles authentication."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping
from contextlib import suppress
from typing import Any

from lab.core.model import UsageError
from lab.manifest.read import Item, Problem
from lab.manifest.workloads import get_mapping, get_namespace
from lab.scan.cure import POLICY
from lab.scan.diagnosis import get_controller

PAGE = 500
# Owners come before their dependents.
RESOURCES = (
    ("apis/apps/v1", "deployments", "Deployment"),
    ("apis/apps/v1", "statefulsets", "StatefulSet"),
    ("apis/apps/v1", "daemonsets", "DaemonSet"),
    ("apis/apps/v1", "replicasets", "ReplicaSet"),
    ("apis/batch/v1", "cronjobs", "CronJob"),
    ("apis/batch/v1", "jobs", "Job"),
    ("api/v1", "replicationcontrollers", "ReplicationController"),
    ("api/v1", "configmaps", "ConfigMap"),
    ("api/v1", "pods", "Pod"),
)


class KubectlError(Exception):
    """A kubectl request failed."""


class ClusterReader:
    """Read-only access to a cluster."""

    def __init__(self, context: str | None, kubeconfig: str | None, namespace: str | None = None) -> None:
        if shutil.which("kubectl") is None:
            raise UsageError("--live reads the cluster through kubectl, which is not on PATH")
        self.flags = [f"--{key}={value}" for key, value in (("context", context), ("kubeconfig", kubeconfig)) if value]
        self._namespace = namespace
        self._owners: dict[str, tuple[str, str | None]] = {}

    def get_version(self) -> str:
        """Return the API server's version, such as ``v1.36.3``, or raise KubectlError."""
        return str(self._get("version").get("gitVersion"))

    def has_policy(self, minor: int) -> bool:
        """Return whether the policy of ``lab cure`` is installed; False if access is denied."""
        version = "v1" if minor >= 36 else "v1beta1"
        path = f"apis/admissionregistration.k8s.io/{version}/mutatingadmissionpolicybindings/{POLICY}"
        with suppress(KubectlError):
            return bool(self._get(path).get("metadata"))
        return False

    def list_limit_ranges(self) -> dict[str, list[Mapping[str, Any]]]:
        """Return the LimitRanges by namespace, or raise KubectlError."""
        ranges: dict[str, list[Mapping[str, Any]]] = {}
        for value in self._list("api/v1", "limitranges"):
            ranges.setdefault(str(get_namespace(value)), []).append({**value, "kind": "LimitRange"})
        return ranges

    def list_items(self) -> Iterator[Item | Problem]:
        """Yield workloads, ConfigMaps and unfinished pods, and a Problem for each resource that cannot be listed.

        A workload is skipped if its controller, which has the same template, was listed.
        """
        for api, resource, kind in RESOURCES:
            try:
                for value in self._list(api, resource):
                    owner, metadata = get_controller(value), get_mapping(value, "metadata")
                    owner_uid = None if owner is None else str(owner.get("uid"))
                    if kind != "Pod":
                        self._owners[str(metadata.get("uid"))] = (f"{kind}/{metadata.get('name')}", owner_uid)
                        if owner_uid in self._owners:
                            continue
                    elif get_mapping(value, "status").get("phase") in ("Succeeded", "Failed"):
                        continue
                    value = {"apiVersion": api.partition("/")[2], "kind": kind, **value}
                    yield Item(value=value, file="cluster", kind=kind)
            except KubectlError as error:
                yield Problem("cluster", None, str(error))

    def get_owners(self, value: Mapping[str, Any]) -> tuple[str, ...]:
        """Return an object's owner chain among the listed objects, nearest first."""
        owner = get_controller(value)
        if owner is None:
            return ()
        chain = [f"{owner.get('kind')}/{owner.get('name')}"]
        entry = self._owners.get(str(owner.get("uid")))
        while entry is not None and entry[1] is not None:
            entry = self._owners.get(entry[1])
            chain += [entry[0]] if entry else []
        return tuple(chain)

    def _list(self, api: str, resource: str) -> Iterator[dict[str, Any]]:
        where = f"namespaces/{self._namespace}/{resource}" if self._namespace else resource
        token = ""
        while True:
            page = self._get(f"{api}/{where}?limit={PAGE}{token}")
            yield from page.get("items") or []
            more = get_mapping(page, "metadata").get("continue")
            if not more:
                return
            token = f"&continue={more}"

    def _get(self, path: str) -> dict[str, Any]:
        command = ["kubectl", *self.flags, "--request-timeout=60s", "get", "--raw", f"/{path}"]
        result = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        if result.returncode != 0:
            raise KubectlError(result.stderr.decode(errors="replace").strip().rpartition("\n")[2])
        response: dict[str, Any] = json.loads(result.stdout)
        return response
