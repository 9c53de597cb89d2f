"""Failures that User-Mode Linux can cause."""

import json

import pytest

from lab.parsers.engine import Engine
from lab.workload_stages.steps.stage import STAGE as STEPS
from lab.workload_stages.watch import stage
from tests.helpers.raw import edit_pod, read_raw

TIMEOUT = 'Liveness probe failed: command timed out: "true" timed out after 1s'
NO_IPV6 = "httpd: socket: Address family not supported by protocol"
USER_MODE = Engine(is_user_mode=True)


def build_spec(limit=None, pod_limit=None):
    return {"resources": {"limits": {"cpu": pod_limit}}, "containers": [{"resources": {"limits": {"cpu": limit}}}]}


@pytest.mark.parametrize(
    ("engine", "spec", "message", "log", "cause"),
    [
        (USER_MODE, build_spec("20m"), TIMEOUT, "", "CPU limit of 20m"),
        (USER_MODE, build_spec("1", "1m"), "context deadline exceeded", "", "CPU limit of 1m"),
        (USER_MODE, build_spec("1"), TIMEOUT, "", None),
        (USER_MODE, build_spec(), TIMEOUT, "", None),
        (USER_MODE, build_spec("20m"), "", "the request timed out", None),
        (USER_MODE, build_spec(), "", "OSError: [Errno 38] Function not implemented", "lacks rseq"),
        (USER_MODE, build_spec(), "", NO_IPV6, None),
        (Engine(is_user_mode=True, kernel_lacks="IPv6, kcmp"), build_spec(), "", NO_IPV6, "lacks IPv6"),
        (Engine(), build_spec("20m"), TIMEOUT, "Function not implemented", None),
    ],
)
def test_the_engine_is_named_only_where_it_can_be_the_cause(engine, spec, message, log, cause):
    causes = engine.explain(spec, [message], [log])
    assert [cause in text for text in causes] == ([True] if cause else [])


@pytest.mark.parametrize(
    ("lacks", "exit_code", "is_named"), [("kcmp", 139, True), ("kcmp", 1, False), ("", 139, False)]
)
def test_a_crash_on_an_outdated_kernel_is_explained(lacks, exit_code, is_named):
    causes = Engine(is_user_mode=True, kernel_lacks=lacks).explain(build_spec(), [], exit_codes=[exit_code])
    assert ["can crash" in text for text in causes] == [True] * is_named


def test_the_watch_stage_names_it_next_to_the_failure():
    raw = dict(read_raw("tests/data/captures/watch/raw"))
    message = {"status.containerStatuses.0.lastState.terminated.message": "perf: Function not implemented"}
    edit_pod(raw, "pods-1.json", "restarted-2", message)
    pods = stage.parse(raw).runs[0]
    named = [name for name, pod in pods.items() if any("lacks rseq" in text for text in stage.list_remarks(pod))]
    assert named == ["restarted-2"]


@pytest.mark.parametrize(("limit", "is_named"), [("20m", True), ("2", False)])
def test_the_steps_stage_names_it_next_to_a_failed_probe(limit, is_named):
    raw = dict(read_raw("tests/data/captures/earlier/startup-probe/upstream-v1.37.1/steps/0001/raw"))
    pod_lists = [name for name in raw if name.endswith("-pods.json")]
    for file in pod_lists:
        for pod in json.loads(raw[file])["items"]:
            edit_pod(raw, file, pod["metadata"]["name"], {"spec.containers.0.resources": {"limits": {"cpu": limit}}})
    notes = list(map(str, STEPS.notes(STEPS.parse(raw), {})))
    assert any("the node may be the cause" in note for note in notes) == is_named
