"""How steps name objects, and in which namespaces they act on them."""

import json
from functools import partial
from unittest.mock import Mock

import pytest
import yaml

from lab.core.model import CommandError, UsageError
from lab.nodes.host import Completed
from lab.stages import by_name
from lab.stages.common.admissions import placement
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Setup
from lab.workload_stages.steps.actions import execute
from lab.workload_stages.steps.answers import combine_responses
from tests.helpers.namespaced_objects import build, build_namespace, build_reader, build_settings, load
from tests.stages.requests.scenarios import POLICY, UPSTREAM

STEPS = by_name["steps"]
TEAM = [build("LimitRange", "team", "team"), build("ResourceQuota", "team", "team"), build_namespace("team")]
READERS = [build_reader("web", "shop"), build_reader("db", "data")]


def plan(folder, objects, action, settings=""):
    cases = f'{settings}\nsteps = [{{ name = "a", apply = ["web", "db"] }}, {{ name = "b", {action} }}]'
    experiment = load(folder, *READERS, *objects, cases=cases)
    STEPS.validate(Setup(experiment=experiment, cells=[UPSTREAM]))
    return experiment


def mock_context(experiment):
    ctx = Mock(experiment=placement.place(STEPS, experiment), stamped=STEPS.hash_inputs(experiment))
    ctx.render = partial(StageContext.render, ctx)
    return ctx


def run_last_step(experiment, names=()):
    """Return the calls of kubectl that change something. ``names`` has what `kubectl get` finds in each namespace."""

    def call(verb, *args, **options):
        found = dict(names).get(args[2], "") if verb == "get" else ""
        return Completed(exit_status=0, stdout=found, stderr="", seconds=0)

    ctx = mock_context(experiment)
    ctx.kubectl.call.side_effect = call
    ctx.kubectl.get_text.return_value = ""
    ctx.list_pods.return_value = {}
    execute(ctx, ctx.experiment.steps[-1])
    return [call for call in ctx.kubectl.call.call_args_list if call.args[0] != "get"]


def list_sent(experiment):
    return [obj for call in run_last_step(experiment) for obj in yaml.safe_load_all(call.kwargs["stdin"])]


@pytest.mark.parametrize(
    ("action", "kinds", "earlier"),
    [
        ('delete = "team"', ["LimitRange", "ResourceQuota"], 3),
        ('delete = "resourcequota/team"', ["ResourceQuota"], 3),
        ('delete = "Namespace/team"', ["Namespace"], 3),
        ('apply = "ResourceQuota/team"', ["ResourceQuota"], 2),
        ('apply = "team"', ["Namespace", "LimitRange", "ResourceQuota"], 0),
        ('apply = ["limitrange/team", "namespace/team"]', ["Namespace", "LimitRange"], 1),
    ],
)
def test_a_step_acts_on_the_objects_that_it_names_and_the_stage_applies_the_others(tmp_path, action, kinds, earlier):
    experiment = plan(tmp_path, TEAM, action)
    assert [obj["kind"] for obj in list_sent(experiment)] == kinds
    assert sum(len(experiment.cases[name].objects) for name in experiment.select_objects("steps")) == earlier


@pytest.mark.parametrize(("text", "case"), [("pod/web", "web"), ("configmap/settings", "settings")])
def test_the_kind_may_be_written_where_it_is_not_needed(tmp_path, text, case):
    assert plan(tmp_path, [build_settings("")], f'delete = "{text}"').steps[-1].list_cases() == (case,)


def test_a_wrong_kind_is_refused(tmp_path):
    with pytest.raises(UsageError, match="unknown pod or object 'secret/team'"):
        plan(tmp_path, TEAM, 'delete = "secret/team"')


@pytest.mark.parametrize("action", ['apply = "settings"', 'delete = "settings"'])
def test_a_step_acts_on_an_object_without_a_namespace_in_that_of_cases_toml(tmp_path, action):
    sent = list_sent(plan(tmp_path, [build_settings("")], action, 'namespace = "data"'))
    assert [obj["metadata"]["namespace"] for obj in sent] == ["data"]


@pytest.mark.parametrize(
    ("written", "found", "expected"),
    [("shop", ["shop", "data"], "shop"), ("", ["shop", "data"], "data"), ("", ["shop"], "shop"), ("", [], "data")],
)
def test_a_patch_reaches_one_object(tmp_path, written, found, expected):
    action = 'patch = { object = "cm/settings", body = {} }'
    experiment = plan(tmp_path, [build_settings(written)], action, 'namespace = "data"')
    assert [call.args[3] for call in run_last_step(experiment, dict.fromkeys(found, "name"))] == [expected]


NAMESAKES = [build_settings("shop"), build_settings("data"), build("Secret", "settings", "shop")]


@pytest.mark.parametrize(
    "action", ['delete = "settings"', 'apply = "configmap/settings"', 'patch = { object = "cm/settings", body = {} }']
)
def test_a_step_cannot_name_two_objects_of_one_kind_and_name(tmp_path, action):
    with pytest.raises(UsageError, match="ConfigMap settings is in shop and data"):
        plan(tmp_path, NAMESAKES, action)


@pytest.mark.parametrize("action", ['delete = "secret/settings"', 'patch = { object = "secrets/settings", body = {} }'])
def test_it_can_name_another_kind_with_that_name(tmp_path, action):
    assert len(run_last_step(plan(tmp_path, NAMESAKES, action))) == 1


@pytest.mark.parametrize(
    "action",
    [
        'exec = { pod = "pod/web", command = "true" }',
        'patch = { pod = "Pod/web", body = {} }',
        'resize = { pod = "pod/web", limits = { cpu = "1" } }',
    ],
)
def test_an_action_on_a_pod_accepts_its_kind(tmp_path, action):
    assert list(plan(tmp_path, [], action).steps[-1].list_cases()) == ["web"]


def test_the_pods_of_a_deleted_namespace_stay_listed_until_they_have_stopped(tmp_path):
    experiment = plan(tmp_path, [build_namespace("shop")], 'delete = "shop", until_gone = false, until = "5 s"')
    ctx = mock_context(experiment)
    ctx.kubectl.call.return_value = Completed(exit_status=0, stdout="", stderr="", seconds=0)
    periods = {"web": 0, "patient": 30}
    ctx.list_pods.return_value = {name: {"spec": {"terminationGracePeriodSeconds": periods[name]}} for name in periods}

    execute(ctx, ctx.experiment.steps[-1])

    ctx.kubectl.request_deletion.assert_called_once_with("shop", ["web"])


def test_a_pod_is_refused_if_its_namespace_is_gone_but_not_after_another_error(tmp_path):
    ctx = Mock(experiment=placement.place(STEPS, plan(tmp_path, [], 'apply = "web"')))
    ctx.create_pod.side_effect = CommandError("no verdict")
    gone = 'Error from server (NotFound): namespaces "shop" not found'
    ctx.kubectl.call.return_value = Completed(exit_status=1, stdout="", stderr=gone, seconds=0)
    answer, _ = execute(ctx, ctx.experiment.steps[-1])
    assert (answer.exit, answer.text) == (1, gone)

    ctx.kubectl.call.return_value = Completed(exit_status=0, stdout="shop Active", stderr="", seconds=0)
    with pytest.raises(CommandError, match="no verdict"):
        execute(ctx, ctx.experiment.steps[-1])


@pytest.mark.parametrize(("distro", "looks"), [("upstream", 1), ("k3s", 2)])
def test_only_on_k3s_does_a_deletion_wait_for_the_finalizers_of_a_namespace(tmp_path, distro, looks):
    experiment = plan(tmp_path, [build_namespace("shop")], 'delete = "shop"')
    ctx = mock_context(experiment)
    ctx.cluster.cell.distro = distro
    ctx.kubectl.call.return_value = Completed(exit_status=0, stdout="", stderr="", seconds=0)
    ctx.list_pods.return_value = {}
    held = {"status": {"conditions": [{"type": "NamespaceFinalizersRemaining", "status": "True"}]}}
    ctx.kubectl.get_text.side_effect = [json.dumps(held), ""]

    execute(ctx, ctx.experiment.steps[-1])

    assert ctx.kubectl.get_text.call_count == looks


def test_a_refused_deletion_is_an_answer_and_the_other_pods_are_deleted(tmp_path):
    policy = yaml.safe_load(POLICY)
    ctx = Mock(experiment=placement.place(STEPS, plan(tmp_path, [policy], 'delete = ["web", "db"]')))
    denied = 'Error from server (Forbidden): pods "db" is forbidden: it is protected'

    def call(*args, **options):
        is_denied = "pod/db" in args
        return Completed(exit_status=int(is_denied), stdout="", stderr=denied * is_denied, seconds=0)

    ctx.kubectl.call.side_effect = call
    ctx.list_pods.return_value = {}

    answer, _ = execute(ctx, ctx.experiment.steps[-1])

    assert (answer.exit, answer.text.strip(), answer.is_partial) == (1, denied, True)
    assert not answer.has_no_effect
    assert [call.args[:2] for call in ctx.kubectl.request_deletion.call_args_list] == [("shop", ["web"])]


@pytest.mark.parametrize(
    ("responses", "has_no_effect"),
    [
        ([(1, "")], True),
        ([(1, ""), (1, "")], True),
        ([(1, ""), (0, "")], False),
        ([(1, "limitrange/shop created\n")], False),
        ([(0, "")], False),
        ([], False),
    ],
)
def test_a_step_has_no_effect_only_if_every_object_is_refused(responses, has_no_effect):
    denied = 'Error from server (Forbidden): configmaps "shop" is forbidden: it is protected'
    completed = [
        Completed(exit_status=code, stdout=stdout, stderr=denied * code, seconds=0) for code, stdout in responses
    ]
    assert combine_responses(completed).has_no_effect == has_no_effect
