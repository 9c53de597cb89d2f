"""An experiment folder, and a fake node that replays the output of a real v1.37.1 node."""

import json
import os
import subprocess
import time
from contextlib import contextmanager
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

import pytest

from lab import stages
from lab.cli.setup import open_releases
from lab.core.model import Environment
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.contract import Cluster
from lab.kubernetes.upstream.addons import Addons
from lab.nodes.contract import Node, NodeOptions
from lab.nodes.digitalocean import provider as droplet
from lab.nodes.host import LocalHost
from tests.conftest import ROOT

TEXTS = {path.name: path.read_text() for path in (ROOT / "tests/data/captures/v1.37.1/class").iterdir()}
UNFIXED_TEXTS = {path.name: path.read_text() for path in (ROOT / "tests/data/captures/v1.34.12/class").iterdir()}
BY_STAGE = ("pods.json", "cgroups.jsonl")

POD = """\
apiVersion: v1
kind: Pod
metadata: {name: emp-burstable}
spec:
  resources: {}
  containers: [{name: app, image: any, resources: {requests: {cpu: 100m, memory: 64Mi}}}]
"""
CLAIM = """\
```yaml
id: is-burstable
stage: class
title: With the fix an empty block changes nothing
when: "True"
predict: pods['emp-burstable'].status_class == 'Burstable'
falsify: pods['emp-burstable'].status_class != 'Burstable'
```
"""


@pytest.fixture(autouse=True)
def no_cloud(monkeypatch, tmp_path):
    """Hide the user's token and cache from the CLI tests."""
    for name in droplet.TOKENS:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))


class Experiment:
    """An experiment folder in a Git repository."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder

    def write(self, claim: str, *, commit: bool = True, after_s: int = 0) -> None:
        (self.folder / "CLAIM.md").write_text(claim)
        if commit:
            env = {**os.environ, "GIT_COMMITTER_DATE": f"@{int(time.time()) + after_s}"}
            for args in (["add", "-A"], ["commit", "-qm", "What is expected", "--allow-empty"]):
                subprocess.run(
                    ["git", "-c", "user.name=x", "-c", "user.email=x@example.com", *args],
                    cwd=self.folder,
                    env=env,
                    check=True,
                )


@pytest.fixture
def experiment(tmp_path, monkeypatch):
    """An experiment with a committed claim about one pod. It is also the working directory."""
    experiment = Experiment(tmp_path / "question")
    (experiment.folder / "manifests").mkdir(parents=True)
    (experiment.folder / "manifests" / "pods.yaml").write_text(POD)
    subprocess.run(["git", "init", "-q"], cwd=experiment.folder, check=True)
    experiment.write(CLAIM)
    monkeypatch.chdir(experiment.folder)
    return experiment


@pytest.fixture
def only_class(experiment):
    """Leave the experiment no other stage, so that a run of ``class`` is complete."""
    (experiment.folder / "manifests/cases.toml").write_text("stages.class = {}")


class FakeBackend:
    """A fake provider and Kubernetes installer. Set ``texts``, ``price`` or ``fails`` before running the lab."""

    name = "local"
    is_local = several = True
    last_rental = None

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.texts = dict(TEXTS)
        self.price = Decimal(0)
        self.fails: Exception | None = None
        self.fails_on_removal: Exception | None = None
        self.texts_by_version: dict[str, dict[str, str]] = {}
        self.node_log = folder / "made"
        self.options = NodeOptions()
        self.releases = open_releases()

    def configure(self, cache, artifacts, options, progress):
        self.options = options
        return self

    def require_ready(self):
        pass

    def check_cpus(self, setting=None):
        pass

    def list_warnings(self):
        return []

    def count_available(self):
        return None

    def engine(self):
        return None

    def describe_node(self):
        return {"provider": self.name, "engine": "none", **self.options.describe_size()}

    def hourly_price(self):
        return self.price

    def builds(self, cell=None):
        return []

    @contextmanager
    def node(self, name, *, expires_s, files, keep):
        with self.node_log.open("a") as file:
            print(name, file=file)
        if self.fails:
            raise self.fails
        yield Node(id=name, provider=self.name, host=None, folder=self.folder, facts={})
        if self.fails_on_removal:
            raise self.fails_on_removal

    def count_nodes(self):
        return len(self.node_log.read_text().splitlines()) if self.node_log.exists() else 0

    def prepare(self, cell):
        return {}

    def count_memory_on_disk_mib(self):
        return 0

    def describe_own_kernel(self):
        return ""

    def probe_download(self, cell):
        return None

    def prepare_addons(self, cell):
        return Addons()

    def list_addon_builds(self, cell):
        return []

    def install(self, node, cell, kubelet, *, user_access, isolated):
        texts = {
            name: text.replace("v1.37.1", cell.version) for name, text in self.texts.items() if name not in BY_STAGE
        }
        configz = json.loads(texts["configz.json"])
        configz["kubeletconfig"]["evictionHard"] = kubelet["evictionHard"]
        return Cluster(
            node=node,
            cell=cell,
            kubectl=Kubectl(host=LocalHost(), argv=(), kubeconfig=""),
            kubelet_unit="",
            credentials_folder="",
            environment=Environment(must_agree={name: value for name, value in self.describe_node().items() if value}),
            swap=None,
            texts=texts | {"configz.json": json.dumps(configz) + "\n"},
            check_node=lambda experiment, is_fresh=False: None,
            check_processes=lambda force=False: None,
        )

    def collect_logs(self, node, cluster):
        yield "journal.log", "the node's journal"


@pytest.fixture
def node(tmp_path, monkeypatch):
    """Replace every provider and the Kubernetes installer with the fake. It supports the ``class`` stage."""
    fake = FakeBackend(tmp_path)

    def collect(ctx):
        texts = fake.texts_by_version.get(ctx.cluster.cell.version, fake.texts)
        for name in BY_STAGE:
            if name in texts:
                ctx.save(name, texts[name])

    monkeypatch.setitem(stages.by_name.loaded, "class", replace(stages.by_name["class"], collect=collect))
    for module in ("setup", "run.planning"):
        monkeypatch.setattr(f"lab.cli.{module}.load_provider", lambda name: fake.configure)
    for module in ("setup", "doctor", "fetch"):
        monkeypatch.setattr(f"lab.cli.{module}.Kubernetes", lambda *_, **__: fake)
    return fake
