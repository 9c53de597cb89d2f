"""A container that a cluster would run, and the lab does not, decides the usage of its pod or of the node."""

import pytest

from tests.claims.stand_ins.measured import REAL, build_object, explain, format_steps
from tests.helpers.replicated_workloads import build_deployment

STEPS = format_steps('apply = "web"', 'apply = "batch"', 'delete = "batch"', 'wait = "1 s"')
SETTINGS = 'stages.steps = { sample = true, files = ["cpu.stat"] }\n'
ONE_POD = "runs one pod of batch"


@pytest.fixture
def ask(tmp_path):
    """The node has two CPUs."""

    def ask(value, cases, replicas=3, **batch):
        objects = [build_deployment("web"), build_deployment("batch", replicas, **batch)]
        return explain(tmp_path, f"steps.{value} > 0", objects, STEPS + SETTINGS + cases)

    return ask


@pytest.mark.parametrize("value", ["b.available_mib", "b.samples.available_mib[0]"])
@pytest.mark.parametrize(
    ("cases", "replicas", "is_decided"),
    [
        ("cases.batch.memory_mib = 50", 3, True),
        ("cases.batch.memory_mib = 49", 3, False),
        ("cases.batch.memory_mib = 300", 1, False),
        (REAL, 2, True),
        (REAL, 1, False),
    ],
)
def test_further_replicas_decide_the_available_memory(ask, value, cases, replicas, is_decided):
    reason = ask(value, cases, replicas)
    assert ONE_POD in reason if is_decided else reason == ""


def test_they_decide_it_only_while_they_would_run(ask):
    decided = [step for step in "abcd" if ask(f"{step}.available_mib", "cases.batch.memory_mib = 300")]
    assert decided == ["b", "c"]


def limit_cpu(quantity):
    return {"resources": {"limits": {"cpu": quantity}}}


@pytest.mark.parametrize("pod", ["web", "batch"])
@pytest.mark.parametrize(
    ("cases", "replicas", "batch", "is_decided"),
    [
        ("cases.batch.busy = 1", 3, {}, True),
        ("cases.batch.busy = 1", 2, {}, False),
        ("cases.batch.busy = 1\ncases.web.busy = 1", 2, {}, True),
        ("cases.batch.busy = 4", 4, {"container": limit_cpu("500m")}, False),
        ("cases.batch.busy = 4", 5, {"container": limit_cpu("500m")}, True),
        ("cases.batch.busy = 4", 4, {"spec": limit_cpu("500m")}, False),
        ("cases.web.busy = 4", 3, {}, False),
    ],
)
def test_busy_replicas_decide_the_cpu_usage_if_the_node_is_too_small(ask, pod, cases, replicas, batch, is_decided):
    reason = ask(f"b.pods.{pod}.samples.cores[0]", cases, replicas, **batch)
    assert ONE_POD in reason if is_decided else reason == ""


@pytest.mark.parametrize(
    ("value", "steps"),
    [
        ("containers.app.samples.throttled_share[0]", "bc"),
        ("containers.app.cpu_stat.usage_usec", "bcd"),
        ("pod.cpu_stat.usage_usec", "bcd"),
        ("samples.working_set[0]", ""),
        ("samples.cpu_limit[0]", ""),
    ],
)
def test_a_counter_keeps_their_effect_and_memory_has_none(ask, value, steps):
    assert [step for step in "abcd" if ask(f"{step}.pods.web.{value}", "cases.batch.busy = 1")] == list(steps)


@pytest.mark.parametrize(
    ("policy", "value", "is_decided"),
    [
        ({}, "b.pods.web.samples.working_set", True),
        ({}, "b.pods.web.containers.app.samples.cores", True),
        ({}, "a.pods.web.samples.working_set", False),
        ({}, "b.pods.web.containers.proxy.samples.working_set", False),
        ({"restartPolicy": "Never"}, "b.pods.web.samples.working_set", False),
    ],
)
def test_a_lost_restart_decides_the_usage_from_the_next_step_on(tmp_path, policy, value, is_decided):
    app = {"name": "app", "image": "any", "resources": {"limits": {"memory": "64Mi"}}}
    pod = build_object("Pod", "web", spec={"containers": [app, {"name": "proxy", "image": "any"}], **policy})
    cases = format_steps('apply = "web"', 'wait = "1 s"') + SETTINGS + "cases.web.memory_mib = 100"
    reason = explain(tmp_path, f"max(steps.{value}) > 0", [pod], cases)
    assert "restartPolicy: Never" in reason if is_decided else reason == ""
