"""What `lab try` prints about quotas and substitutions."""

from types import SimpleNamespace

import pytest

from lab.experiment.substitution.records import read_effects
from lab.stages.common.admissions.records import Admission, read_admissions
from labtools.tryout.output import quotas, substitutions
from labtools.tryout.output.substitutions import CGROUP_VALUES, WATCHED_VALUES
from tests.labtools.quota import Server, make_workload, roll, submit


def build_admission(*lines):
    effects = read_effects({"substitutions": lines})
    return Admission(qos="Burstable", warnings=[], substitutions=list(lines), effects=effects)


SUBSTITUTIONS = {
    "Deployment a": build_admission("defaults: hostNetwork (mostly)", "placement (nodeSelector, affinity): removed"),
    "Deployment b": build_admission("defaults: hostNetwork (mostly)"),
}


def show_quotas(objects, folder, capsys):
    workloads, raw = submit(Server(1200), objects, folder)
    quotas.show(workloads, [SimpleNamespace(raw=lambda: raw, cell=SimpleNamespace(version="v1.37.1"))])
    return " ".join(capsys.readouterr().out.split())


def test_a_quota_shows_the_usage_without_the_surge_and_no_zero_for_other_objects(tmp_path, capsys):
    assert show_quotas([make_workload("web", 400, replicas=2)], tmp_path, capsys) == (
        "ResourceQuota budget (shop.yaml:1) in shop used of hard v1.37.1 limits.cpu 800m of 1200m (66 %) "
        f"requests.storage not counted (hard: 1Gi) services not counted (hard: 2) {quotas.LIMITS}"
    )


def test_only_stuck_rollouts_are_repeated_under_the_quota(tmp_path, capsys):
    objects = [make_workload("web", 400, replicas=2), make_workload("slow", 100, replicas=4)]
    output = show_quotas(objects, tmp_path, capsys)
    assert "Deployment web: a rollout is stuck on v1.37.1" in output
    assert "slow" not in output


@pytest.mark.parametrize(
    ("workload", "caveat"),
    [
        (make_workload("x", 100), "Deployment x: counted once, as it sets no replicas; cannot tell"),
        (make_workload("x", 100, "DaemonSet"), "DaemonSet x: counted once, but it has a pod on every node"),
        (make_workload("x", 100, "DaemonSet", updateStrategy=roll(maxSurge=1)), "cannot tell whether its surge fits"),
        (make_workload("x", 100, "Rollout", "argoproj.io/v1alpha1"), "Rollout x: cannot tell how many pods"),
        (make_workload("x", 100, "Job", "batch/v1", {"restartPolicy": "Never"}), "Job x: counted only until"),
        (make_workload("x", 500, replicas=3), "Deployment x: not all of its pods are counted"),
        (make_workload("x", 2000, replicas=1), "Deployment x: not all of its pods are counted"),
    ],
)
def test_an_uncertain_share_of_a_quota_is_named(tmp_path, capsys, workload, caveat):
    assert caveat in show_quotas([workload], tmp_path, capsys)


@pytest.mark.parametrize(("replicas", "minimum", "used"), [(None, 3, "600m"), (4, 3, "800m"), (0, 3, "0m")])
def test_the_minimum_of_an_autoscaler_counts(tmp_path, capsys, replicas, minimum, used):
    spec = {"scaleTargetRef": {"kind": "Deployment", "name": "web"}, "minReplicas": minimum, "maxReplicas": 9}
    metadata = {"name": "web", "namespace": "shop"}
    autoscaler = {"apiVersion": "autoscaling/v2", "kind": "HorizontalPodAutoscaler", "metadata": metadata, "spec": spec}
    output = show_quotas([make_workload("web", 200, replicas=replicas), autoscaler], tmp_path, capsys)
    assert f"limits.cpu {used} of 1200m" in output
    assert ("minReplicas of its autoscaler" in output) == (replicas != 0)


def test_substitutions_take_one_line(capsys, monkeypatch):
    monkeypatch.setattr(substitutions.console, "is_verbose", lambda: False)
    substitutions.show(SUBSTITUTIONS)
    assert capsys.readouterr().out == "Substituted: defaults, placement. --verbose has the details.\n"


def test_verbose_lists_the_substitutions_by_pod(capsys, monkeypatch):
    monkeypatch.setattr(substitutions.console, "is_verbose", lambda: True)
    substitutions.show(SUBSTITUTIONS)
    assert "Substituted in Deployment a:\n  placement (nodeSelector, affinity): removed\n" in capsys.readouterr().out


@pytest.mark.parametrize(
    ("pod", "values", "rows"),
    [
        ({"nodeSelector": {"pool": "a"}}, CGROUP_VALUES, []),
        ({"runtimeClassName": "gvisor"}, CGROUP_VALUES, ["RuntimeClass"]),
        ({"priorityClassName": "high"}, CGROUP_VALUES, ["PriorityClass"]),
        ({"priorityClassName": "high", "priority": 7}, CGROUP_VALUES, []),
        ({"nodeSelector": {"pool": "a"}}, WATCHED_VALUES, ["image"]),
    ],
)
def test_substitutions_that_decide_a_shown_value_are_selected(tmp_path, pod, values, rows):
    objects = [make_workload("web", 100, pod=pod)]
    objects[0]["spec"]["template"]["spec"]["containers"][0]["image"] = "nginx"
    [workload], raw = submit(Server(1200), objects, tmp_path)
    lines = substitutions.list_deciding(workload, read_admissions(raw)["web-1"], values)
    assert [line.split()[0] for line in lines] == rows


@pytest.mark.parametrize(("handler", "count"), [("kata", 1), ("runc", 0)])
def test_another_runtime_decides_the_cgroups(tmp_path, handler, count):
    runtime = {"apiVersion": "node.k8s.io/v1", "kind": "RuntimeClass", "metadata": {"name": "vm"}, "handler": handler}
    runtime["scheduling"] = {"nodeSelector": {"pool": "vm"}}
    objects = [runtime, make_workload("web", 100, pod={"runtimeClassName": "vm"})]
    [workload], raw = submit(Server(1200), objects, tmp_path)
    lines = substitutions.list_deciding(workload, read_admissions(raw)["web-1"], CGROUP_VALUES)
    assert "".join(lines).count(f"runtime handler ({handler})") == count
