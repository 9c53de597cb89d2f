"""A cluster that `lab try --keep` has left, as its user reaches it."""

import json
import os
import re
import subprocess
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.kubernetes.binaries.releases import KNOWN
from lab.nodes.host import Deadline, wait_until
from tests.conftest import ARTIFACTS, NEWEST, NO_BINARIES, USER_CACHE
from tests.helpers.engines import Engine
from tests.helpers.own_core import confine, find_machine, list_schedules, read_schedule
from tests.kubernetes.conftest import PATIENCE_S

IMAGE = "lab.local/busybox:1"
FENCE = """\
table ip fence {
    chain check {
        ct direction reply accept
        ip daddr { 127.0.0.0/8, 10.244.0.0/24, 10.0.2.2, 10.0.2.15 } accept
        reject
    }
    chain output { type filter hook output priority 100; jump check; }
    chain forward { type filter hook forward priority 100; jump check; }
}
"""
"""Keeps every query and image pull on this machine."""


def require_addons():
    """Skip a test that would have to download or build kube-proxy or CoreDNS."""
    for name in (f"kube-proxy-{NEWEST}", f"coredns-{KNOWN['coredns']}"):
        is_cached = (USER_CACHE / "programs" / name / "origin.json").exists()
        if not is_cached and not (ARTIFACTS and any(ARTIFACTS.glob(f"{name}-*"))):
            pytest.skip(f"{NO_BINARIES} of {name}")


@dataclass
class KeptCluster:
    output: str
    exit_code: int
    node: str
    kubeconfig: str
    cache: Path
    engine: Engine

    @property
    def patience_s(self):
        return PATIENCE_S * self.engine.slowdown

    def lab(self, *args, stdin=None):
        return run_lab(self.engine, self.cache, *args, stdin=stdin)

    def run_on_node(self, script, stdin=None):
        result = self.lab("ssh", self.node, "--", script, stdin=stdin)
        assert result.returncode == 0, result.stdout
        return result.stdout

    def try_kubectl(self, *args, stdin=None):
        kubectl = self.cache / "programs" / f"kubernetes-{NEWEST}" / "kubectl"
        argv = [kubectl, f"--kubeconfig={self.kubeconfig}", f"--cache-dir={self.cache}/kubectl", *args]
        return subprocess.run(argv, input=stdin, capture_output=True, text=True, timeout=self.patience_s + 30)

    def kubectl(self, *args, stdin=None):
        result = self.try_kubectl(*args, stdin=stdin)
        assert result.returncode == 0, result.stderr
        return result.stdout

    def apply(self, *objects):
        self.kubectl("apply", "-f", "-", stdin=json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))

    def wait_ready(self, *objects):
        self.kubectl("wait", "--for=condition=Ready", f"--timeout={self.patience_s}s", *objects)

    def retry_kubectl(self, *args):
        """Return the output of a command that fails until a controller has caught up."""

        def probe():
            result = self.try_kubectl(*args)
            return (result if result.returncode == 0 else None), result.stderr

        return wait_until(" ".join(args), probe, Deadline.after(self.patience_s), interval_s=1).stdout


def run_lab(engine, cache, *args, stdin=None):
    env = {**os.environ, "LAB_CACHE": str(cache)}
    streams = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    timeout_s = 3 * PATIENCE_S * engine.slowdown
    return subprocess.run([*engine.lab, *args], env=env, input=stdin, text=True, timeout=timeout_s, **streams)


@contextmanager
def keep_cluster(engine, cache, artifacts, *args):
    require_addons()
    flags = ("--keep", "--provider=local", f"--versions={NEWEST}", f"--artifacts={artifacts}")
    result = run_lab(engine, cache, "try", *args, *flags)
    node = re.search(r"lab down ([\w-]+)", result.stdout)
    assert node, result.stdout
    try:
        if "is outdated and lacks" in result.stdout:
            pytest.skip("the kernel in LAB_ARTIFACTS is outdated: run `env -u LAB_ARTIFACTS lab fetch 1.37`")
        kubeconfig = re.search(r"KUBECONFIG=(\S+)", result.stdout)[1]
        cluster = KeptCluster(" ".join(result.stdout.split()), result.returncode, node[1], kubeconfig, cache, engine)
        cluster.run_on_node("nft -f -", stdin=FENCE)
        machine = find_machine(cache / "nodes" / cluster.node)
        assert list_schedules(machine) == {read_schedule()}, "a kept cluster has all CPUs"
        with confine(machine):
            yield cluster
    finally:
        run_lab(engine, cache, "down", node[1])


def build_pod(name, container=None, **spec):
    containers = [{"name": "app", "image": IMAGE, "imagePullPolicy": "Never", **(container or {})}]
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name, "labels": {"app": name}},
        "spec": {"containers": containers, "terminationGracePeriodSeconds": 1, **spec},
    }


def build_service(name, **spec):
    fields = {"selector": {"app": name}, "ports": [{"port": 80, "targetPort": 8080}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name}, "spec": fields}
