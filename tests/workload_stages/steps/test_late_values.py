"""Values that were read before a load was complete, or before the kubelet had reported a kill, are UNKNOWN."""

import json

import pytest

from lab.core.blame import Blame
from lab.core.model import Verdict
from lab.parsers.pods import parse_lab_pods
from lab.workload_stages.steps.outcomes import describe_outcome
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.kernel_kills import format_kill
from tests.helpers.raw import decide, edit_pod, read_raw
from tests.helpers.samples import format_samples, sample_cgroup

RAW = read_raw("tests/data/captures/timeline")
PODS = parse_lab_pods(RAW["2-pods.json"])
POD = "steps.loop.pods.batch"
APP = f"{POD}.containers.app"
FROM_STATUS = [f"{APP}.ready", f"{APP}.ended == ''", f"{APP}.reason == 'Running'", f"{POD}.ready"]


def test_a_container_that_only_the_kernel_has_reported_as_killed_has_no_known_end():
    raw = RAW | {"2-kernel.log": format_kill(PODS["batch"], "app")}

    judgements = decide(STAGE, raw, *FROM_STATUS, f"{APP}.exit_code == 137", f"{APP}.run_s > 0")

    assert {(item.verdict, item.blame, item.counts) for item in judgements} == {(Verdict.UNKNOWN, Blame.LAB, False)}
    assert all('"pod batch Failed" or "pod batch restarted"' in item.reason for item in judgements)
    (kept,) = decide(STAGE, raw, f"{APP}.restarts == 0 and {POD}.restarts == 0 and {APP}.oom_kills == 1")
    assert kept.verdict is Verdict.HELD


def test_the_advice_for_the_phase_of_such_a_pod_is_not_to_wait_until_it_has_settled():
    raw = RAW | {"2-kernel.log": format_kill(PODS["batch"], "app")}
    edit_pod(raw, "2-pods.json", "batch", {"spec.restartPolicy": "Never"})

    (judgement,) = decide(STAGE, raw, f"{POD}.phase == 'Failed'")

    assert "pod batch Failed" in judgement.reason


@pytest.mark.parametrize("case", ["one process", "another instance", "crash loop"])
def test_any_other_kill_leaves_the_status_as_it_is(case):
    raw = RAW | {"2-kernel.log": format_kill(PODS["batch"], "app", is_group_kill=case != "one process")}
    status = "status.containerStatuses.0"
    if case == "another instance":
        edit_pod(raw, "2-pods.json", "batch", {f"{status}.containerID": f"containerd://{'f' * 64}"})
    elif case == "crash loop":
        edit_pod(raw, "2-pods.json", "batch", {f"{status}.lastState": {"terminated": {"reason": "OOMKilled"}}})

    (judgement,) = decide(STAGE, raw, f"{APP}.ready and {POD}.ready and {APP}.ended in ('', 'OOMKilled')")

    assert judgement.verdict is Verdict.HELD


@pytest.fixture(scope="module")
def finished():
    """The step `loop` with samples, and with two further files of the cgroup of `batch`."""
    start, *levels = map(json.loads, RAW["2-cgroups.jsonl"].splitlines())
    (path,) = [item["path"] for item in levels if (item.get("level"), item.get("pod")) == ("pod", "batch")]
    return RAW | {
        "2-samples.jsonl": format_samples({start["t"]: [sample_cgroup(PODS["batch"].uid, current=5, limit=9)]}),
        "2-files.txt": f"/sys/fs/cgroup{path}/memory.current:5\n/sys/fs/cgroup{path}/pids.max:7\n",
    }


def test_an_unfinished_load_leaves_usage_and_kills_unknown(finished):
    expressions = [
        "steps.loop.available_mib > 0",
        "min(steps.loop.samples.available_mib) > 0",
        "steps.loop.killed == []",
        "len(steps.loop.killed_containers) == 0",
        f"max({POD}.samples.working_set) == 5",
        f"{POD}.pod.memory_current == '5'",
        f"{POD}.oom_score > 0",
        f"{APP}.oom_score > 0",
        f"'OOM-killed' not in {POD}.events",
        f"{APP}.oom_kills == 0",
        f"{APP}.ended != 'OOMKilled'",
    ]
    assert [item.reason for item in decide(STAGE, finished, *expressions) if item.verdict is not Verdict.HELD] == []

    judgements = decide(STAGE, finished | {"2-unfinished-loads.txt": "batch/app\n"}, *expressions)

    assert {(item.verdict, item.blame) for item in judgements} == {(Verdict.UNKNOWN, Blame.UNFINISHED_STEP)}
    assert all("load of batch/app" in item.reason and "deadline_s" in item.reason for item in judgements)


def test_an_unfinished_load_is_named_and_leaves_settings_and_other_steps_known(finished):
    raw = finished | {"2-unfinished-loads.txt": "batch/app\n"}
    expressions = [
        f"{POD}.phase == 'Running' and {POD}.pod.pids_max == '7' and max({POD}.samples.memory_max) == 9",
        "steps.grow.killed == [] and steps.grow.available_mib > 0",
    ]

    assert [item.reason for item in decide(STAGE, raw, *expressions) if item.verdict is not Verdict.HELD] == []
    assert "unfinished load: batch/app" in describe_outcome(STAGE.parse(raw).steps["loop"], None, {})
