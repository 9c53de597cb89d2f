"""Generated passwords, printed by every program of a fake node, reach nothing that a stage or a bug report writes."""

import base64
import json
import random
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.core.model import CommandError
from lab.preparation.hook import UserPods
from lab.runner.bug_report import BugReport
from lab.stages import by_name
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.contract import Options
from lab.workload_stages.steps.answers import MAX_OUTPUT_CHARS
from tests.helpers.passwords import find_leaks, generate_password, spell
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import install, redirect_to
from tests.stages.requests.scenarios import WEB, Scenario

STEPS = """
[[steps]]
name = "start"
apply = "web"
[[steps]]
name = "rotate"
patch = { object = "secret/db", body = { data = { next = "NEXT" } } }
[[steps]]
name = "read"
exec = { pod = "web", command = "read" }
[[steps]]
name = "break"
exec = { pod = "web", command = "break" }
"""
REAL_IMAGES = "node.real_images = true\n"


class TalkativeHost(RecordingHost):
    """Puts the passwords wherever the output of a container can appear."""

    def __init__(self, rng, passwords):
        super().__init__(FakeCluster())
        self.say = lambda: " ".join(spell(rng, password) for password in passwords)
        self.argvs = []

    def run(self, command):
        result = super().run(command)
        line = command.format()
        self.argvs.append(line)
        if " patch " in line:
            return replace(result, exit_status=1, stderr=f"The Secret is invalid: {self.say()}")
        if line.endswith("sh -c read"):
            return replace(result, stdout="." * (MAX_OUTPUT_CHARS - 30) + self.say(), stderr=self.say())
        if line.endswith("sh -c break"):
            return replace(result, exit_status=1, stderr=self.say())
        if "pod_logs.py print" in line or "stop lab-watch" in line:
            texts = [self.say(), "." * 970 + self.say()]
            return replace(result, stdout="".join(json.dumps({"text": text[:2000]}) + "\n" for text in texts))
        if " get " in line and "/events" in line:
            return replace(result, stdout=json.dumps({"items": [{"message": self.say()}]}))
        if " get pods -A" in line:
            pods = json.loads(result.stdout)
            for pod in pods["items"]:
                pod["status"]["message"] = self.say()
            return replace(result, stdout=json.dumps(pods))
        return result


def load(folder, cases, first, second):
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "db"}}
    secret["data"] = {"first": base64.b64encode(first).decode()}
    cases = cases.replace("NEXT", base64.b64encode(second).decode())
    folder.mkdir(exist_ok=True)
    return Scenario(cases=cases, manifests={"web.yaml": WEB, "db.json": json.dumps(secret)}).load(folder)


def collect(name, experiment, host, folder):
    """Return the saved files, and the printed lines as one more."""
    saved = {}
    printed = []
    stage = by_name[name]
    with redirect_to(host):
        context = StageContext(
            cluster=install(host, Scenario().cell, experiment, folder, user_access=False),
            experiment=experiment,
            stamped=stage.hash_inputs(experiment),
            save=saved.__setitem__,
            params=stage.params(Options(reps=1)),
            seed=0,
            progress=printed.append,
        )
        if name == "steps":
            with pytest.raises(CommandError, match="kubectl exec failed"):
                stage.collect(context)
        else:
            stage.collect(context)
    return {**saved, "printed": "\n".join(printed)}


@pytest.mark.matrix
@pytest.mark.parametrize("seed", range(3))
@pytest.mark.parametrize(
    ("stage", "cases", "files"),
    [
        ("steps", STEPS, {"plan.json", "2-answer.json", "3-answer.json", "4-problem.txt", "printed"}),
        ("steps", REAL_IMAGES + STEPS, {"3-answer.json", "1-logs.jsonl", "1-events.json", "1-pods.json"}),
        ("watch", REAL_IMAGES + "stages.watch.duration_s = 1" + STEPS, {"watch-1.jsonl", "events-1.json"}),
    ],
    ids=["steps", "steps with real images", "watch"],
)
def test_a_stage_stores_and_prints_no_password(tmp_path, seed, stage, cases, files):
    rng = random.Random(seed)
    passwords = [generate_password(rng), generate_password(rng)]
    host = TalkativeHost(rng, passwords)

    saved = collect(stage, load(tmp_path, cases, *passwords), host, tmp_path)

    assert files <= {name for name, text in saved.items() if "***[db/" in text}
    for name, text in {**saved, "command lines": "\n".join(host.argvs)}.items():
        for password in passwords:
            assert find_leaks(password, text) == [], name
            assert base64.b64encode(password).decode() not in text, name


@pytest.mark.parametrize("seed", range(10))
def test_a_bug_report_has_no_password(tmp_path, seed):
    rng = random.Random(seed)
    passwords = [generate_password(rng), generate_password(rng)]
    say = TalkativeHost(rng, passwords).say
    cut_message = passwords[0].decode(errors="replace")[3:] + "." * 2000
    logs = {"journal.log": say(), "events.json": say(), "pods.json": json.dumps([say(), {"message": cut_message}])}
    lab = Mock(
        logs=tmp_path / "logs", experiment=load(tmp_path, STEPS, *passwords), preparation=UserPods(tmp_path, print)
    )
    lab.kubernetes.collect_logs.return_value = logs.items()
    plan = Mock(run_id="run", list_arguments=lambda cell: [], rounds=Mock(number=1))
    report = BugReport(Scenario().cell, ["steps"], plan, lab)
    report.errors.append(say())

    report.save(Mock(facts={}), None)

    files = list(lab.logs.rglob("*/*/*.*"))
    assert {file.name for file in files} == {"error.txt", *logs}
    for file in files:
        assert [find_leaks(password, file.read_text()) for password in passwords] == [[], []], file.name
