"""Values that were read before a load was complete, or before the kubelet had reported a kill, are UNKNOWN."""

import pytest

from lab.core.blame import Blame
from lab.core.model import Verdict
from lab.parsers.pods import parse_lab_pods
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.kernel_kills import format_kill
from tests.helpers.raw import decide, edit_pod, read_raw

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
