"""Steps are executed against a fake cluster whose pod restarts as soon as it is resized."""

import json
import re
from dataclasses import replace
from unittest.mock import MagicMock

import pytest
import yaml

from lab.core.model import CommandError, ComponentExit, ComponentRefusal, WaitTimeout
from lab.experiment.loading import read_experiment
from lab.experiment.schema import Press, Resize, Step
from lab.nodes.host import Completed
from lab.stages import by_name
from lab.stages.common.collecting.context import StageContext
from lab.workload_stages.steps import stage
from lab.workload_stages.steps.actions import execute
from lab.workload_stages.steps.hog import HOG_UNIT


@pytest.fixture(autouse=True)
def keep_the_mock_context(monkeypatch):
    """Masking copies the context, which a mock does not allow."""
    monkeypatch.setattr(stage, "mask_output", lambda ctx: ctx)
    monkeypatch.setattr(stage, "watch_pods", MagicMock())


ADMITTED = 'kubelet_desired_pods{static=""} 1\n'
CASES = """
[cases.web]
[[steps]]
name = "start"
apply = "web"
[[steps]]
name = "grow"
resize = { pod = "web", limits = { memory = "64Mi" } }
until = "pod web restarted"
deadline_s = 1
"""


def list_changes(cluster):
    """Return the calls that change the cluster or its node, without the queries."""
    changes = []
    for name, args, kwargs in cluster.mock_calls:
        if name == "kubectl.create" and not kwargs["dry_run"]:
            manifest = yaml.safe_load(args[0])
            changes.append(("create", manifest["kind"], manifest["metadata"]["name"]))
        elif name in ("kubectl.request_deletion", "swap"):
            changes.append((name, *args))
        elif name == "node.host.run" and args[0].argv[0] in ("systemd-run", "systemctl"):
            program, *arguments = args[0].argv
            changes.append((program, *(arg for arg in arguments if re.match(r"stop$|target_mib=|.*\.service$", arg))))
    return changes


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ({"apply": "web"}, ("create", "Pod", "web")),
        ({"delete": ["web"]}, ("kubectl.request_deletion", "lab", ["web"], 0)),
        ({"press": Press("1Gi")}, ("systemd-run", f"--unit={HOG_UNIT}", "target_mib=1024")),
        ({"release": True}, ("systemctl", "stop", HOG_UNIT)),
        ({"kubelet": {}}, ("swap", "kubelet", "", {})),
        ({"upgrade": {"apiserver": "v1.37.1"}}, ("swap", "apiserver", "v1.37.1", {})),
    ],
)
def test_every_action_reaches_the_cluster(tmp_path, action, expected):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(CASES)
    cluster = MagicMock()
    cluster.kubectl.create.return_value = respond()
    cluster.node.host.run.return_value.stdout = "{}"
    cluster.swap.return_value.node.host.run.return_value.stdout = ADMITTED
    experiment = read_experiment(tmp_path)
    stamped = [f"manifest/{name}" for name in experiment.cases]
    ctx = StageContext(
        cluster=cluster, experiment=experiment, stamped=stamped, save=print, params={}, seed=0, progress=print
    )
    execute(ctx, Step(name="a", **action))
    assert list_changes(cluster) == [expected]


def test_a_step_observes_the_effect_of_its_own_action(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(CASES)
    experiment = read_experiment(tmp_path)
    status = {"name": "main", "restartCount": 0, "state": {}}
    pod = {
        "metadata": {"name": "web"},
        "spec": {"containers": [{"name": "main"}]},
        "status": {"containerStatuses": [status]},
    }
    patches = []

    def call(*args, **options):
        if args[0] == "patch":
            patches.append(json.loads(args[-1]))
            status["restartCount"] += 1
        return MagicMock(exit_status=0, stdout="patched", stderr="")

    ctx = MagicMock(experiment=replace(experiment, step_tables=experiment.step_tables[1:]))
    ctx.kubectl.get = lambda *args: pod
    ctx.list_pods.return_value = {"web": pod}
    ctx.kubectl.get_text.return_value = '{"items": []}'
    ctx.kubectl.call = call
    by_name["steps"].collect(ctx)

    assert patches == [{"spec": {"containers": [{"name": "main", "resources": {"limits": {"memory": "64Mi"}}}]}}]
    ctx.save.assert_any_call("1-answer.json", '{"exit": 0, "text": "patched"}\n')


def test_the_runner_learns_of_each_step_that_has_ended(tmp_path, monkeypatch):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(CASES)
    ctx = MagicMock(experiment=read_experiment(tmp_path))
    monkeypatch.setattr(stage, "_run_step", MagicMock(side_effect=[ctx, ComponentExit("kubelet exited")]))

    with pytest.raises(ComponentExit):
        by_name["steps"].collect(ctx)

    ctx.end_step.assert_called_once_with(1)


def respond(stderr=""):
    return Completed(exit_status=int(bool(stderr)), stdout="", stderr=stderr, seconds=0)


def resize_sidecar(stderr=""):
    ctx = MagicMock()
    ctx.experiment.substitute.return_value = None
    ctx.kubectl.get.return_value = {"spec": {"containers": [{"name": "app"}]}}
    ctx.kubectl.call.return_value = respond(stderr)
    return execute(ctx, Step(name="a", resize=Resize(pod="web", container="proxy", limits={"cpu": "1"})))


def test_a_sidecar_is_resized_under_init_containers():
    patch = json.loads(resize_sidecar()[1].kubectl.call.call_args.args[-1])
    assert patch == {"spec": {"initContainers": [{"name": "proxy", "resources": {"limits": {"cpu": "1"}}}]}}


def test_a_restart_waits_for_the_status_of_rejected_pods():
    cluster = MagicMock()
    cluster.swap.return_value = cluster
    cluster.node.host.run.return_value.stdout = ADMITTED + 'kubelet_admission_rejections_total{reason="Other"} 1\n'
    ctx = StageContext(cluster=cluster, experiment=None, stamped=(), save=print, params={}, seed=0, progress=print)
    with pytest.raises(WaitTimeout, match="1 rejected, 0 reported"):
        execute(ctx, Step(name="a", kubelet={}, deadline_s=0))


def test_a_rejection_is_a_result_but_a_connection_error_is_raised():
    assert resize_sidecar('The Pod "web" is invalid: spec')[0].exit == 1
    with pytest.raises(CommandError, match="Unable to connect"):
        resize_sidecar("Unable to connect to the server: EOF")


def test_accepted_pods_are_waited_for_when_another_is_rejected(tmp_path):
    (tmp_path / "manifests").mkdir()
    cases = '[cases.a]\n[cases.b]\n[[steps]]\nname = "start"\napply = ["a", "b"]\ndeadline_s = 0\n'
    (tmp_path / "manifests" / "cases.toml").write_text(cases)
    ctx = MagicMock(experiment=read_experiment(tmp_path))
    ctx.cluster.is_kubelet_stopped = False
    ctx.create_pod.side_effect = [respond('The Pod "a" is invalid'), respond()]
    ctx.list_pods.return_value = {"b": {"metadata": {}, "status": {"phase": "Pending"}}}
    ctx.kubectl.get_text.return_value = ctx.kubectl.raw.return_value = '{"items": []}'
    with pytest.raises(WaitTimeout, match="b Pending"):
        by_name["steps"].collect(ctx)


def test_a_kubelet_that_exits_after_it_has_started_has_refused():
    cluster = MagicMock(stopped_units=set(), kubelet_unit="lab-kubelet")
    cluster.swap.side_effect = CommandError("curl: (7) Failed to connect")
    refusal = ComponentRefusal("kubelet exited", "kubelet", "invalid state")
    cluster.check_processes.side_effect = [refusal, None]
    cluster.kubectl.get.return_value = {"items": [], "status": {"conditions": [{"type": "Ready", "status": "Unknown"}]}}
    ctx = StageContext(cluster=cluster, experiment=None, stamped=(), save=print, params={}, seed=0, progress=print)
    answer, _ = execute(ctx, Step(name="a", restart="kubelet"))
    assert (answer.exit, answer.text, cluster.stopped_units) == (1, "invalid state", {"lab-kubelet"})
