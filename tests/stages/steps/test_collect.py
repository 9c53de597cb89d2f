"""Steps are executed against a fake cluster whose pod restarts as soon as it is resized."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

import pytest

from lab.experiment import Experiment
from lab.experiment.schema import Press, Step
from lab.stages import by_name
from lab.stages.context import StageContext
from lab.stages.steps.actions import execute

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


@pytest.mark.parametrize(
    ("action", "expected"),
    [
        ({"apply": "web"}, "kubectl.create("),
        ({"delete": ["web"]}, "kubectl.delete('lab', ['web']"),
        ({"press": Press("1Gi")}, "target_mib=1024"),
        ({"release": True}, "'systemctl', 'stop'"),
        ({"kubelet": {}}, "swap('kubelet', '', {})"),
        ({"upgrade": {"apiserver": "v1.37.1"}}, "swap('apiserver', 'v1.37.1', {})"),
    ],
)
def test_every_action_reaches_the_cluster(tmp_path, action, expected):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(CASES)
    cluster = MagicMock()
    cluster.node.host.run.return_value.stdout = "{}"
    ctx = StageContext(
        cluster=cluster, experiment=Experiment.load(tmp_path), save=print, params={}, seed=0, progress=print
    )
    execute(ctx, Step(name="a", **action))
    assert expected in str(cluster.mock_calls)


def test_a_step_sees_what_its_own_action_caused(tmp_path):
    (tmp_path / "manifests").mkdir()
    (tmp_path / "manifests" / "cases.toml").write_text(CASES)
    experiment = Experiment.load(tmp_path)
    status = {"name": "main", "restartCount": 0}
    pod = {
        "metadata": {"name": "web"},
        "spec": {"containers": [{"name": "main"}]},
        "status": {"containerStatuses": [status]},
    }
    patches = []

    def call(*args, **options):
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
