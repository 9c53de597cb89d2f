"""Objects of a live cluster, read page by page through kubectl: it knows how to log in wherever its user can."""

from __future__ import annotations

import json
import shutil
import subprocess
from collections.abc import Iterator, Mapping, Sequence
from contextlib import suppress
from typing import Any

from lab.core.model import UsageError
from lab.manifest.podspecs import mapping_in
from lab.manifest.read import Item, Problem
from lab.scan.cure import POLICY
from lab.scan.diagnosis import owner_of

PAGE = 500
# Owners come before what they own.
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


class Refused(Exception):
    """What kubectl says when it gets no answer, or no good one."""


class ClusterReader:
    """The cluster that ``flags`` of kubectl lead to (--context, --kubeconfig); nothing in it is changed."""

    def __init__(self, flags: Sequence[str], namespace: str | None) -> None:
        if shutil.which("kubectl") is None:
            raise UsageError("--live reads the cluster through kubectl, which is not on PATH")
        self.flags = flags
        self._namespace = namespace
        self._owners: dict[str, tuple[str, str | None]] = {}

    def version(self) -> str:
        """Version of the API server, such as ``v1.36.3``; Refused if the cluster cannot be read."""
        return str(self._get("version").get("gitVersion"))

    def has_policy(self, minor: int) -> bool:
        """Whether the policy of ``lab cure`` is in a cluster 1.``minor``; False also if that may not be read."""
        version = "v1" if minor >= 36 else "v1beta1"
        path = f"apis/admissionregistration.k8s.io/{version}/mutatingadmissionpolicybindings/{POLICY}"
        with suppress(Refused):
            return bool(self._get(path).get("metadata"))
        return False

    def limit_ranges(self) -> dict[str, list[Mapping[str, Any]]]:
        """LimitRanges by namespace; Refused if they may not be listed."""
        found: dict[str, list[Mapping[str, Any]]] = {}
        for value in self._list("api/v1", "limitranges"):
            found.setdefault(str(mapping_in(value, "metadata").get("namespace")), []).append(value)
        return found

    def items(self) -> Iterator[Item | Problem]:
        """Every workload, every ConfigMap and every pod that has not finished; a Problem for what may not be listed.

        A workload is left out if its controller was listed, whose template is the same. Custom resources are not
        listed, so what they control is given.
        """
        for api, resource, kind in RESOURCES:
            try:
                for value in self._list(api, resource):
                    owner, metadata = owner_of(value), mapping_in(value, "metadata")
                    above = None if owner is None else str(owner.get("uid"))
                    if kind != "Pod":
                        self._owners[str(metadata.get("uid"))] = (f"{kind}/{metadata.get('name')}", above)
                        if above in self._owners:
                            continue
                    elif mapping_in(value, "status").get("phase") in ("Succeeded", "Failed"):
                        continue
                    value = {"apiVersion": api.partition("/")[2], "kind": kind, **value}
                    yield Item(value=value, file="cluster", kind=kind)
            except Refused as error:
                yield Problem("cluster", None, str(error))

    def owners(self, value: Mapping[str, Any]) -> tuple[str, ...]:
        """Owner chain of an object, nearest first, as far as what was listed shows."""
        owner = owner_of(value)
        if owner is None:
            return ()
        chain = [f"{owner.get('kind')}/{owner.get('name')}"]
        known = self._owners.get(str(owner.get("uid")))
        while known is not None and known[1] is not None:
            known = self._owners.get(known[1])
            chain += [known[0]] if known else []
        return tuple(chain)

    def _list(self, api: str, resource: str) -> Iterator[dict[str, Any]]:
        where = f"namespaces/{self._namespace}/{resource}" if self._namespace else resource
        token = ""
        while True:
            page = self._get(f"{api}/{where}?limit={PAGE}{token}")
            yield from page.get("items") or []
            more = mapping_in(page, "metadata").get("continue")
            if not more:
                return
            token = f"&continue={more}"

    def _get(self, path: str) -> dict[str, Any]:
        command = ["kubectl", *self.flags, "--request-timeout=60s", "get", "--raw", f"/{path}"]
        done = subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, check=False)
        if done.returncode != 0:
            raise Refused(done.stderr.decode(errors="replace").strip().rpartition("\n")[2])
        found: dict[str, Any] = json.loads(done.stdout)
        return found
