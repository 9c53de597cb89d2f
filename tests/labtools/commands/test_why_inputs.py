"""`lab why` on running pods, repositories and clusters."""

import json
import re
from pathlib import Path
from unittest.mock import Mock

import pytest
import yaml

from lab.cli.main import main
from lab.manifest.workloads import Title
from labtools.cluster.client import ClusterReader, KubectlError
from labtools.why import inventory, table
from labtools.why.computing import explain_workload
from labtools.why.selection import select_from_files
from labtools.why.terminal import show_caveats
from tests.conftest import ROOT
from tests.labtools.commands.why_objects import limit_range, make, pod
from tests.labtools.manifests import load_workloads, open_input

CHARTS = str(ROOT / "tests" / "data" / "charts.yaml")
LIMITS = {"limits": {"cpu": 1, "memory": "1Gi"}}


@pytest.fixture
def why(tmp_path, monkeypatch, capsys):
    monkeypatch.chdir(tmp_path)

    def run(arguments, code=0):
        assert main(["why", *arguments.split()]) == code
        out, err = capsys.readouterr()
        return json.loads(out) if "--json" in arguments else " ".join((out + err).split())

    return run


def write(path, *objects):
    Path(path).parent.mkdir(parents=True, exist_ok=True)
    Path(path).write_text("---\n".join(obj if isinstance(obj, str) else yaml.safe_dump(obj) for obj in objects))


def running(obj, qos="Guaranteed", name="web-5d-a", **status):
    owner = {"kind": "ReplicaSet", "name": name.rpartition("-")[0]}
    metadata = {"name": name, "namespace": "shop", "uid": name, "labels": {"pod-template-hash": "5d"}}
    return {**obj, "metadata": {**metadata, "ownerReferences": [owner]}, "status": {"qosClass": qos, **status}}


def deployment(resources, /, **template):
    spec = {"selector": {}, "template": {"spec": pod(resources)["spec"], **template}}
    return make("Deployment", apiVersion="apps/v1", spec=spec)


def test_a_stored_class_survives_an_upgrade(why):
    write("a.yaml", running(pod(LIMITS, resources={}), "BestEffort"))
    [result] = why("a.yaml --versions 1.37 --json")["pods"]
    [answer] = result["answers"]
    assert (answer["class"], answer["pod"]["cpu.weight"], answer["containers"][0]["oom_score_adj"]) == (
        "BestEffort",
        1,
        1000,
    )
    assert result["recreated"] == {"1.37": "Guaranteed"}
    assert "recreated" not in why("a.yaml --versions 1.36")


def test_a_submitted_class_is_kept_up_to_1_36(why):
    write("a.yaml", {**pod(LIMITS), "status": {"qosClass": "BestEffort"}})
    answers = why("a.yaml --json --versions 1.36,1.37")["pods"][0]["answers"]
    assert [answer["class"] for answer in answers] == ["BestEffort", "Guaranteed"]


@pytest.mark.parametrize(
    ("fields", "recreated"),
    [({"default": LIMITS["limits"]}, "Guaranteed"), ({"maxLimitRequestRatio": {"cpu": 2}}, "rejected")],
)
def test_a_limit_range_affects_only_the_recreated_pod(why, fields, recreated):
    write("a.yaml", running(pod({}), "BestEffort"), limit_range("Container", **fields))
    [result] = why("a.yaml --json --versions 1.37")["pods"]
    assert result["answers"][0]["containers"][0]["memory.max"] == "max"
    assert result["recreated"] == {"1.37": recreated}


@pytest.mark.parametrize("is_pod_level", [False, True])
def test_a_pending_resize_keeps_the_old_limit(why, is_pod_level):
    old = {"resources": {"limits": {"cpu": "1000m", "memory": "128Mi"}}}
    status = old if is_pod_level else {"containerStatuses": [{"name": "c0", **old}]}
    conditions = [{"type": "PodResizePending", "status": "True", "reason": "Deferred"}]
    write(
        "a.yaml", running(pod({}, resources=LIMITS) if is_pod_level else pod(LIMITS), conditions=conditions, **status)
    )
    [result] = why("a.yaml --json")["pods"]
    assert result["answers"][0]["pod"]["memory.max"] == str(128 << 20)
    subject = "pod-level" if is_pod_level else "`c0`"
    [warning] = result["warnings"]
    assert re.search(rf"resize .*Deferred.* {subject} memory limit .*128Mi to 1Gi", warning)


def test_equal_replicas_share_a_row_and_a_computation(why, monkeypatch):
    spy = Mock(wraps=explain_workload)
    monkeypatch.setattr(inventory, "explain_workload", spy)
    replicas = [running(pod(LIMITS, nodeName=node), name=f"web-5d-{node}") for node in "abc"]
    write("a.yaml", "# comment\n", *replicas, running(pod({}), "BestEffort", "web-5d-d"))
    write("b.yaml", deployment({}), pod({"limits": {"cpu": "lots"}}))
    output = why("a.yaml b.yaml .", code=2)
    assert "shop Deployment web 3 Guaranteed requests equal limits a.yaml:3" in output
    assert "Workloads: 4 (2 BestEffort, 1 error, 1 Guaranteed) Replicas: 6 (3 Guaranteed," in output
    assert [call.kwargs["brief"] for call in spy.call_args_list] == [True] * 4
    pods = why("a.yaml --json")["pods"]
    assert (len(pods), pods[0]["namespace"], pods[0]["location"]) == (4, "shop", {"file": "a.yaml", "line": 3})
    assert why(". --name deploy/web").count("kubepods") == 3
    assert why(". --details", code=2).count("kubepods") == 3
    assert "no pod with namespace other" in why("a.yaml -n other", code=2)


@pytest.mark.parametrize("width", [80, 120])
def test_the_table_fits_without_losing_text(monkeypatch, width):
    monkeypatch.chdir(ROOT)
    records = select_from_files(open_input("tests/data/charts.yaml").selection, None, ()).records
    rows = table.summarize_all(records, inventory.Explainer((36, 37), None))
    narrow, wide = (list(table.format_table(rows, size, has_files=False)) for size in (width, 1000))
    assert max(map(len, narrow)) <= width
    assert " ".join(narrow).split() == " ".join(wide).split()
    assert "varies BestEffort on 1.36, Burstable on 1.37" in " ".join(" ".join(wide).split())


def test_a_record_keeps_every_field_that_the_rules_read(why):
    fields = {
        "os": {"name": "windows"},
        "overhead": {"cpu": 1},
        "initcontainers": [],
        "limits": {},
        "priorityClassName": "system-node-critical",
        "runtimeClassName": "kata",
    }
    claim = pod({"claims": [{"name": "a"}]}, resourceClaims=[{"name": "a"}])
    write("a.yaml", Path(CHARTS).read_text(), claim, *(pod({}, resources={}, **{key: fields[key]}) for key in fields))
    explainer = inventory.Explainer((36, 37), None)
    for workload in load_workloads("a.yaml"):
        assert explainer.explain(inventory.make_record(workload)) == explain_workload(workload, (36, 37))


def test_fragments_are_listed_and_get_no_class(why):
    write("web.yaml", deployment(LIMITS))
    write("prod/kustomization.yaml", {"patches": [{"path": "more/env.yaml"}]})
    write("prod/more/env.yaml", deployment({}))
    write("logs.yaml", make("ConfigMap", data={"path": "/var/log/containers/*.log"}))
    write("patches/etcd.yaml", pod({}))
    write("chart/Chart.yaml", {"name": "chart"})
    write("chart/values.yaml", {"kind": "Deployment", "resources": LIMITS})
    write("chart/templates/a.yaml", "containers: {{ .a }}\n", "containers: {{ .b }}\n")
    write("release.yaml", make("HelmRelease", spec={"values": {"template": {"spec": pod({})["spec"]}}}))
    write("db.yaml", make("Cluster", apiVersion="example.com/v1", spec={"resources": LIMITS}))
    result = why(". --json")
    assert [entry["location"]["file"] for entry in result["pods"]] == ["web.yaml"]
    assert [entry["file"] for entry in result["unexplained"]] == [
        "chart",
        "prod",
        "db.yaml",
        "release.yaml",
        "patches/etcd.yaml",
    ]
    assert "lab why prod --render" in why("prod/more/env.yaml", code=2)
    assert len(load_workloads(".")) == 1
    assert main(["try", "prod/more/env.yaml"]) == 2


def test_an_operator_template_gets_no_confident_class(why, capsys):
    write("a.yaml", {**deployment(LIMITS), "apiVersion": "example.com/v1", "kind": "Pooler"})
    assert "Cannot tell the class" in why("a.yaml")
    assert "Pooler web - unknown" in why(f"a.yaml {CHARTS}")
    assert why("a.yaml --json")["pods"][0]["partial"]
    show_caveats(load_workloads("a.yaml")[0])
    assert re.search(r"Cannot tell .*Pooler web", capsys.readouterr().out)


def test_placeholders_give_a_class_but_no_numbers(why):
    write("a.yaml", pod({"requests": {"cpu": "${CPU}"}, **LIMITS}))
    [answer] = why("a.yaml --json")["pods"][0]["answers"]
    assert (answer["class"], answer["because"]) == ("Burstable", ["container `c0` requests less than its limit"])
    assert set(answer["pod"].values()) == {None}


def test_placeholders_do_not_hide_a_difference_between_versions(why):
    write("a.yaml", pod({"requests": {"cpu": "${CPU}"}, **LIMITS}, resources={}))
    assert [answer["class"] for answer in why("a.yaml --json")["pods"][0]["answers"]] == ["BestEffort", "Burstable"]


@pytest.mark.parametrize(
    ("resources", "code", "expected"),
    [
        ("${RESOURCES}", 2, "containers[0].resources is a placeholder"),
        ({"limits": "$LIMITS"}, 2, "resources.limits is a placeholder"),
        ({"requests": {"cpu": "$CPU", "memory": "2Gi"}, **LIMITS}, 0, "Rejected: container `c0`: the memory request"),
        ({"requests": {"a.io/gpu": 1}, "limits": {"a.io/gpu": "$GPUS"}}, 0, "BestEffort, because"),
        ({"limits": {"cpu": "500M"}}, 0, "500M is 500,000,000 CPUs"),
        ({"limits": {"cpu": "1e400"}}, 2, "too large"),
    ],
)
def test_unusual_quantities(why, resources, code, expected):
    write("a.json", json.dumps(pod(resources)))
    assert expected in why("a.json", code)


@pytest.mark.parametrize(("resources", "is_ambiguous"), [({}, True), (LIMITS, False)])
def test_conflicting_limit_ranges_give_a_warning_if_their_defaults_apply(why, resources, is_ambiguous):
    items = [{"type": "Container", "default": {"cpu": cpu}} for cpu in (1, 2, 1)]
    write("a.yaml", pod(resources), *(make("LimitRange", spec={"limits": [item]}) for item in items))
    assert ("conflicting defaults" in why("a.yaml")) == is_ambiguous


def test_names_are_matched_as_kubectl_writes_them():
    names = ["sts/db", "statefulset.apps/db", "StatefulSets/db", "ds/db", "deployment.apps/db"]
    assert [name for name in names if inventory.is_named(Title("StatefulSet", "db"), name)] == names[:3]


def test_resources_next_to_the_spec_are_rejected(why):
    write("a.yaml", deployment({}, resources=LIMITS))
    assert "Rejected: `resources` next to `spec`" in why("a.yaml")


@pytest.mark.parametrize("value", [1, "a", [1], [{"name": [], "type": {}}], {"limits": 1}, {"limits": {"cpu": []}}])
def test_a_malformed_status_affects_only_its_own_pod(why, value):
    statuses = [{key: value} for key in ("qosClass", "phase", "conditions", "containerStatuses", "resize")]
    statuses.append({"containerStatuses": [{"name": "c0", "resources": value}]})
    write("a.yaml", *(running(pod(LIMITS), **status) for status in statuses), running(pod(value)), pod(LIMITS))
    assert why("a.yaml --json", code=2)["pods"][-1]["answers"][0]["class"] == "Guaranteed"


def test_live_selects_pods_and_uses_the_clusters_version(why, monkeypatch):
    pods = [running(pod({"requests": {"memory": "1Gi"}}, nodeName="n"), "Burstable", f"web-5d-{key}") for key in "ab"]
    node = {"capacity": {"cpu": "2", "memory": "10Gi"}, "nodeInfo": {"kubeletVersion": "v1.36.5"}}
    responses = {
        "version": {"gitVersion": "v1.36.5"},
        "api/v1/pods?limit=500": {"items": pods},
        "api/v1/namespaces/shop/pods?limit=500&labelSelector=a%3Db": {"items": pods[:1]},
        "api/v1/namespaces/shop/pods/web-5d-a": pods[0],
        "api/v1/nodes/n": {"status": node},
    }

    def request(reader, path):
        assert reader.flags == ["--context=c", "--kubeconfig=k", "--as=u"]
        if path not in responses:
            raise KubectlError("Forbidden")
        return json.dumps(responses[path]).encode()

    monkeypatch.setattr(ClusterReader, "_require_cluster", lambda reader: None)
    monkeypatch.setattr(ClusterReader, "_request", request)
    live = "--live --context c --kubeconfig k --as u"
    assert "Deployment web, 2 pods" in why(f"{live} -A web")
    [selected] = why(f"{live} -n shop -l a=b --json")["pods"]
    assert selected["answers"][0]["versions"] == ["1.36"]
    [named] = why(f"{live} -n shop web-5d-a --json")["pods"]
    assert (named["answers"][0]["containers"][0]["oom_score_adj"], named["live"]["node"]["name"]) == (900, "n")
    assert why(f"{live} -n other", code=2) == "error: cluster: Forbidden"
    assert "require --live" in why(". -l a=b", code=2)


def test_the_class_stays_in_its_column_beside_long_names(tmp_path):
    spec = {"containers": [{"name": "app", "image": "app"}]}
    names = [
        {"name": f"node-feature-discovery-worker-{number}-of-many", "namespace": "node-feature-discovery"}
        for number in range(4)
    ]
    write(
        tmp_path / "pods.yaml", *({"apiVersion": "v1", "kind": "Pod", "metadata": name, "spec": spec} for name in names)
    )
    rows = table.summarize_all(
        select_from_files(open_input(str(tmp_path)).selection, None, ()).records, inventory.Explainer([37], None)
    )

    header, *lines = table.format_table(rows, 80, has_files=False)

    assert sum(line.find("BestEffort") == header.index("CLASS") for line in lines) == 4
    assert max(map(len, lines)) <= 80
