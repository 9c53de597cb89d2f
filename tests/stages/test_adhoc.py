"""The experiment that `lab try` builds."""

import yaml

from lab.manifest.load import parse_workloads
from lab.stages import adhoc


def test_pods_share_a_namespace_only_if_their_policies_are_equal(tmp_path):
    pod = "- {{apiVersion: v1, kind: Pod, metadata: {{namespace: {}}}, spec: {{containers: [{{name: a}}]}}}}\n"
    text = "".join(map(pod.format, "abc")) + "- {kind: LimitRange, metadata: {namespace: b}}"

    experiment = adhoc.build_experiment(parse_workloads(text, "pods.yaml"), tmp_path, {})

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

    assert adhoc.size_node(workloads, 8)[0] == 3
    assert adhoc.count_huge_pages(workloads) == {"2Mi": 32}
