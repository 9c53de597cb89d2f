"""A run applies each of its checks, restrictions and cleanups. Their own logic is tested where they are defined."""

import os
import signal
import threading
import time
from dataclasses import replace
from pathlib import Path
from unittest.mock import Mock

import pytest

from lab.core.model import EXIT_NODE, EXIT_OK, Interrupted, NodeError, NodeFault, TransportError, UsageError
from lab.preparation.images.node import NodeImages
from lab.runner import lifecycle, monitor, pauses
from lab.runner.lifecycle import measure_cell
from lab.runner.run import run_plan
from lab.stages import by_name
from tests.runner.fakes import (
    NEW,
    OLD,
    change_cluster,
    change_node,
    lab,  # noqa: F401
    notes,  # noqa: F401
    plan,
    raising,
    replaying,
    run,
    usual_signals,  # noqa: F401
    with_experiment,
)

SERVICE = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web"}}


def test_a_later_cell_is_confined_to_the_cores_that_an_earlier_one_has_freed(lab, notes, monkeypatch):
    monkeypatch.setattr(os, "sched_setaffinity", lambda pid, cpus: notes.add(f"cpu:{min(cpus)}"))
    cells = (OLD, NEW, replace(NEW, distro="k3s"))
    cpu_sets = (frozenset({10}), frozenset({11}))

    assert run(plan(replaying("class", quiet=True), cells=cells, parallel=2, cpu_sets=cpu_sets), lab) == EXIT_OK

    confined = [note for note in notes.read() if note.startswith("cpu:")]
    assert len(confined) == 3
    assert set(confined) == {"cpu:10", "cpu:11"}


def test_no_stage_runs_on_a_new_node_that_fails_its_check(lab, notes):
    def check_node(experiment, is_fresh=False):
        if is_fresh:
            raise NodeFault("swap is on")

    change_cluster(lab, check_node=check_node)

    assert run(plan(replaying("class", lambda: notes.add("measured"))), lab) == EXIT_NODE
    assert notes.read() == ["made", "gone"]


def test_no_stage_runs_on_a_node_without_its_huge_pages(lab, tmp_path):
    host = Mock()
    host.run.return_value = Mock(exit_status=0, stdout="3")
    lab = with_experiment(lab, tmp_path, hugepages={"2Mi": 8})
    change_node(lab, host=host)

    with pytest.raises(NodeError, match="only 3 of 8 huge pages"):
        measure_cell(NEW, plan(replaying("class")), lab, print)


@pytest.mark.parametrize("real_images", [False, True])
@pytest.mark.parametrize("keep", ["never", "failed"])
def test_real_images_are_isolated_and_only_a_node_that_may_be_kept_admits_users(lab, tmp_path, real_images, keep):
    lab = with_experiment(lab, tmp_path, real_images=real_images)

    def install(node, cell, kubelet, **options):
        assert options == {"isolated": real_images, "user_access": keep == "failed"}
        raise NodeError("installed as expected")

    lab.kubernetes.install = install
    with pytest.raises(NodeError, match="as expected"):
        measure_cell(NEW, plan(replaying("class"), keep=keep), lab, print)


def test_services_images_and_the_program_start_before_the_node_check(lab, notes, tmp_path, monkeypatch):
    lab = with_experiment(lab, tmp_path, real_images=True, objects=(SERVICE,))
    lab = replace(lab, experiment=replace(lab.experiment, program=Mock()))
    install = lab.kubernetes.install

    def install_without_services(*args, **kwargs):
        cluster = replace(install(*args, **kwargs), check_node=lambda *_, **__: notes.add("checked"))
        return replace(cluster, extend=lambda **_: notes.add("services"), read_again=lambda: cluster)

    lab.kubernetes.install = install_without_services
    lab.preparation.images = Mock(fetch=lambda sources: [Mock(layout=tmp_path)])
    lab.kubernetes.prepare_program = lambda program: {}
    monkeypatch.setattr(lifecycle, "start_program", lambda program, cluster: notes.add("program"))
    monkeypatch.setattr(NodeImages, "import_on", lambda images, host: notes.add("images"))
    monkeypatch.setattr(lifecycle, "store_attempt", lambda stage, run: notes.add("stage"))

    measure_cell(NEW, plan(replaying("class"), kept_images={"app:1": Path("app.tar")}), lab, print)

    assert notes.read() == ["made", "services", "images", "program", "checked", "stage", "gone"]


@pytest.mark.parametrize(("keep", "hours"), [("never", 1), ("failed", 8)])
def test_a_node_expires(lab, keep, hours):
    requests = change_node(lab)
    measure_cell(NEW, plan(replaying("class"), keep=keep), lab, print)
    assert round((requests[0]["expires_s"] - time.time()) / 3600) == hours


def test_a_stage_during_which_the_node_stood_still_is_invalid(lab, monkeypatch):
    clock_s = iter([1000.0, 1000.0 - 2 * pauses.THRESHOLD_S])
    change_cluster(lab, read_clock_s=lambda: next(clock_s))

    run(plan(replaying("class", measures_time=True)), lab)

    assert "the node's clock stood still" in lab.store.attempts()[0].raw()["problem.txt"]


def test_a_kept_cluster_with_real_images_is_not_handed_over_without_its_admission_policy(lab, tmp_path):
    lab = with_experiment(lab, tmp_path, real_images=True)
    kubectl = Mock(argv=("kubectl",), kubeconfig="kubeconfig")
    kubectl.apply.side_effect = NodeError("the policy was rejected")
    change_cluster(lab, kubectl=kubectl)
    kept = []

    with pytest.raises(NodeError, match="the policy was rejected"):
        measure_cell(NEW, plan(replaying("class"), keep="always"), lab, kept.append)

    assert "may not be checked for access to the node" in kept[0]


def test_a_kept_cluster_has_no_quota_namespaces(lab, tmp_path):
    lab = with_experiment(lab, tmp_path, quota_namespace="lab-home-1")
    kubectl = Mock(argv=("kubectl",), kubeconfig="kubeconfig")
    change_cluster(lab, kubectl=kubectl)

    measure_cell(NEW, plan(replaying("class"), keep="always"), lab, print)

    requests = [call.args[:3] for call in kubectl.call.call_args_list]
    assert requests == [("delete", "namespace", "lab-home-1")]


def test_the_error_that_ends_a_cell_shows_no_secret(lab, tmp_path, capfd):
    secret = {"kind": "Secret", "metadata": {"name": "db"}, "stringData": {"password": "hunter2"}}
    lab = with_experiment(lab, tmp_path, real_images=True, objects=(secret,))

    run(plan(replaying("class", raising(TransportError("the last output was hunter2")))), lab)

    assert "the last output was ***[db/password]***" in capfd.readouterr().err


def test_an_interrupted_run_waits_for_its_cells_and_announces_their_nodes(lab, notes):
    def interrupt_the_run():
        os.kill(os.getppid(), signal.SIGINT)
        time.sleep(20)
        notes.add("not-stopped")

    lab.provider.require_ready = lambda: None
    kept = []

    with pytest.raises((Interrupted, KeyboardInterrupt)) as caught:
        run_plan(plan(replaying("class", interrupt_the_run), keep="always"), lab, kept.append)

    assert caught.type is Interrupted
    assert notes.read() == ["made", "kept"]
    assert "lab down v1.34.12" in kept[0]


def test_no_node_starts_if_the_provider_is_not_ready(lab, notes):
    lab.provider.require_ready = raising(NodeError("no kernel"))
    with pytest.raises(NodeError, match="no kernel"):
        run_plan(plan(replaying("class")), lab, print)
    assert notes.read() == []


def test_no_node_starts_if_it_cannot_isolate_real_images(lab, notes, tmp_path):
    lab = with_experiment(lab, tmp_path, real_images=True)
    with pytest.raises(UsageError, match="real images need upstream Kubernetes"):
        run(plan(replaying("class"), cells=(replace(NEW, distro="k3s"),)), lab)
    assert notes.read() == []


def test_a_run_with_a_failure_ends_with_the_folder_of_its_logs(lab):
    closing_lines = []
    lab.display.end_with = closing_lines.append
    lab.provider.require_ready = lambda: None

    run_plan(plan(replaying("class", raising(NodeError("no pod came up")))), lab, print)

    assert closing_lines[0].endswith(str(lab.logs / "run"))


@pytest.mark.parametrize("lasts", [True, False])
def test_a_program_that_the_engine_makes_hang_gives_no_result(lab, tmp_path, monkeypatch, lasts):
    monkeypatch.setattr(monitor, "TICK_S", 600 if lasts else 0.01)
    was_seen = threading.Event()

    def explain_hang():
        is_over = was_seen.is_set() and not lasts
        was_seen.set()
        return "" if is_over else "cannot tell"

    stage = replace(by_name["class"], collect=lambda ctx: lasts or was_seen.wait(60))
    change_node(lab, explain_hang=explain_hang)

    with pytest.raises(NodeFault, match="cannot tell"):
        measure_cell(NEW, plan(stage, cells=(NEW,)), with_experiment(lab, tmp_path, real_images=True), print)
    assert lab.store.attempts() == []


@pytest.mark.parametrize("explain_hang", [None, str])
def test_a_kept_node_says_if_its_programs_can_hang(lab, explain_hang):
    change_node(lab, explain_hang=explain_hang)
    kept = []
    measure_cell(NEW, plan(replaying("class"), cells=(NEW,), keep="always"), lab, kept.append)
    assert ("can hang" in kept[0]) == bool(explain_hang)
