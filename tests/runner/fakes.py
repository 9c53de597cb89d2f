"""A provider that records events, and an installer and stages that replay captures."""

import signal
import time
from contextlib import contextmanager
from dataclasses import replace
from decimal import Decimal
from pathlib import Path

import pytest

from lab.claims.history import ClaimFile
from lab.core.model import Environment
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.contract import Cluster
from lab.kubernetes.upstream.addons import Addons
from lab.nodes.contract import Node
from lab.nodes.host import LocalHost
from lab.results.store import Store
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.runner.run import run_batches
from lab.stages import by_name
from lab.stages.common.contract import Options
from tests.helpers.captures import EXPERIMENT, ROOT, cell_of, claims, load
from tests.helpers.preparation import prepare_with

OLD = cell_of("v1.34.12")
NEW = cell_of("v1.37.1")
SCRIPTS = {path.name: path.read_text() for path in (ROOT / "node-scripts").iterdir() if path.is_file()}


class Notes:
    """An ordered event log that all processes share."""

    def __init__(self, path: Path) -> None:
        self.path = path
        path.touch()

    def add(self, event: str) -> None:
        with self.path.open("a") as file:
            file.write(f"{event}\n")

    def read(self) -> list[str]:
        return self.path.read_text().split()

    def wait_for(self, event: str, times: int) -> None:
        for _ in range(6000):
            if self.read().count(event) >= times:
                return
            time.sleep(0.01)
        raise AssertionError(f"not {times} times {event}: {self.read()}")


class Provider:
    name = "local"
    is_local = True
    last_rental = None
    engine_name = None
    price = Decimal(0)

    def hourly_price(self):
        return self.price

    def check_cpus(self):
        pass

    def builds(self):
        return []

    def count_memory_on_disk_mib(self):
        return 0

    def describe_own_kernel(self):
        return ""

    def engine(self):
        return self.engine_name

    def describe_node(self):
        return {"provider": "local", "engine": self.engine_name or "none"}

    def __init__(self, notes: Notes) -> None:
        self.notes = notes
        self.removing = lambda: None
        self.node_changes = {}

    @contextmanager
    def node(self, name, *, expires_s, files, keep):
        self.notes.add("made" if expires_s > time.time() + 600 else "made-but-expired")
        try:
            node = Node(id=name, provider="local", host=None, folder=self.notes.path.parent, facts={})
            yield replace(node, **self.node_changes)
        finally:
            self.removing()
            self.notes.add("kept" if keep() else "gone")


class Kubernetes:
    def builds(self, cell):
        return []

    def prepare(self, cell):
        return {}

    def prepare_addons(self, cell):
        return Addons()

    def list_addon_builds(self, cell):
        return []

    def install(self, node, cell, kubelet, *, user_access, isolated):
        texts = {name: text for name, text in load(cell.version, "class").items() if name not in OWN}
        return Cluster(
            node=node,
            cell=cell,
            kubectl=Kubectl(host=LocalHost(), argv=(), kubeconfig=""),
            kubelet_unit="",
            credentials_folder="",
            environment=Environment(must_agree={"provider": "local", "engine": "none"}),
            texts=texts,
            swap=None,
            check_node=lambda experiment, is_fresh=False: None,
            check_processes=lambda force=False: None,
        )

    def collect_logs(self, node, cluster):
        yield "journal.log", "the node's journal"


OWN = ("pods.json", "cgroups.jsonl")


def replaying(name, first=lambda: None, **changes):
    """Return a stage that calls ``first`` and then saves the captured output."""

    def collect(ctx):
        first()
        for text in OWN:
            ctx.save(text, load(ctx.cluster.cell.version, name)[text])

    return replace(by_name[name], collect=collect, **changes)


def raising(error):
    def collect():
        raise error

    return collect


@pytest.fixture(autouse=True)
def usual_signals():
    """Restore the signal handlers: nohup and background jobs ignore some signals, and children inherit that."""
    usual = {signal.SIGINT: signal.default_int_handler, signal.SIGHUP: signal.SIG_DFL, signal.SIGTERM: signal.SIG_DFL}
    before = {number: signal.signal(number, handler) for number, handler in usual.items()}
    yield
    for number, handler in before.items():
        signal.signal(number, handler)


@pytest.fixture
def notes(tmp_path):
    return Notes(tmp_path / "notes")


@pytest.fixture
def lab(tmp_path, notes):
    committed = ClaimFile(path=ROOT / "CLAIM.md", text="", claims=claims(), state="clean")
    return Lab(
        provider=Provider(notes), kubernetes=Kubernetes(), experiment=EXPERIMENT, scripts=SCRIPTS, claims=committed,
        store=Store(tmp_path / "results"), logs=tmp_path / "logs", log=print,
        preparation=prepare_with(lambda sources: []),
    )  # fmt: skip


def plan(*stages, cells=(OLD,), **changes):
    options = Options(order="random")
    return Plan(run_id="run", cells=cells, stages=stages, options=options, seed=1, **changes)


def run(plan, lab, on_kept=print):
    return run_batches(plan, lab, on_kept)


def with_experiment(lab, folder, *, quota_namespace="", objects=(), **node):
    """Return the lab with an experiment of one pod, and ``node`` as its [node] table."""
    cases = {"web": Case(name="web", spec={"containers": [{"name": "app"}]}, quota_namespace=quota_namespace)}
    if objects:
        cases["objects"] = Case(template="", objects=objects)
    return replace(lab, experiment=assemble_experiment(folder, {"node": node}, cases))


def change_cluster(lab, **changes):
    install = lab.kubernetes.install
    lab.kubernetes.install = lambda *args, **kwargs: replace(install(*args, **kwargs), **changes)


def change_node(lab, **changes):
    """Change fields of the node. Return the list that receives the arguments of each request for one."""
    create = lab.provider.node
    requests = []

    @contextmanager
    def node(name, **arguments):
        requests.append(arguments)
        with create(name, **arguments) as created:
            yield replace(created, **changes)

    lab.provider.node = node
    return requests
