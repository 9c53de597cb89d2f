"""Experiments accept workloads, and report every file that they cannot use."""

import json

import pytest

from lab.claims.language import parse_claims
from lab.cli.main import main
from lab.core.model import UsageError
from lab.experiment.loading import read_experiment
from lab.runner.claim_check import list_warnings

CLAIM = """```yaml
id: c
stage: class
title: T
when: "True"
predict: agree
falsify: not agree
```"""
RESTARTS = CLAIM.replace("class", "steps").replace("agree", "steps.a.pods.web.restarts > 0")


def build(kind, **spec):
    pod = {"metadata": {"labels": {"app": "web"}}, "spec": {"containers": [{"name": "app", "image": "a"}], **spec}}
    inner = {"Pod": pod["spec"], "CronJob": {"jobTemplate": {"spec": {"template": pod}}}}.get(kind, {"template": pod})
    return json.dumps({"apiVersion": "v1", "kind": kind, "metadata": {"name": "web"}, "spec": inner})


@pytest.fixture
def write(tmp_path):
    def write(files):
        (tmp_path / "manifests").mkdir(exist_ok=True)
        (tmp_path / "CLAIM.md").write_text(CLAIM)
        for name, text in files.items():
            (tmp_path / "manifests" / name).write_text(text)
        return tmp_path

    return write


@pytest.mark.parametrize(
    ("kind", "stated", "policy"),
    [
        ("Deployment", None, "Always"),
        ("StatefulSet", None, "Always"),
        ("DaemonSet", None, "Always"),
        ("Job", "OnFailure", "OnFailure"),
        ("CronJob", "Never", "Never"),
        ("Pod", None, "Never"),
    ],
)
def test_a_workload_is_one_pod_with_the_restart_policy_of_its_controller(write, kind, stated, policy):
    cases = 'steps = [{ name = "a", apply = "web" }]\n[cases.web.load]\napp = { memory_mib = 9 }'
    files = {"a.yaml": build(kind, restartPolicy=stated), "cases.toml": cases}
    experiment = read_experiment(write(files))

    assert experiment.pods == ("web",)
    assert experiment.render_spec("web")["restartPolicy"] == policy
    assert list_warnings(parse_claims(RESTARTS), experiment) == []


@pytest.mark.parametrize(
    ("kind", "key"), [("Deployment", "replicas"), ("Job", "parallelism"), ("CronJob", "parallelism")]
)
@pytest.mark.parametrize("count", [0, 1, 3])
def test_a_replica_count_other_than_one_is_reported(write, kind, key, count):
    text = build(kind, restartPolicy="Never").replace('"template"', f'"{key}": {count}, "template"')
    warnings = read_experiment(write({"a.yaml": text})).warnings
    expected = [] if count == 1 else [True]
    assert [f"has {key}: {count}, but" in warning for warning in warnings] == expected


def test_a_pod_may_share_its_name_with_its_service_account(write):
    account = "{apiVersion: v1, kind: ServiceAccount, metadata: {name: web}}"
    experiment = read_experiment(write({"a.yaml": account, "b.yaml": build("Deployment", serviceAccountName="web")}))

    assert experiment.select_objects("class") == ("serviceaccount/web",)
    assert experiment.render_spec("web")["serviceAccountName"] == "web"


def test_all_errors_of_the_manifests_are_reported_at_once(write):
    containers = [{"name": "app", "resources": {"requests": {"memory": ["64Mi"]}}}]
    files = {
        "a.yaml": build("Job"),
        "b.yaml": build("Pod", containers=containers).replace("web", "api"),
        "c.yaml": "kind: &a [*a]",
        "d.yaml": build("Deployment"),
    }
    with pytest.raises(UsageError) as caught:
        read_experiment(write(files))
    reasons = ["needs restartPolicy", "must be a quantity", "unknown alias", "duplicate pod web"]
    assert all(reason in line for reason, line in zip(reasons, str(caught.value).split("\n"), strict=True))


@pytest.mark.parametrize("text", [build("Pod").replace(": ", ":\t"), json.dumps(json.loads(build("Pod")), indent="\t")])
def test_tabs_are_read_as_by_lab_why(write, text):
    assert read_experiment(write({"a.yaml": text})).pods == ("web",)


@pytest.mark.parametrize(
    ("name", "text", "reason"),
    [
        ("cases.TOML", "node.cpus = 4", "rename it"),
        ("Cases.toml", "node.cpus = 4", "rename it"),
        ("cases.toml.txt", "node.cpus = 4", "rename it"),
        ("../cases.toml", "node.cpus = 4", "rename it"),
        ("cases.toml", "[cases.a]\nlabel = “a”\n", "cases.toml:2: not TOML"),
        ("cases.toml", "[cases.a]\nlabel = “a”\n", "typographic quote"),
        ("cases.toml", "a = " + "[" * 5000 + "]" * 5000, "nested too deeply"),
    ],
    ids=lambda value: value[:20],
)
def test_an_unusable_cases_file_is_named(write, capfd, name, text, reason):
    folder = write({"a.yaml": build("Pod"), name: text})
    assert main(["plan", str(folder), "--versions", "v1.37.1", "--provider", "local"]) == 2
    assert reason in capfd.readouterr().err
