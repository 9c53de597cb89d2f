"""Which values a claim reads, and of which step, pod and container."""

import pytest

from lab.claims.language import Claim
from lab.claims.walk import Walk
from lab.stages import by_name


def read(expression, stage="steps"):
    claim = Claim(id="c", stage=stage, title="T", when="True", predict=expression, falsify="False", line=1)
    reads = Walk(claim, by_name[stage].record.describe({})).reads
    return {(item.step, item.pod, item.container, item.value) for item in reads}


@pytest.mark.parametrize(
    ("expression", "expected"),
    [
        ("steps.a.pods['web-1'].restarts == 0", {("a", "web-1", None, "pod.restarts")}),
        ("steps.a.pods.web.containers.app.exit_code == 0", {("a", "web", "app", "container.exit_code")}),
        ("mib(steps.a.pods.web.pod.memory_max) > 1", {("a", "web", None, "pod.pod")}),
        ("'web' in steps.a.killed", {("a", None, None, "step.killed"), ("a", "web", None, "step.len(killed)")}),
        ("steps.a.message == 'restarts'", {("a", None, None, "step.message")}),
        ("steps.restarts.pods.phase.uid == 'x'", {("restarts", "phase", None, "pod.uid")}),
        ("all(steps.a.pods[name].phase == 'x' for name in steps.a.pods)", {("a", None, None, "pod.phase")}),
        ("steps.a.pods[steps.a.killed[0]].uid", {("a", None, None, "step.killed"), ("a", None, None, "pod.uid")}),
        (
            "len(steps.a.pods) == 1 and 'web' in steps.a.pods and sorted(steps.a.pods) == ['web']",
            {("a", "web", None, "step.pods")},
        ),
        (
            "all(steps.a.pods[name].uid for name in ['web', 'db'])",
            {("a", "web", None, "pod.uid"), ("a", "db", None, "pod.uid")},
        ),
        (
            "all(pod.uid for pod in [steps.a.pods.web, steps.b.pods.db] if minor > 1)",
            {("a", "web", None, "pod.uid"), ("b", "db", None, "pod.uid"), (None, None, None, "stage.minor")},
        ),
        ("(steps.a if True else steps.b).killed", {("a", None, None, "step.killed"), ("b", None, None, "step.killed")}),
    ],
)
def test_a_value_belongs_to_its_step_pod_and_container(expression, expected):
    assert read(expression) == expected


@pytest.mark.parametrize(
    "expression",
    [
        "steps.a.pods.web == steps.b.pods.web",
        "same(steps.a.pods, steps.b.pods)",
        "[steps.a] == [steps.b]",
    ],
)
def test_a_whole_record_counts_for_its_listed_values(expression):
    values = {value for *_, value in read(expression)}

    assert {"pod.restarts", "pod.phase"} <= values
    assert values.isdisjoint({"pod.shutdown_s", "container.exit_code", "step.preempted"})


@pytest.mark.parametrize(
    "expression", ["pods.web.peak_mib", "runs[0].pods.web.peak_mib", "[run.pods.web.peak_mib for run in runs[1:]]"]
)
def test_the_repetitions_of_watch_have_the_same_values(expression):
    assert read(expression, "watch") == {(None, "web", None, "pod.peak_mib")}
