"""Stages that share a node do not inherit each other's objects."""

from unittest.mock import Mock

import pytest

from lab.core.model import CommandError
from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment, read_experiment
from lab.kubernetes.client.responses import Response
from lab.stages import by_name
from lab.stages.common.collecting import context
from lab.stages.common.collecting.context import StageContext
from tests.conftest import ROOT
from tests.helpers.captures import load
from tests.helpers.preparation import build_context


def make_cluster(*pods):
    """Return a cluster that lists these pods until their deletion is requested."""
    cluster = Mock()
    items = list(pods)
    cluster.kubectl.get.return_value = {"items": items}
    cluster.kubectl.request_deletion.side_effect = lambda namespace, names: items.clear()
    return cluster


def test_the_policy_of_an_earlier_stage_is_deleted_with_its_pods(monkeypatch):
    monkeypatch.setattr(context, "POLICY_S", 0)
    cluster = make_cluster()
    experiment = read_experiment(ROOT / "experiments" / "cure")
    ctx = build_context(cluster, experiment, Mock(), "cpu")
    ctx.apply_objects(by_name["cpu"])
    cluster.reset_mock()
    cluster.kubectl.get.return_value["items"].append({"metadata": {"name": "web", "namespace": "lab", "uid": "1"}})

    ctx.apply_objects(by_name["cpu"])
    cluster.kubectl.request_deletion.assert_not_called()
    build_context(cluster, experiment, Mock(), "steps", applied=ctx.applied).apply_objects(by_name["steps"])

    cluster.kubectl.request_deletion.assert_called_once_with("lab", ["web"])
    (call,) = cluster.kubectl.call.call_args_list
    assert call.args[0] == "delete"
    assert "kind: MutatingAdmissionPolicyBinding" in call.kwargs["stdin"]


@pytest.mark.parametrize(("changes", "is_replaced"), [({"busy": 2}, True), ({}, False)])
def test_a_pod_of_an_earlier_stage_is_reused_only_with_the_same_load(tmp_path, changes, is_replaced):
    experiment = assemble_experiment(tmp_path, {"cases": {"b": {}}}, {})
    pod = {"metadata": {"name": "b", "namespace": "lab", "uid": "1"}, "spec": experiment.render_spec("b")}
    cluster = make_cluster(pod)
    ctx = build_context(cluster, experiment, Mock())
    ctx.create_pods(["b"], **changes)
    assert cluster.kubectl.request_deletion.called == cluster.kubectl.apply.called == is_replaced


def reject(stderr):
    return Response(status=422, exit_status=1, stdout="", stderr=stderr, seconds=0)


def test_a_pod_is_not_created_if_the_api_server_rejects_its_original(tmp_path):
    experiment = assemble_experiment(tmp_path, {}, {"web": Case(name="web", spec={"containers": [{"name": "a"}]})})
    cluster = Mock()
    cluster.kubectl.get.return_value = {"items": []}
    stderr = 'The Pod "web" is invalid: spec.x: Forbidden'
    cluster.kubectl.post.return_value = reject(stderr)
    ctx = build_context(cluster, experiment, Mock())

    assert ctx.create_pods(["web"]) == {"web": "rejected: spec.x: Forbidden"}
    cluster.kubectl.apply.assert_not_called()


@pytest.mark.parametrize(
    ("error", "is_created"), [('env: duplicate entries for key [name="A"]', True), ("other", False)]
)
def test_a_pod_that_only_server_side_apply_rejects_is_created(tmp_path, error, is_created):
    cluster = make_cluster()
    experiment = assemble_experiment(tmp_path, {"cases": {"b": {}}}, {})
    cluster.kubectl.apply.side_effect = CommandError(error)
    ctx = build_context(cluster, experiment, Mock())

    assert ctx.create_pods(["b"]) == ({} if is_created else {"b": error})
    assert cluster.kubectl.create.called == is_created


@pytest.mark.parametrize("has_services", [True, False])
def test_a_pod_records_that_the_node_could_not_run_its_services(tmp_path, has_services):
    cases = {
        "web": Case(name="web", spec={"containers": [{"name": "a"}]}),
        "db": Case(template="", objects=({"kind": "Service", "metadata": {"name": "db"}},)),
    }
    experiment = assemble_experiment(tmp_path, {"node": {"real_images": True}}, cases)
    cluster = make_cluster()
    cluster.has_services = has_services
    cluster.kubectl.post.return_value = reject("The Pod is invalid")
    raw = {}
    ctx = build_context(cluster, experiment, raw.__setitem__)

    ctx.create_pods(["web"])

    assert ("Services and DNS: the node could not run kube-proxy" in raw["admission-001.json"]) != has_services


def test_a_pod_that_does_not_start_under_a_small_cpu_limit_names_the_engine(tmp_path, monkeypatch):
    spec = {"containers": [{"name": "a", "resources": {"limits": {"cpu": "1m"}}}]}
    outcome = {"web": {"spec": spec}}, {"web": "does not start: context deadline exceeded"}
    monkeypatch.setattr(StageContext, "create_pods", lambda self, cases: {})
    monkeypatch.setattr(StageContext, "_wait_started", lambda self, cases: outcome)
    cluster = Mock(texts=load("v1.37.1", "class"))
    ctx = StageContext(cluster=cluster, experiment=Mock(), stamped=(), save=Mock(), params={}, seed=0, progress=print)

    _, failures = ctx.start_pods(["web"])

    assert failures["web"].startswith("does not start: context deadline exceeded; the node may be the cause")
