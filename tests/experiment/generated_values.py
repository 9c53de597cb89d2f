"""Objects with generated values, and what a real API server stores for them."""

import json
import os
import re
from dataclasses import replace
from itertools import count
from random import Random
from types import SimpleNamespace

import pytest

from lab.core.model import Cell
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.upstream import api_server
from tests.conftest import NEWEST
from tests.helpers.scalars import generate_strings, quote

RANDOM = Random(os.environ.get("LAB_TEST_SEED", "1"))
STRINGS = generate_strings(RANDOM, 40)
NAMES = (f"case-{number}" for number in count())
SETUP = """\
apiVersion: v1
kind: Namespace
metadata: {name: lab}
---
apiVersion: v1
kind: ServiceAccount
metadata: {name: default, namespace: lab}
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: bags.example.com}
spec:
  group: example.com
  names: {kind: Bag, plural: bags}
  scope: Namespaced
  versions:
  - name: v1
    served: true
    storage: true
    schema: {openAPIV3Schema: {type: object, x-kubernetes-preserve-unknown-fields: true}}
"""
"""A Bag stores any key and any value."""


@pytest.fixture(scope="module")
def plain(cache, artifacts):
    """kubectl without the lab's HTTP client."""
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    with api_server.start(cache, releases, Cell(distro="upstream", version=NEWEST)) as server:
        server.wait_ready()
        server.kubectl.create(SETUP)
        server.kubectl.call("wait", "--for=condition=Established", "crd/bags.example.com")
        yield SimpleNamespace(kubectl=replace(server.kubectl, api=None), local=server.kubectl)


@pytest.fixture(params=["local", "k3s"])
def kubectl(request, plain):
    """Local nodes send common requests over HTTP, and k3s gets all of them from kubectl."""
    return plain.local if request.param == "local" else plain.kubectl


@pytest.fixture
def name():
    return next(NAMES)


def build_cluster(kubectl):
    node = SimpleNamespace(host=SimpleNamespace(run=lambda command: None))
    return SimpleNamespace(kubectl=kubectl, node=node, check_processes=lambda: None)


def ask_kubectl(plain, manifest, *, check=True):
    """Return the objects that `kubectl create` would store."""
    args = ("create", "--dry-run=server", "-n", "lab", "-o", "json", "-f", "-")
    output = plain.kubectl.call(*args, stdin=manifest, check=check).stdout
    return [json.loads(text) for text in re.split(r"(?m)^(?=\{)", output) if text]


def read_stored(plain, path, name, namespace="lab"):
    group = "apis/example.com/v1" if path == "bags" else "api/v1"
    return json.loads(plain.local.raw(f"/{group}/namespaces/{namespace}/{path}/{name}"))


def write_entries(scalars, indent):
    return "".join(f"{' ' * indent}k{number}: {scalar}\n" for number, scalar in enumerate(scalars))


def write_config_map(name):
    data = write_entries(map(quote, STRINGS), 2)
    return f"apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: {name}}}\ndata:\n  on: 12:30\n  0x1f: =\n{data}"


def write_pod(name):
    variables = "".join(f"    - {{name: V{number}, value: {quote(text)}}}\n" for number, text in enumerate(STRINGS))
    return f"""\
apiVersion: v1
kind: Pod
metadata:
  name: {name}
  annotations:
    y: 2026-03-01T10:00:00Z
    1.0: 12:30
    script: |
      echo 🚀
        echo "="
{write_entries(map(quote, STRINGS), 4)}\
spec:
  activeDeadlineSeconds: 1e3
  securityContext: {{fsGroup: 0o644, supplementalGroups: [08, 1_000, 0x1f, 2.0]}}
  containers:
  - name: app
    image: lab.local/busybox:1
    resources: {{requests: {{cpu: 0.10, memory: 1e8}}}}
    env:
{variables}"""


def select_values(pod):
    """Return the fields of ``write_pod``."""
    spec = pod["spec"]
    container = spec["containers"][0]
    annotations = {key: value for key, value in pod["metadata"]["annotations"].items() if "/" not in key}
    return annotations, spec["activeDeadlineSeconds"], spec["securityContext"], container["resources"], container["env"]
