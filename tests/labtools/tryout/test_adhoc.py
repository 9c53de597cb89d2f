"""The experiment that `lab try` builds."""

import yaml

from labtools.tryout import adhoc, sizing
from tests.labtools.manifests import parse_workloads


def test_pods_share_a_namespace_only_if_their_policies_are_equal(tmp_path):
    pod = "- {{apiVersion: v1, kind: Pod, metadata: {{namespace: {}}}, spec: {{containers: [{{name: a}}]}}}}\n"
    text = "".join(map(pod.format, "abc")) + "- {kind: LimitRange, metadata: {namespace: b}}"

    experiment = adhoc.build_experiment(parse_workloads(text, "pods.yaml"), tmp_path)

    assert [experiment.cases[name].namespace for name in experiment.pods] == ["lab", "lab-try-1", "lab"]
    applied = [obj for text in experiment.render_stage("cpu").values() for obj in yaml.safe_load_all(text)]
    assert [obj["kind"] for obj in applied] == ["Namespace", "Namespace", "LimitRange"]
    assert applied[-1]["metadata"]["namespace"] == "lab-try-1"


def test_the_node_fits_the_overhead_and_the_huge_pages():
    text = """
    - {kind: RuntimeClass, metadata: {name: vm}, overhead: {podFixed: {cpu: 2}}}
    - apiVersion: v1
      kind: Pod
      spec: {runtimeClassName: vm, containers: [{name: a, resources: {limits: {cpu: 1, hugepages-2Mi: 64Mi}}}]}
    """
    workloads = parse_workloads(text, "pods.yaml")

    assert sizing.size_node(workloads, 8).cpus == 3
    assert sizing.count_huge_pages(workloads) == {"2Mi": 32}


def test_quotas_and_pod_security_apply_only_in_the_quota_namespace(tmp_path):
    text = """
    - {apiVersion: v1, kind: Namespace, \
metadata: {name: a, labels: {pod-security.kubernetes.io/enforce: baseline, x: y}}}
    - {apiVersion: v1, kind: ResourceQuota, metadata: {namespace: a}}
    - {apiVersion: v1, kind: Pod, metadata: {namespace: b}, spec: &spec {containers: [{name: a}]}}
    - {apiVersion: apps/v1, kind: Deployment, metadata: {namespace: a}, spec: {replicas: 4, template: {spec: *spec}}}
    - apiVersion: batch/v1
      kind: CronJob
      metadata: {namespace: a}
      spec: {jobTemplate: {spec: {parallelism: 5, completions: 3, template: {spec: *spec}}}}
    """
    experiment = adhoc.build_experiment(parse_workloads(text, "pods.yaml"), tmp_path)

    cases = [experiment.cases[name] for name in experiment.pods]
    assert [(case.namespace, case.quota_namespace, case.replicas) for case in cases] == [
        ("lab", "", 0), ("lab", "lab-home-1", 4), ("lab", "lab-home-1", 3)
    ]  # fmt: skip
    namespace, quota = experiment.cases["lab-home-1.objects"].objects
    assert namespace["metadata"]["labels"] == {"pod-security.kubernetes.io/enforce": "baseline"}
    assert (quota["kind"], len(experiment.cases["lab.objects"].objects)) == ("ResourceQuota", 1)


def test_a_chosen_size_is_exact():
    pods = parse_workloads(
        "{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, resources: {limits: {cpu: 4}}}]}}", "pod.yaml"
    )

    assert sizing.size_node(pods, 8, chosen=sizing.Size(1, 1024)) == (1, 1024)
