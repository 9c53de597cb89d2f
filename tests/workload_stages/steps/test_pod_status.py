"""Claims about the whole status of a pod, on a real capture."""

import json

import pytest

from lab.claims.language import parse_claims
from lab.claims.stand_ins.sources import trace
from lab.claims.walk import Walk
from lab.core.model import Verdict
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.load import starve
from tests.helpers.raw import decide, edit_json, edit_pod, read_raw

RAW = read_raw("tests/data/captures/timeline")
STATUS = "steps.loop.pods.batch.status"
SHAPE = STAGE.record.describe({})
EDITS = {
    "status.resources": {"limits": {"memory": "80Mi"}},
    "status.newField": {"size": 1},
    "status.message": "cannot reach ***[db/host]***",
    "status.conditions.0.message": "x" * 1000 + "…",
    "spec.containers.0.resources": {"limits": {"example.com/gpu": "1"}},
}


def judge(expression, raw=None):
    if raw is None:
        raw = dict(RAW)
        edit_pod(raw, "2-pods.json", "batch", EDITS)
    (judgement,) = decide(STAGE, raw, expression.replace("STATUS", STATUS))
    return judgement


def parse_claim(expression):
    predict = json.dumps(expression.replace("STATUS", STATUS))
    fields = f'id: c\nstage: steps\ntitle: T\nwhen: "True"\npredict: {predict}\nfalsify: "False"'
    return parse_claims(f"```yaml\n{fields}\n```")[0]


@pytest.mark.matrix
@pytest.mark.parametrize(
    "expression",
    [
        "STATUS.phase == 'Running' and STATUS.containerStatuses[0].restartCount == 0",
        "STATUS.resources.limits.memory == '81920Ki'",
        "all(c.status for c in STATUS.conditions if c.type == 'Ready')",
        "'memory' in STATUS.resources.limits and 'cpu' not in STATUS.resources.limits",
        "'example.com/gpu' not in STATUS.resources.limits",
        "'requests' not in STATUS.resources or 'cpu' not in STATUS.resources.requests",
        "'terminated' not in STATUS.containerStatuses[0].state and not STATUS.containerStatuses[0].lastState",
        "'lastProbeTime' not in STATUS.conditions[0]",
        "STATUS.resources == STATUS.resources and len(STATUS.resources) == 1",
        "'newField' in STATUS and STATUS['newField'].size == 1",
        "'message' in STATUS and 'reach' in STATUS.message",
    ],
)
def test_a_claim_reads_any_field_and_tests_for_absent_keys(expression):
    assert Walk(parse_claim(expression), SHAPE).errors == []
    assert judge(expression).verdict is Verdict.HELD


@pytest.mark.parametrize("value", ["steps.loop.pods.batch.phase", "STATUS.phase"])
@pytest.mark.parametrize(("policy", "verdict"), [("Never", Verdict.UNKNOWN), ("Always", Verdict.HELD)])
def test_the_phase_is_unknown_between_the_last_exit_and_its_update(value, policy, verdict):
    raw = dict(RAW)
    state = {"terminated": {"exitCode": 137, "reason": "OOMKilled"}}
    edit_pod(raw, "2-pods.json", "batch", {"spec.restartPolicy": policy, "status.containerStatuses.0.state": state})

    judgement = judge(f"{value} == 'Running'", raw)

    assert judgement.verdict is verdict
    assert ("before the kubelet had updated it" in judgement.reason) == (verdict is Verdict.UNKNOWN)


@pytest.mark.parametrize(("is_group_kill", "verdict"), [(True, Verdict.UNKNOWN), (False, Verdict.HELD)])
def test_the_phase_is_unknown_if_only_the_kernel_has_reported_the_end(is_group_kill, verdict):
    raw = dict(RAW)
    edit_pod(raw, "2-pods.json", "batch", {"spec.restartPolicy": "Never"})
    (pod,) = [item for item in json.loads(raw["2-pods.json"])["items"] if item["metadata"]["name"] == "batch"]
    uid = pod["metadata"]["uid"].replace("-", "_")
    container_id = pod["status"]["containerStatuses"][0]["containerID"].removeprefix("containerd://")
    cgroup = f"/kubepods.slice/kubepods-pod{uid}.slice/cri-containerd-{container_id}.scope"
    lines = [f"oom-kill:constraint=CONSTRAINT_MEMCG,oom_memcg={cgroup},task_memcg={cgroup},task=dd,pid=9,uid=0"]
    if is_group_kill:
        lines.append(f"Tasks in {cgroup} are going to be killed due to memory.oom.group set")
    raw["2-kernel.log"] = "\n".join(lines)

    assert judge("'batch' in steps.loop.killed and steps.loop.pods.batch.phase == 'Running'", raw).verdict is verdict


def test_the_verdict_names_the_absent_key():
    judgement = judge("'cpu' in STATUS.resources.limits")

    assert judgement.verdict is Verdict.FALSIFIED
    assert f"found {STATUS}.resources.limits.cpu='absent'" in judgement.reason


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("expression", "reason"),
    [
        ("STATUS.phse == 'Running'", "knows no such key"),
        ("STATUS['phse'] != 'Failed'", "knows no such key"),
        ("not STATUS.reson", "knows no such key"),
        ("'reson' not in STATUS", "knows no such key"),
        ("'cpus' not in STATUS.resources.limits", "knows no such key"),
        ("'example.com/gpus' not in STATUS.resources.limits", "knows no such key"),
        ("'cpu' not in STATUS.resources", "available: claims, limits, requests"),
        ("'cpu' not in STATUS.resources.limts", "knows no such key"),
        ("'sise' not in STATUS['newField']", "knows no such key"),
        ("all(key not in STATUS.resources.limits for key in ['cpu', 'memroy'])", "knows no such key"),
        ("not any('terminted' in c.state for c in STATUS.containerStatuses)", "knows no such key"),
        ("all(c.raedy for c in STATUS.containerStatuses if c.name == 'other')", "empty list"),
        ("'cpus' not in list(STATUS.resources.limits)", "cannot list the keys"),
        ("all(key != 'cpus' for key in STATUS.resources.limits)", "cannot list the keys"),
        ("'Raedy' not in STATUS.conditions", "cannot compare"),
        ("STATUS.resources.limits.cpu != '1'", "cpu is absent"),
        ("'cpu' not in STATUS.resources.requests", "write 'requests' not in"),
        ("'error' not in STATUS.message", "hides key host of Secret db"),
        ("'error' not in STATUS.conditions[0].message", "was cut"),
        ("STATUS == STATUS", "message"),
    ],
)
def test_a_mistyped_absent_or_masked_value_is_unknown(expression, reason):
    judgement = judge(expression)

    assert judgement.verdict is Verdict.UNKNOWN
    assert reason in judgement.reason


def test_a_missing_status_has_no_absent_keys():
    def remove_statuses(listing):
        for pod in listing["items"]:
            pod["status"] = {}

    raw = dict(RAW)
    edit_json(raw, "2-pods.json", remove_statuses)

    assert judge("'reason' not in STATUS", raw).verdict is Verdict.UNKNOWN
    assert judge("'reason' not in steps.delete.pods.urgent.status").verdict is Verdict.UNKNOWN


def test_the_status_of_a_starved_pod_is_unknown():
    raw = dict(RAW)
    edit_pod(raw, "2-pods.json", "batch", {"status.containerStatuses.0.ready": False})
    start_s = json.loads(RAW["1-cgroups.jsonl"].splitlines()[0])["t"]
    expression = "not STATUS.containerStatuses[0].ready"

    assert judge(expression, raw).verdict is Verdict.HELD
    assert "the node was starved" in judge(expression, starve(raw, start_s)).reason


@pytest.mark.parametrize(
    ("expression", "name"),
    [
        ("True or STATUS.resources.limits.cpus == 1", "cpus"),
        ("not any(c.raedy for c in STATUS.containerStatuses if c.name == 'other')", "raedy"),
    ],
)
def test_a_mistyped_field_that_is_never_evaluated_is_refused_before_the_run(expression, name):
    (error,) = Walk(parse_claim(expression), SHAPE).errors

    assert f"has no {name};" in error


@pytest.mark.parametrize(
    ("expression", "values"),
    [
        ("'cpu' in STATUS.resources.limits", set()),
        ("STATUS.phase == 'Running'", {"pod.phase"}),
        ("all(c.ready for c in STATUS.initContainerStatuses)", {"container.ready"}),
        ("'running' in STATUS.containerStatuses[0].state", {"container.reason"}),
    ],
)
def test_a_field_gets_the_doubts_of_the_value_that_it_repeats(expression, values):
    sources = []
    for read in Walk(parse_claim(expression), SHAPE).reads:
        sources += trace(read, {}, None)

    assert {source.value for source in sources if not source.name.startswith("status")} == values
