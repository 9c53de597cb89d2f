"""The kernel stage in turns: what it sends, and how its raw output is read."""

import json

import pytest
import yaml

from lab.parsers.turns import TURNS_FILE
from lab.responses.documents import Source, read_answers
from lab.stages import kernel
from lab.stages.common.admissions.quota_records import read_quota_namespaces
from lab.stages.common.admissions.records import read_admissions
from lab.stages.common.collecting.context import REJECTED
from lab.stages.common.contract import Options
from labtools.tryout import adhoc, kernel_stage
from tests.helpers.captures import ROOT
from tests.helpers.preparation import build_context
from tests.labtools.manifests import parse_workloads
from tests.labtools.quota import Server, make_workload
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import install, redirect_to
from tests.stages.requests.scenarios import UPSTREAM

CAPTURE = {path.name: path.read_text() for path in (ROOT / "tests/data/captures/v1.37.1/class").iterdir()}
LIMIT_RANGE = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "range", "namespace": "other"}}
QUOTA = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "budget", "namespace": "shop"}}


class QuotaHost(RecordingHost):
    """The requests about the quota namespace go to a server that counts."""

    def __init__(self, server):
        super().__init__(FakeCluster())
        self.server = server

    def run(self, command):
        line = " ".join(command.argv)
        is_replica = " create " in line and "lab-home-1" in command.encode_stdin().decode()
        return self.server.run(command) if is_replica or "lab-home-1" in line else super().run(command)


def collect(host, objects, turns, folder):
    experiment = adhoc.build_experiment(parse_workloads(yaml.safe_dump_all(objects), "all.yaml"), folder)
    stage = kernel_stage.build_stage(turns)
    raw = {}
    with redirect_to(host):
        cluster = install(host, UPSTREAM, experiment, folder, user_access=False)
        params = stage.params(Options())
        stage.collect(build_context(cluster, experiment, raw.__setitem__, "kernel", params=params))
    return raw


def list_pods(raw, number):
    return [pod["metadata"]["name"] for pod in json.loads(raw[f"turn-{number}-pods.json"])["items"]]


def test_each_turn_has_the_node_to_itself_and_all_failures_are_kept(tmp_path):
    host = RecordingHost(FakeCluster())
    host.cluster.broken_pods.add("a-1")
    host.cluster.rejected_pods.add("d-4")
    objects = [make_workload(name, 100) for name in "abcd"]
    objects[1]["metadata"]["namespace"] = "other"

    raw = collect(host, [LIMIT_RANGE, *objects], [["a-1", "b-2"], ["c-3", "d-4"]], tmp_path)

    assert (list_pods(raw, 1), list_pods(raw, 2)) == (["a-1", "b-2"], ["c-3"])
    failures = {name: text.startswith(REJECTED) for name, text in kernel_stage.read_failures(raw).items()}
    assert failures == {"a-1": False, "d-4": True}
    assert sum(name.startswith("admission-") for name in raw) == 4


def test_a_quota_counts_all_turns_and_a_pod_that_has_none(tmp_path):
    objects = [make_workload(name, 500, "StatefulSet", replicas=2) for name in "abc"]

    raw = collect(QuotaHost(Server(2500)), [QUOTA, *objects], [["b-2"], ["c-3"]], tmp_path)

    assert [admission.replicas["admitted"] for admission in read_admissions(raw).values()] == [2, 2, 1]
    assert read_quota_namespaces(raw)["lab-home-1"].quotas[0].used["limits.cpu"] == "2500m"
    assert (list_pods(raw, 1), list_pods(raw, 2)) == (["b-2"], ["c-3"])


def split_capture():
    """Return the capture as if its pods had run in two turns."""
    items = json.loads(CAPTURE["pods.json"])["items"]
    halves = (items[::2], items[1::2])
    turns = [[pod["metadata"]["name"] for pod in half] for half in halves]
    raw = {name: text for name, text in CAPTURE.items() if name not in ("pods.json", "cgroups.jsonl")}
    for number, (half, names) in enumerate(zip(halves, turns, strict=True), start=1):
        lines = CAPTURE["cgroups.jsonl"].splitlines(keepends=True)
        turn_lines = [line for line in lines if json.loads(line).get("pod", "") in ("", *names)]
        raw |= {
            f"turn-{number}-pods.json": json.dumps({"items": half}),
            f"turn-{number}-cgroups.jsonl": "".join(turn_lines),
        }
    return raw | {TURNS_FILE: json.dumps(turns)}


def test_turns_give_the_values_and_answers_of_one_snapshot():
    def list_values(raw):
        values = kernel.STAGE.values(kernel.STAGE.parse(raw))
        return {(value.pod, value.quantity): value.value for value in values if value.pod}

    def list_answers(raw):
        answers = read_answers(raw).by_request
        return {request: answer.content for request, answer in answers.items() if request.source is Source.POD}

    raw = split_capture()
    assert list_values(raw) == list_values(CAPTURE) != {}
    assert list_answers(raw) == list_answers(CAPTURE) != {}
    files = {pod.cgroup.source.partition(":")[0] for pod in kernel.STAGE.parse(raw).pods.values()}
    assert files == {"turn-1-cgroups.jsonl", "turn-2-cgroups.jsonl"}


def test_a_missing_turn_is_no_result():
    raw = split_capture()
    del raw["turn-2-cgroups.jsonl"]
    with pytest.raises(KeyError, match="turn-2-cgroups"):
        kernel.STAGE.parse(raw)
