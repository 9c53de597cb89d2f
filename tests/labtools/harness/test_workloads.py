"""`lab try`: pods in the shapes of real charts, from manifest to cgroups."""

import json
import os
import re
import subprocess
import sys

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_NODE, EXIT_OK, EXIT_USAGE, UsageError
from lab.kubernetes.node_facts import parse_feature_gates, parse_node_facts
from lab.manifest.pods import build_pod
from lab.parsers.events import read_event
from lab.parsers.node import build_node_rules, parse_snapshot
from lab.rules.qos import Behaviour
from lab.stages.common.collecting.startup import explain_stuck
from labtools.tryout.sizing import size_node
from labtools.why import computing as why
from labtools.why import tree
from tests.conftest import NEWEST, ROOT
from tests.helpers import reaper
from tests.labtools.manifests import load_workloads, parse_workloads

CHARTS = ROOT / "tests" / "data" / "charts.yaml"


def test_every_pod_template_is_found():
    by_title = {workload.title: workload for workload in parse_workloads(CHARTS.read_text(), "charts.yaml")}

    assert len(by_title) == 10
    assert build_pod(by_title["CronJob backup"])["spec"]["containers"][0]["name"] == "backup"


def test_the_pod_sent_to_a_cluster_keeps_the_fields_that_admission_reads():
    text = (
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web, namespace: shop}, spec: {template: "
        "{metadata: {labels: {app: web}}, spec: {containers: [{name: a}]}}}}"
    )
    (workload,) = parse_workloads(text, "web.yaml")

    assert build_pod(workload)["metadata"] == {"name": "web-1", "namespace": "shop", "labels": {"app": "web"}}


PATCH = "{apiVersion: apps/v1, kind: Deployment, metadata: {name: a}, spec: {template: {spec: {priorityClassName: b}}}}"


MALFORMED = [
    f"{{apiVersion: v1, kind: Pod, spec: {{containers: {document}}}}}" for document in ("null", "[]", "[a]", "{a: b}")
]


@pytest.mark.parametrize("text", [PATCH, *MALFORMED, "kind: Service\napiVersion: v1", "", "a: [", "{{ .Values }}"])
def test_a_manifest_without_pods_is_one_clear_error(text):
    with pytest.raises(UsageError, match=r"pod\.yaml"):
        parse_workloads(text, "pod.yaml")


ONE = "{{apiVersion: v1, kind: Pod, metadata: {{name: p}}, spec: {{containers: [{{name: a, resources: {}}}]}}}}"


def test_a_pod_is_defaulted_by_the_limit_ranges_of_its_own_namespace():
    text = """
apiVersion: v1
kind: LimitRange
metadata: {name: small, namespace: a}
spec: {limits: [{type: Container, default: {cpu: 1, memory: 1Gi}}]}
---
{apiVersion: v1, kind: Pod, metadata: {name: one, namespace: a}, spec: {containers: [{name: c}]}}
---
{apiVersion: v1, kind: Pod, metadata: {name: two, namespace: b}, spec: {containers: [{name: c}]}}
"""
    classes = [
        why.explain_versions(workload, [37], 4 << 30)[0].reason.qos for workload in parse_workloads(text, "all.yaml")
    ]

    assert classes == ["Guaranteed", "BestEffort"]


def test_limit_ranges_of_several_namespaces_do_not_apply_to_a_pod_without_a_namespace():
    ranges = "{{apiVersion: v1, kind: LimitRange, metadata: {{namespace: {}}}, spec: {{limits: []}}}}\n---\n"
    (workload,) = parse_workloads(ranges.format("a") + ONE.format("{}"), "all.yaml")
    (none,) = parse_workloads(ranges.format("a") + ranges.format("b") + ONE.format("{}"), "all.yaml")

    assert len(workload.get_context("LimitRange")) == 1
    assert len(none.get_context("LimitRange")) == 0


def test_too_many_cpus_are_rejected_before_a_node_boots():
    pods = parse_workloads(ONE.format("{requests: {cpu: 8}}"), "pod.yaml")

    assert size_node(pods, most_cpus=8) == (8, 4096)
    assert size_node(pods * 2, most_cpus=None)[0] == 16
    with pytest.raises(UsageError, match=r"16 CPUs.* 8 at most"):
        size_node(pods * 2, most_cpus=8)


def test_too_much_memory_is_rejected_before_a_node_boots():
    pods = parse_workloads(ONE.format("{requests: {memory: 900Ti}}"), "pod.yaml")

    with pytest.raises(UsageError, match="GiB of memory"):
        size_node(pods, most_cpus=None)


def test_500m_gives_cpu_weight_20_for_the_pod_and_59_for_its_container():
    (pod,) = parse_workloads(ONE.format("{requests: {cpu: 500m}}"), "pod.yaml")
    (answer,) = why.explain_versions(pod, [36, 37], 4 << 30)

    assert (answer.tree.value(("", "cpu.weight")), answer.tree.value(("a", "cpu.weight"))) == (20, 59)
    assert "512 shares" in answer.formulas["", "cpu.weight"]


def test_why_matches_a_real_node_for_pods_of_every_shape():
    folder = ROOT / "tests" / "data" / "captures" / "shapes"
    raw = {path.name: path.read_text() for path in folder.iterdir() if path.is_file()}
    facts = parse_node_facts(raw["node-facts.txt"])
    node = build_node_rules(facts, parse_feature_gates(raw["gates-kubelet.txt"]))
    observed_pods = parse_snapshot(raw).pods
    pods = parse_workloads(raw["web.yaml"], "web.yaml")
    for pod in pods:
        expected = why.explain(pod, 36, Behaviour.EMPTY_BLOCK_SHADOWS, node).tree
        observed = tree.build_observed(observed_pods[pod.title.removeprefix("Pod ")])
        for row in tree.build_rows([expected]):
            if row.key is not None:
                assert observed.value(row.key) == expected.value(row.key), (pod.title, row.key)

    assert {pod.title.removeprefix("Pod ") for pod in pods} == set(observed_pods) - {"critical"}


def test_missing_or_duplicate_container_names_are_rejected():
    text = (
        "{apiVersion: apps/v1, kind: Deployment, metadata: {name: web}, spec: {template: "
        "{spec: {resources: {}, containers: [{image: x}, {name: a}, {name: a}]}}}}"
    )
    (pod,) = parse_workloads(text, "web.yaml")
    (answer,) = why.explain_versions(pod, [36, 37], 4 << 30)

    unnamed, duplicate = answer.refused
    assert re.search(r"container 1 .*no name", unnamed)
    assert re.search(r"two containers .*`a`", duplicate)


def test_versions_that_agree_are_merged_into_one_explanation():
    (pod,) = parse_workloads(ONE.format("{requests: {cpu: 1}}"), "pod.yaml")

    assert [answer.versions for answer in why.explain_versions(pod, [34, 35, 36, 37], 4 << 30)] == ["1.34 to 1.37"]
    assert [answer.versions for answer in why.explain_versions(pod, [34, 37], 4 << 30)] == ["1.34, 1.37"]


def test_an_invalid_pod_does_not_affect_the_others(tmp_path, capsys):
    bad = ONE.format("{requests: {cpu: lots}}")
    valid = ONE.format("{requests: {cpu: 1}}")
    (tmp_path / "pods.yaml").write_text(f"{bad}\n---\n{valid}")

    assert main(["why", str(tmp_path / "pods.yaml"), "--json", "--versions", "1.37"]) == EXIT_USAGE
    first, second = json.loads(capsys.readouterr().out)["pods"]
    assert first["error"].startswith("containers[0].resources.requests.cpu ")
    assert re.search(r"quantity.*'lots'", first["error"])
    assert second["answers"][0]["class"] == "Burstable"


@pytest.mark.exhaustive
def test_no_node_boots_for_a_container_without_a_name(tmp_path, capsys, cache, artifacts, monkeypatch):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    (tmp_path / "pod.yaml").write_text(ONE.format("{}").replace("name: a,", ""))

    assert main(["try", str(tmp_path / "pod.yaml"), "--versions", NEWEST]) == EXIT_OK
    output = capsys.readouterr()
    assert "spec.containers[0].name: Required value" in output.out
    assert "booting" not in output.err


def test_an_unreadable_file_does_not_affect_the_rest_of_a_folder(tmp_path, capsys):
    files = {
        "a.yaml": "{{ .Values.a }}\ncontainers: []",
        "b.yaml": "spec: {containers: [}",
        "c.yaml": ONE.format("{}").replace("[{name: a, resources: {}}]", "[]"),
        "d.yaml": ONE.format("{}"),
        "mkdocs.yml": "a: !b [",
    }
    for name, text in files.items():
        (tmp_path / name).write_text(text)

    assert main(["why", str(tmp_path)]) == EXIT_USAGE
    output = capsys.readouterr()
    assert "BestEffort, because" in output.out
    assert [f"{name}.yaml" in output.err for name in "abcd"] == [False, True, True, False]
    assert "a.yaml): the file is a template. Use: COMMAND | lab why -" in " ".join(output.out.split())
    assert "Skipped: 1 unparsable file." in output.out


KUBECTL = """\
#!/bin/sh
cat > {folder}/sent
case "$*" in
  *'config view'*) echo test; exit;;
  *--context=none*) echo 'The connection to the server localhost:8080 was refused' >&2; exit 1;;
  *--dry-run=server*) ;;
  *) cp {folder}/sent {folder}/created;;
esac
if grep -q refused-1 {folder}/sent; then
  echo 'The Pod "refused-1" is invalid: spec.x: must be less' >&2; exit 1
fi
echo '{{"spec": {{"containers": [{{"name": "a"}}, {{"name": "proxy", "resources": {{"requests": {{"cpu": "1"}}}}}}]}},'
echo '"status": {{"qosClass": "Burstable"}}}}'
"""


@pytest.fixture
def cluster(tmp_path, monkeypatch):
    """A fake kubectl that records the object to create, and adds a container as a webhook does."""
    (tmp_path / "kubectl").write_text(KUBECTL.format(folder=tmp_path))
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:/usr/bin:/bin")
    return tmp_path


def test_a_live_cluster_is_queried_without_creating_anything(cluster, capsys):
    text = ONE.format("{}")
    (cluster / "pods.yaml").write_text(f"{text.replace('name: p', 'name: refused')}\n---\n{text}")

    assert main(["try", "--live", str(cluster / "pods.yaml")]) == EXIT_OK
    output = capsys.readouterr().out
    assert "spec.x: must be less" in output
    assert "proxy" in output
    assert (cluster / "sent").exists()
    assert not (cluster / "created").exists()


def test_try_live_reports_a_missing_cluster(cluster, monkeypatch, capsys):
    (cluster / "pod.yaml").write_text(ONE.format("{}"))

    assert main(["try", "--live", "--context", "none", str(cluster / "pod.yaml")]) == EXIT_NODE
    assert "localhost:8080 was refused" in capsys.readouterr().err
    monkeypatch.setenv("PATH", str(cluster / "nothing"))
    assert main(["try", "--live", str(cluster / "pod.yaml")]) == EXIT_USAGE
    assert "kubectl" in capsys.readouterr().err


@pytest.mark.parametrize(
    ("status", "part"),
    [
        ({"phase": "Pending"}, ""),
        (
            {"phase": "Pending", "conditions": [{"type": "PodScheduled", "message": "1 Insufficient cpu."}]},
            "Insufficient",
        ),
        ({"phase": "Failed", "reason": "OutOfmemory", "message": "not enough"}, "not enough"),
        (
            {
                "initContainerStatuses": [
                    {"name": "a", "restartCount": 0, "state": {"waiting": {"reason": "RunContainerError"}}}
                ]
            },
            "RunCont",
        ),
        (
            {
                "containerStatuses": [
                    {"name": "a", "restartCount": 0, "state": {"waiting": {"reason": "ContainerCreating"}}}
                ]
            },
            "",
        ),
    ],
)
def test_a_pod_that_will_not_run_is_not_waited_for(status, part):
    stuck = explain_stuck({"status": status})
    reason = stuck.text if stuck else ""

    assert bool(reason) == bool(part)
    assert part in reason


@pytest.mark.e2e
def test_why_matches_every_value_of_the_chart_pods_on_real_nodes(cache, artifacts):
    environment = {"LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts), "PATH": "/usr/sbin:/usr/bin:/sbin:/bin"}
    environment[reaper.MARK] = os.environ[reaper.MARK]
    argv = [sys.executable, "-m", "lab", "try", str(CHARTS), "--versions", "1.36,1.37"]
    result = subprocess.run(argv, cwd=ROOT, env=environment, capture_output=True, text=True, check=False)

    assert result.returncode == 0, result.stderr
    assert "`lab why`" not in result.stdout, result.stdout
    expected = "1 pod gets another class, of 10 objects compared. On the nodes, 9 pods have the same"
    assert expected in " ".join(result.stdout.split()), result.stdout


def test_a_limit_range_without_a_namespace_does_not_reach_other_files(tmp_path):
    (tmp_path / "below").mkdir()
    (tmp_path / "below" / "pod.yaml").write_text("{apiVersion: v1, kind: Pod, spec: {containers: [{name: a}]}}")
    (tmp_path / "limits.yml").write_text("{apiVersion: v1, kind: LimitRange, spec: {limits: []}}")
    (tmp_path / "config.toml").write_text("a = 1")
    [workload] = load_workloads(str(tmp_path))

    assert workload.context == ()
    (tmp_path / "below" / "pod.yaml").unlink()
    assert main(["why", str(tmp_path)]) == EXIT_USAGE


def test_a_missing_sysctl_is_attributed_to_the_labs_kernel():
    pod = {"metadata": {"uid": "1"}, "spec": {"containers": []}, "status": {"phase": "Pending"}}
    message = "container init: open sysctl net.ipv4.tcp_syncookies file: openat2: no such file or directory"
    event = {"reason": "FailedCreatePodSandBox", "involvedObject": {"uid": "1"}, "message": message}
    assert "kernel lacks the sysctl net.ipv4.tcp_syncookies;" in explain_stuck(pod, [read_event(event)]).text
