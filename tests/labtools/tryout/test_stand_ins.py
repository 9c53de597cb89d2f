"""`lab try --real-images` reports no outcome that one of its stand-ins can have decided."""

import base64
import json
from dataclasses import replace
from types import SimpleNamespace

import pytest
import yaml

from lab.manifest.pods import make_pod_name
from lab.workload_stages.pod_history.timeline import Limit
from lab.workload_stages.watch import stage
from lab.workload_stages.watch.outcome import Assessment, Cause, Indication, Outcome
from labtools.tryout import namespaces
from labtools.tryout.modes import Watch
from labtools.tryout.network_policies import list_blocking
from labtools.tryout.output import images
from labtools.tryout.stand_ins import list_deciding
from tests.labtools.manifests import load_workloads
from tests.labtools.tryout.captured_outcomes import RAW, WORKLOADS, read_pod

READY = "used"
FAILING_PROBE = "wrong-port"
ERROR_EXIT = "tools"


def add_effects(effects):
    raw = dict(RAW)
    for file in [file for file in raw if file.startswith("admission-")]:
        record = json.loads(raw[file])
        record["effects"] |= {row: {"names": names, "containers": ["app"]} for row, names in effects.items()}
        raw[file] = json.dumps(record)
    return raw


@pytest.fixture
def show(capsys):
    """Return the exit code and the screen for a captured pod, as if further rows had applied to it."""

    def show(name, effects, context=()):
        workload = replace(WORKLOADS[name], context=context)
        raw = add_effects(effects)
        reading = SimpleNamespace(raw=raw.copy, observation=stage.parse(raw), cell=SimpleNamespace(version="v1.37.1"))
        code = images.show([workload], {make_pod_name(workload): workload.title}, {"watch": [reading]})
        return code, " ".join(capsys.readouterr().out.split())

    return show


@pytest.mark.parametrize(("name", "seen"), [(READY, "ready for the"), (ERROR_EXIT, "container app exited with code")])
def test_a_missing_object_leaves_any_outcome_open(show, name, seen):
    code, screen = show(name, {"missing-objects": ["ConfigMap setings"]})

    assert code == 3
    assert f"cannot tell, because the input lacks ConfigMap setings. Seen: {seen}" in screen
    assert "add the object to the input" in screen
    assert screen.count("ConfigMap setings") == 1
    assert f"{name}/{WORKLOADS[name].spec['containers'][0]['name']} cannot tell" in screen


@pytest.mark.parametrize(("limit", "is_open"), [(Limit.CONTAINER, False), (Limit.POD, True), (Limit.NODE, True)])
def test_only_an_oom_kill_at_the_limit_of_the_container_stands_without_an_object(limit, is_open):
    pod = read_pod("preloaded", add_effects({"missing-objects": ["Secret db"]}))
    seen = Assessment(Outcome.FAILED, (Indication(Cause.OOM_KILL, "app", limit=limit),))

    assert bool(list_deciding(pod, seen, WORKLOADS["preloaded"], [])) == is_open


@pytest.mark.parametrize(("limits", "is_open"), [({"ephemeral-storage": "1Mi"}, True), ({}, False)])
def test_a_replaced_volume_can_explain_an_eviction_for_ephemeral_storage(limits, is_open):
    pod = replace(read_pod(READY, add_effects({"new-volumes": ["data"]})), eviction="usage exceeds the limit")
    pod.admission.edited.original["containers"][0]["resources"] = {"limits": limits}
    seen = Assessment(Outcome.FAILED, (Indication(Cause.ENDED_BY_KUBELET),))

    assert bool(list_deciding(pod, seen, WORKLOADS[READY], [])) == is_open


@pytest.mark.parametrize(
    ("row", "names", "cause"),
    [
        ("no-services", [], "the node had no Services or DNS"),
        ("persistent-volumes", ["data"], "an emptyDir replaced its volume data"),
    ],
)
def test_what_a_program_may_need_leaves_only_its_failure_open(show, row, names, cause):
    for name in (ERROR_EXIT, FAILING_PROBE):
        code, screen = show(name, {row: names})
        assert (code, f"cannot tell, because {cause}. Seen:" in screen) == (3, True)
    assert show(READY, {row: names})[0] == 0
    assert show("preloaded", {row: names})[0] == 1


@pytest.mark.parametrize(
    "row", ["new-volumes", "service-account", "priority-class", "placement", "security-profiles", "hosts", "api-access"]
)
def test_other_stand_ins_change_no_outcome(show, row):
    assert [show(name, {row: ["any"]})[0] for name in (READY, ERROR_EXIT)] == [0, 1]


def build_object(kind, name, **fields):
    api_version = "networking.k8s.io/v1" if kind == "NetworkPolicy" else "v1"
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name, "labels": {"app": name}}, **fields}


def build_policy(app, name="policy", **spec):
    return build_object(
        "NetworkPolicy", name, spec={"podSelector": {"matchLabels": {"app": app} if app else {}}, **spec}
    )


def load(folder, *objects, command="wget http://db:5432/"):
    client = {"name": "app", "command": ["sh", "-c", command], "envFrom": [{"secretRef": {"name": "urls"}}]}
    server = {"name": "app", "args": ["--host", "db"], "ports": [{"name": "sql", "containerPort": 5432}]}
    documents = [
        build_object("Pod", "client", spec={"containers": [client]}),
        build_object("Pod", "db", spec={"containers": [server]}),
        build_object("Service", "db", spec={"selector": {"app": "db"}}),
    ]
    (folder / "pods.yaml").write_text(yaml.safe_dump_all(documents))
    (folder / "others.yaml").write_text(yaml.safe_dump_all(objects))
    return load_workloads(str(folder), Watch.context_kinds)


def list_causes(workloads, *lines, cause=Cause.ERROR_EXIT):
    """Return why the outcome of the first workload is open, if its container fails with these lines in its log."""
    pod = read_pod(ERROR_EXIT)
    containers = {name: replace(container, tail=lines) for name, container in pod.containers.items()}
    seen = Assessment(Outcome.FAILED, (Indication(cause, "app"),))
    return [item.cause for item in list_deciding(replace(pod, containers=containers), seen, workloads[0], workloads)]


@pytest.mark.parametrize(
    ("line", "missed"),
    [
        ("wget: bad address 'orders:8080'", "could not find a host"),
        ("lookup db-1.db on 10.96.0.10:53: no such host", "could not find a host"),
        ("dial tcp 10.96.0.1:443: connect: connection refused", "could not reach the API server"),
        ("wget: bad address 'db:5432'", ""),
        ("KUBERNETES_SERVICE_HOST=10.96.0.1", ""),
        ("unknown flag --prot, see https://docs.example.com/", ""),
    ],
)
def test_only_a_line_of_the_log_blames_a_host_or_the_api_server(tmp_path, line, missed):
    workloads = load(tmp_path)

    assert list_causes(workloads, line, "exiting") == ([f'container app {missed}: "{line}"'] if missed else [])
    assert list_causes(workloads, line, cause=Cause.START_ERROR) == []


@pytest.mark.parametrize("is_own", [True, False])
def test_a_failed_lookup_counts_even_before_the_tail_of_the_log(is_own):
    records = map(json.loads, RAW["watch-1.jsonl"].splitlines())
    instances = [record["id"] for record in records if record["kind"] == "instance"] if is_own else ["other"]
    lookups = [{"kind": "log", "id": instance, "text": "bad address 'orders'"} for instance in instances]
    output = [{"kind": "start", "program": "pod-log-search", "version": 1}, *lookups, {"kind": "end"}]
    pod = read_pod(ERROR_EXIT, RAW | {"matches-1.jsonl": "\n".join(map(json.dumps, output))})
    seen = Assessment(Outcome.FAILED, (Indication(Cause.ERROR_EXIT, "app"),))

    causes = [item.cause for item in list_deciding(pod, seen, WORKLOADS[ERROR_EXIT], [])]

    assert causes == ["container app could not find a host: \"bad address 'orders'\""] * is_own


def test_the_hosts_that_a_failed_pod_names_stay_a_remark(show):
    code, screen = show(ERROR_EXIT, {"hosts": ["docs.example.com"]})
    assert (code, "Services and DNS (docs.example.com)" in screen) == (1, True)


@pytest.mark.parametrize(("command", "is_open"), [("nc cache 6379", True), ("nc db 5432", False), ("ls /cache", False)])
def test_a_service_without_pods_leaves_the_failure_of_its_client_open(tmp_path, command, is_open):
    workloads = load(tmp_path, build_object("Service", "cache", spec={"selector": {"app": "cache"}}), command=command)
    assert list_causes(workloads) == ["it names the Service cache, which selects no pod of the input"] * is_open


@pytest.mark.parametrize(("name", "is_missing"), [("uploads", False), ("upload", True), ("data-db-0", False)])
def test_a_missing_claim_leaves_even_a_success_open(tmp_path, name, is_missing):
    template = {"spec": {"containers": [{"name": "app"}]}}
    volumes = [{"name": "files", "persistentVolumeClaim": {"claimName": name}}]
    stateful_set = {"template": template, "volumeClaimTemplates": [{"metadata": {"name": "data"}}]}
    documents = [
        build_object("Pod", "web", spec={**template["spec"], "volumes": volumes}),
        build_object("StatefulSet", "db", spec=stateful_set) | {"apiVersion": "apps/v1"},
        build_object("PersistentVolumeClaim", "uploads"),
    ]
    (tmp_path / "all.yaml").write_text(yaml.safe_dump_all(documents))
    workloads = load_workloads(str(tmp_path), Watch.context_kinds)

    causes = [list_deciding(read_pod(READY), Assessment(Outcome.READY), item, workloads) for item in workloads]

    assert [item.cause for item in causes[0]] == ["the input lacks PersistentVolumeClaim upload"] * is_missing
    assert causes[1] == []
    assert namespaces.assign(workloads)[0].objects == []


def list_blocked(workloads):
    return [workload.name for workload in workloads if list_blocking(workload, workloads)]


@pytest.mark.parametrize(
    ("policies", "blocked"),
    [
        ([build_policy("db")], ["client"]),
        ([build_policy("db", ingress=[{"from": [{"podSelector": {}}]}])], ["client"]),
        ([build_policy("db", ingress=[{"ports": [{"port": 80}]}])], ["client"]),
        ([build_policy("db", ingress=[{"ports": [{"port": "sql"}]}], egress=[{}])], []),
        ([build_policy("db"), build_policy("", "open", ingress=[{}])], []),
        ([build_policy("client")], []),
        ([build_policy("db", policyTypes=["Egress"])], ["db"]),
        ([build_policy("client", egress=[{"ports": [{"port": 53}]}])], ["client"]),
        ([build_policy("other", policyTypes=["Ingress", "Egress"])], []),
    ],
)
def test_a_policy_concerns_the_pod_that_connects(tmp_path, policies, blocked):
    assert list_blocked(load(tmp_path, *policies)) == blocked


@pytest.mark.parametrize(
    ("command", "url", "blocked"),
    [
        ("nc db 5432", "", ["client"]),
        ("ping db-0.db.default.svc", "", ["client"]),
        ("serve", "postgres://user@db/shop", ["client"]),
        ("db-tools /var/db", "postgres://mydb/shop", []),
    ],
)
def test_a_pod_names_a_service_in_its_command_or_its_secret(tmp_path, command, url, blocked):
    secret = build_object("Secret", "urls", data={"URL": base64.b64encode(url.encode()).decode()})
    assert list_blocked(load(tmp_path, build_policy("db"), secret, command=command)) == blocked


def test_a_policy_leaves_only_a_success_open_and_never_reaches_the_node(show, tmp_path):
    workloads = load(tmp_path, build_policy("", policyTypes=["Egress"]))
    context = workloads[0].get_context("NetworkPolicy")

    code, screen = show(READY, {}, context)

    assert (code, "cannot tell, because the lab does not enforce NetworkPolicy policy (" in screen) == (3, True)
    assert show(ERROR_EXIT, {}, context)[0] == 1
    assert [obj["kind"] for obj in namespaces.assign(workloads)[0].objects] == ["Service"]
