"""Steps are executed against a fake cluster whose pod restarts as soon as it is resized."""

import json
from dataclasses import replace
from unittest.mock import MagicMock

from lab.experiment import Experiment
from lab.stages import by_name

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

    ctx = MagicMock(experiment=replace(experiment, steps=experiment.steps[1:]))
    ctx.kubectl.get = lambda kind, *args: {"items": [pod]} if kind == "pods" else pod
    ctx.kubectl.get_text.return_value = '{"items": []}'
    ctx.kubectl.call = call
    by_name["steps"].collect(ctx)

    assert patches == [{"spec": {"containers": [{"name": "main", "resources": {"limits": {"memory": "64Mi"}}}]}}]
    ctx.save.assert_any_call("1-answer.json", '{"exit": 0, "text": "patched"}\n')
