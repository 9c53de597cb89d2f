"""A clone in which the lab runs in the test's process, on nodes that replay the reference and fail on request."""

import multiprocessing
import os
import shutil
import signal
import time
from contextlib import contextmanager
from dataclasses import dataclass, replace

from lab.cli.main import main
from lab.core import children, node_scripts
from lab.core.model import NodeFault
from lab.runner import attempt, busy_machine
from tests.conftest import ROOT
from tests.e2e import machines, replayed_droplets
from tests.helpers.git import Repository
from tests.nodes import cloud

VERSIONS = ("v1.34.12", "v1.37.1")
STAGES = ("class", "kernel", "quota")
SIGNAL_WAIT_S = 60


@dataclass(frozen=True)
class Fault:
    """What happens during one stage: ``SIGINT``, ``SIGTERM``, ``lost node`` or ``failed stage``."""

    kind: str
    version: str
    stage: str


class Clone:
    """The bundled experiment with the reference of the quick stages."""

    def __init__(self, root, monkeypatch, capfd):
        self.root = root
        self.monkeypatch = monkeypatch
        self.capfd = capfd
        self.account = cloud.Cloud()
        self.folder = None
        self.fault = None
        self.pid = os.getpid()
        self.count = 0
        replayed_droplets.patch_lab(monkeypatch.setattr)
        monkeypatch.setattr(attempt, "_collect_and_check", self._collect)
        monkeypatch.setattr(busy_machine, "warn", lambda plan, lab: None)

    def start_afresh(self):
        """Make a new clone the working directory, and let the lab use its node scripts."""
        self.count += 1
        self.folder = self.root / f"clone-{self.count}"
        for name in ("manifests", "node-scripts"):
            shutil.copytree(ROOT / name, self.folder / name)
        shutil.copy(ROOT / "CLAIM.md", self.folder)
        Repository(self.folder).squash(1_700_000_000)
        for version in VERSIONS:
            for stage in STAGES:
                path = replayed_droplets.find_reference(version, stage).path
                shutil.copytree(path, self.folder / path.relative_to(ROOT))
        shutil.copy(ROOT / "results/published.toml", self.folder / "results")
        self.monkeypatch.chdir(self.folder)
        self.monkeypatch.setattr(node_scripts, "FOLDER", self.folder / "node-scripts")

    def commit_claims(self):
        Repository(self.folder).git("commit", "--allow-empty", "-qm", "Edit a claim", "CLAIM.md", unix=int(time.time()))

    def lab(self, arguments, fault=None):
        """Return the exit code of a command, and all that it printed."""
        self.fault = fault
        self.capfd.readouterr()
        code = main(list(arguments))
        return code, "".join(self.capfd.readouterr())

    def _collect(self, stage, context, lab):
        version, _, _ = context.cluster.cell.version.partition("+")
        fault = self.fault
        if fault is None or (fault.version, fault.stage) != (version, stage.name):
            replayed_droplets.collect(stage, context, lab)
        elif fault.kind == "failed stage":
            context.problems.append("the pods did not start")
        elif fault.kind == "lost node":
            raise NodeFault("the node no longer answers")
        else:
            os.kill(self.pid, signal.Signals[fault.kind])
            time.sleep(SIGNAL_WAIT_S)
            raise AssertionError("the run did not stop its cell")

    def use_local_nodes(self, node):
        """Give the fake node the environment of the reference, so that their attempts share tables."""
        install = node.install

        def replay(machine, cell, kubelet, **options):
            stored = replayed_droplets.find_reference(cell.version, "class")
            raw = stored.raw()
            texts = {name: raw[name] for name in replayed_droplets.ABOUT_THE_NODE}
            return replace(install(machine, cell, kubelet, **options), environment=stored.environment, texts=texts)

        reference = replayed_droplets.find_reference(VERSIONS[0], "class")
        describe = node.describe_node
        node.describe_node = lambda: describe() | {"engine": "user-mode"}
        node.describe_own_kernel = lambda: reference.environment.shown["kernel"]
        node.install = replay

    @contextmanager
    def use_droplets(self):
        """Serve a mock account that answers without delays. Other tests cover those, and validate the requests."""
        patch = self.monkeypatch
        for delay in ("lag", "key_lag", "create_delay", "delete_delay", "firewall_delay"):
            setattr(self.account, delay, 0)
        patch.setattr(cloud, "DESCRIPTION", None)
        # A new interpreter for each cell would take seconds, and lack the patches.
        patch.setattr(children, "get_context", lambda method: multiprocessing.get_context("fork"))
        patch.setattr(children, "_Pickled", lambda function: function)
        # A bug report would ask the droplet for its logs.
        patch.setattr("lab.kubernetes.Kubernetes.collect_logs", lambda self, node, cluster: ())
        patch.setattr("lab.nodes.ssh.SshHost._open_socket", _refuse_ssh)
        patch.setattr(machines, "K3S_MIB", 0)
        artifacts = self.root / "artifacts"
        artifacts.mkdir()
        machines.publish_fake_k3s(artifacts, *VERSIONS)
        patch.setenv("LAB_ARTIFACTS", str(artifacts))
        patch.setenv("DIGITALOCEAN_TOKEN", cloud.TOKEN)
        with cloud.serving(self.account) as api:
            patch.setenv("LAB_DIGITALOCEAN_API", api)
            yield


def _refuse_ssh(address):
    raise AssertionError("a replayed droplet has no SSH server")
