"""The three tables classify all that the newest Kubernetes has, and all that the lab sets."""

import json
import re
import subprocess

import pytest

from lab.claims.stand_ins.controllers import CONTROLLERS
from lab.claims.stand_ins.kubelet_settings import SETTINGS
from lab.claims.stand_ins.workload_fields import FIELDS
from lab.core.model import Cell
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.kubelet.settings import build_kubelet_config
from lab.kubernetes.upstream.distribution import Installation
from lab.kubernetes.upstream.services import KUBELET_DNS
from lab.kubernetes.upstream.upstream_config import KUBELET_WITH_TOKENS, UPSTREAM_KUBELET
from lab.manifest.controller_requests import POD_KINDS
from lab.nodes.contract import Node
from lab.nodes.local import processes
from tests.conftest import NEWEST


@pytest.fixture(scope="module")
def plane(cache, artifacts, tmp_path_factory):
    folder = tmp_path_factory.mktemp("server")
    node = Node(id="none", provider="local", host=None, folder=folder, facts={}, local_address="127.0.0.1")
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    try:
        installation = Installation(node, releases, Cell(distro="upstream", version=NEWEST), {})
        installation.start_etcd()
        installation.start_apiserver()
        installation.wait_ready()
        yield installation
    finally:
        processes.kill_all(folder)


def test_every_field_of_a_workload_is_classified(plane):
    kubectl = plane._build_kubectl(plane._binaries)
    served = set()
    for group in ("api/v1", "apis/apps/v1", "apis/batch/v1"):
        for name, schema in json.loads(kubectl.raw(f"/openapi/v3/{group}"))["components"]["schemas"].items():
            kind = name.rpartition(".")[2].removesuffix("Spec")
            if name.endswith("Spec") and kind in POD_KINDS and kind != "Pod":
                served |= {(kind, field) for field in schema["properties"]}

    assert {(kind, field) for kind, fields in FIELDS.items() for field in fields} == served


def test_every_default_controller_is_classified(plane):
    command = [plane._binaries["kube-controller-manager"], "--help"]
    text = subprocess.run(command, capture_output=True, text=True, check=True, timeout=120).stdout
    every, disabled = (
        set(re.findall(r"[\w-]+-controller", re.search(f"{title} controllers: (.*)", text)[1]))
        for title in ("All", "Disabled-by-default")
    )

    assert set(CONTROLLERS) == every - disabled


def test_every_setting_of_the_kubelet_is_classified():
    config = build_kubelet_config({}, UPSTREAM_KUBELET, KUBELET_WITH_TOKENS, KUBELET_DNS, {"address": "127.0.0.1"})
    assert set(SETTINGS) == config.keys() - {"apiVersion", "kind"}
