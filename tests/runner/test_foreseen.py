"""The plan says which pods will not fit, and which step will wait in vain."""

import re

import pytest

from lab.runner.foreseen import list_size_warnings, list_wait_warnings
from lab.stages import by_name
from lab.stages.eviction.threshold import build_kubelet_settings
from tests.helpers.replicated_workloads import build_deployment, load


def warn_of_size(folder, stage, cases="", **requests):
    experiment = load(folder, [build_deployment("db", **requests), build_deployment("web", **requests)], cases)
    return "".join(list_size_warnings([by_name[stage]], experiment, build_kubelet_settings(experiment, [stage])))


@pytest.mark.parametrize(
    ("stage", "requests", "key"),
    [
        ("eviction", {"memory": "1Gi"}, "memory_mib"),
        ("kernel", {"memory": "2Gi"}, "memory_mib"),
        ("class", {"cpu": "1500m"}, "cpus"),
    ],
)
def test_the_plan_names_the_line_with_which_the_pods_fit(tmp_path, stage, requests, key):
    (line,) = re.findall(r"set (\w+ = \d+) under \[node\]", warn_of_size(tmp_path, stage, **requests))

    assert line.startswith(key)
    assert warn_of_size(tmp_path, stage, f"[node]\n{line}\n", **requests) == ""


@pytest.mark.parametrize(
    ("stage", "memory", "cases"),
    [
        ("kernel", "1Gi", ""),
        ("kernel", "2Gi", "[cases.db]\nscheduled = false\n"),
        ("quota", "8Gi", ""),
        ("steps", "8Gi", 'steps = [{ name = "a", apply = ["db", "web"] }]\n'),
    ],
)
def test_pods_that_fit_or_need_not_run_get_no_warning(tmp_path, stage, memory, cases):
    assert warn_of_size(tmp_path, stage, cases, memory=memory) == ""


KILL = 'exec = { pod = "web", command = "kill 1" }, until = "pod web restarted"'


@pytest.mark.parametrize(
    ("step", "cases", "is_warned"),
    [
        (KILL, "", True),
        (KILL, "[cases.web]\nbusy = 0\n", True),
        ('wait = "pod web Succeeded"', "", True),
        ('delete = "web", after = "pod web Failed"', "", True),
        ('wait = "killed 1"', "", True),
        ('wait = "killed 1"', "[cases.web]\nmemory_mib = 100\n", False),
        (KILL, "[cases.web]\nlives_s = 5\n", False),
        (KILL, "[node]\nreal_images = true\n", False),
        ('wait = "pod web Ready"', "", False),
        ('press = { available = "1Gi" }, until = "pod web Failed"', "", False),
        ('resize = { pod = "web", limits = { memory = "1Gi" } }, until = "pod web restarted"', "", False),
    ],
)
def test_the_plan_warns_of_a_wait_for_the_end_of_a_replaced_program(tmp_path, step, cases, is_warned):
    steps = f'steps = [{{ name = "a", apply = "web" }}, {{ name = "b", {step} }}]\n'
    experiment = load(tmp_path, [build_deployment("web", container={"command": ["serve"]})], steps + cases)

    warning = "".join(list_wait_warnings(experiment))

    assert ("step b will probably time out" in warning and "real_images = true" in warning) == is_warned
