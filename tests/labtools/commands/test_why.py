"""The inputs of `lab why` reach the computed cgroup settings."""

import json
import re

import pytest
import yaml

from lab.cli.main import main
from tests.labtools.commands.why_objects import limit_range, make, pod

MANIFEST = """
{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: app, image: any}]}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: defaults}
spec: {limits: [{type: Container, default: {memory: 2Gi}, defaultRequest: {memory: 1Gi}}]}
"""


@pytest.mark.parametrize(("node_memory", "oom_score_adj"), [("4Gi", 750), ("10Gi", 900)])
def test_limit_range_and_node_memory_decide_the_settings(tmp_path, capsys, node_memory, oom_score_adj):
    (tmp_path / "web.yaml").write_text(MANIFEST)
    assert main(["why", str(tmp_path), "--json", "--node-memory", node_memory]) == 0
    [container] = json.loads(capsys.readouterr().out)["pods"][0]["answers"][0]["containers"]
    assert (container["memory.max"], container["oom_score_adj"]) == (str(2 << 30), oom_score_adj)


@pytest.fixture
def run(tmp_path, capsys):
    """Run a command on objects. Return its output, or the pods of ``--json``."""

    def run_command(*objects, command="why --json", code=0):
        (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(objects))
        assert main([*command.split(), str(tmp_path)]) == code
        output = capsys.readouterr().out
        return json.loads(output)["pods"] if "--json" in command else output

    return run_command


def test_overhead_is_added_or_reported_as_unknown(run):
    kata = make("RuntimeClass", "kata", overhead={"podFixed": {"cpu": "250m", "memory": "160Mi"}})
    web = pod({"limits": {"cpu": "500m", "memory": "256Mi"}}, runtimeClassName="kata")
    [known] = run(web, kata)
    [unknown] = run(web)
    assert known["answers"][0]["pod"] == {"cpu.weight": 30, "cpu.max": "75000 100000", "memory.max": str(416 << 20)}
    assert not known["warnings"]
    assert "RuntimeClass kata is unknown" in unknown["warnings"][0]


def test_blank_quantities_leave_an_empty_block(run):
    web = pod({"requests": {"cpu": 1}, "limits": {"cpu": None}}, resources={"limits": {"cpu": None}})
    [result] = run(web)
    assert [answer["class"] for answer in result["answers"]] == ["BestEffort", "Burstable"]
    assert "limits.cpu" in result["warnings"][0]
    assert "BestEffort" in run(web, command="scan", code=1)


def test_scan_and_why_agree_next_to_a_limit_range(run):
    objects = pod({"limits": {"memory": "1Gi"}}, resources={}), limit_range("Container", default={"cpu": 1})
    assert run(*objects)[0]["answers"][-1]["class"] == "Guaranteed"
    assert "should be Guaranteed" in run(*objects, command="scan", code=1)


def test_the_assumed_node_fits_the_pod(run):
    web = pod({"requests": {"memory": "8Gi"}, "limits": {"memory": "20Gi"}})
    [result] = run(web)
    assert (result["node_memory"], result["answers"][0]["containers"][0]["oom_score_adj"]) == (32 << 30, 750)
    assert "a node with 32Gi" in run(web, command="why")
    assert "does not fit" in run(web, command="why --node-memory 8Gi")


@pytest.mark.parametrize(
    ("memory", "is_mistake"), [("512m", True), (512, True), ("512Ki", False), ("1288490188800m", False), (0, False)]
)
def test_a_wrong_unit_gets_a_warning_instead_of_advice(run, memory, is_mistake):
    output = run(pod({"requests": {"memory": memory}}), command="why")
    assert ("Warning" in output, "To be" not in output) == (is_mistake, is_mistake)


def test_an_invalid_quantity_is_located_and_affects_only_its_own_pod(run):
    objects = pod({"limits": {"memory": "512MB"}}), pod({}), limit_range("Container", default={"cpu": 1})
    output = run(*objects, command="why", code=2)
    assert re.search(r"limits\.memory .*quantity.*512MB", output)
    assert "Burstable" in output
    assert "LimitRange bounds" in run(pod({}), limit_range("Pod", max={"memory": "1GB"}), code=2)[0]["error"]


def test_advice_is_one_line_in_the_users_units(run):
    limits = {"cpu": "010", "memory": "1.2Gi", "ephemeral-storage": "500M"}
    output = run(pod({"requests": {"cpu": 0.5, "memory": "500M"}, "limits": limits}), command="why")
    [line] = [line.partition("`c0`: ")[2] for line in output.splitlines() if "resources:" in line]
    assert yaml.safe_load(line) == {"resources": {"requests": {"cpu": "010", "memory": "1.2Gi"}, "limits": limits}}


def test_advice_stays_within_the_maximum_per_pod(run):
    [result] = run(pod({"limits": {"cpu": 1, "memory": "1Gi"}}, {}), limit_range("Pod", max={"memory": "1Gi"}))
    [change] = result["answers"][0]["higher"]["write"]
    assert (change["path"], change["resources"]["limits"]["memory"]) == ("spec.resources", "1Gi")


def test_an_empty_overhead_is_accepted_since_1_38(run):
    [result] = run(pod({}, overhead={}), command="why --json --versions 1.37,1.38")
    assert [answer.get("class") for answer in result["answers"]] == [None, "BestEffort"]


def test_versions_before_pod_level_resources(run):
    proxy = {"name": "proxy", "restartPolicy": "Always", "resources": {"requests": {"memory": "32Mi"}}}
    objects = pod({"requests": {"memory": "512Mi"}}, initContainers=[proxy]), pod({}, resources={"limits": {"cpu": 1}})
    sidecar, pod_level = run(*objects, command="why --json --versions 1.31,1.32,1.33")
    scores = [(answer["versions"], answer["containers"][1]["oom_score_adj"]) for answer in sidecar["answers"]]
    assert scores == [(["1.31"], 993), (["1.32", "1.33"], 875)]
    assert [answer.get("class") for answer in pod_level["answers"]] == [None, "BestEffort"]
    assert re.search(r"1\.32 to 1\.33 .*drops", pod_level["warnings"][0])


@pytest.mark.parametrize(("requests", "gib", "adjustments"), [(["6Gi"], 8, [250]), (["6Gi", "1Gi"], 4, [250, 750])])
def test_json_and_text_assume_the_same_node(tmp_path, capsys, requests, gib, adjustments):
    pods = [
        {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"p{index}"}, "spec": {"containers": [container]}}
        for index, request in enumerate(requests)
        for container in [{"name": "a", "image": "a", "resources": {"requests": {"memory": request}}}]
    ]
    (tmp_path / "pods.yaml").write_text("\n---\n".join(map(json.dumps, pods)))
    assert main(["why", str(tmp_path / "pods.yaml"), "--versions", "1.37", "--json"]) == 0
    output = capsys.readouterr().out
    document = json.loads(output)
    assert document["node_memory"] == gib << 30
    assert [pod["node_memory"] >> 30 for pod in document["pods"]] == [8, 4][: len(requests)]
    assert [int(number) for number in re.findall(r'"oom_score_adj": (\d+)', output)] == adjustments
    assert main(["why", str(tmp_path / "pods.yaml"), "--versions", "1.37"]) == 0
    assert [int(number) for number in re.findall(r"oom_score_adj +(\d+)", capsys.readouterr().out)] == adjustments


def test_a_name_filters_the_unexplained_input(tmp_path, capsys):
    release = {**make("HelmRelease", "cache", spec={"chart": {}}), "apiVersion": "helm.toolkit.fluxcd.io/v2"}
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all([pod({}), release]))

    def list_unexplained(*flags):
        main(["why", str(tmp_path), "--json", *flags])
        return [entry["title"] or entry["file"] for entry in json.loads(capsys.readouterr().out)["unexplained"]]

    assert list_unexplained("--name", "web") == []
    assert list_unexplained() == list_unexplained("--name", "cache") == ["HelmRelease cache"]
    (tmp_path / "chart" / "templates").mkdir(parents=True)
    (tmp_path / "chart" / "Chart.yaml").write_text("name: chart")
    (tmp_path / "chart" / "templates" / "a.yaml").write_text("containers: {{ .a }}")
    assert list_unexplained("--name", "web") == [str(tmp_path / "chart")]


def pod_with_volume(source, *limits, writers=(0,), **fields):
    web = pod(*({"limits": entry} for entry in limits), volumes=[{"name": "v", "emptyDir": source}], **fields)
    for index, container in enumerate(web["spec"]["containers"]):
        container["volumeMounts"] = [{"name": "v", "mountPath": "/v", "readOnly": index not in writers}]
    return web


DISK = {"sizeLimit": "2Gi"}
TMPFS = {"sizeLimit": "2Gi", "medium": "Memory"}
STORAGE = {"ephemeral-storage": "1Gi"}
MEMORY = {"memory": "1Gi"}


@pytest.mark.parametrize(
    ("web", "expected"),
    [
        (pod_with_volume(DISK, STORAGE), "evicted above 1Gi"),
        (pod_with_volume(DISK, {}, STORAGE), "evicted above 1Gi"),
        (pod_with_volume(DISK, STORAGE, STORAGE), None),
        (pod_with_volume(DISK, MEMORY), None),
        (pod_with_volume({}, STORAGE), None),
        (pod_with_volume(TMPFS, STORAGE), None),
        (pod_with_volume(TMPFS, MEMORY), "memory limit of `c0` (1Gi)"),
        (pod_with_volume(TMPFS, MEMORY, {"memory": "4Gi"}), "memory limit of `c0` (1Gi)"),
        (pod_with_volume(TMPFS, MEMORY, MEMORY, writers=(0, 1)), None),
        (pod_with_volume(TMPFS, {}, MEMORY), None),
        (pod_with_volume(TMPFS, {}, resources={"limits": MEMORY}), "the pod's memory limit (1Gi)"),
        (pod_with_volume({"sizeLimit": "2GB"}, {}), "not a Kubernetes quantity"),
    ],
)
@pytest.mark.parametrize("is_stored", [False, True])
def test_a_volume_above_its_bound_is_named(run, web, expected, is_stored):
    status = {"qosClass": "Burstable", "containerStatuses": [{"name": "c0"}]} if is_stored else {}
    [result] = run({**web, "status": status})
    warnings = [warning for warning in result["warnings"] if "emptyDir `v`" in warning]
    assert [expected in warning for warning in warnings] == ([True] if expected else [])


def test_a_default_limit_bounds_a_volume(run):
    output = run(pod_with_volume(DISK, {}), limit_range("Container", default=STORAGE), command="why")
    assert output.index("evicted above 1Gi") < output.index("BestEffort")
