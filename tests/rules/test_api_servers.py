"""The classifier against real API servers: the stored QoS class, and the response of a BestEffort-scoped quota.

`make test` runs a subset, and `make e2e` all versions and feature gates.
"""

import json
import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import pytest
import requests
import yaml

from lab.core.model import Cell, Gate
from lab.experiment import dry_runs
from lab.experiment.cases import Case
from lab.experiment.loading import read_experiment
from lab.experiment.render import render_pod
from lab.experiment.substitution.table import substitute
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.client.api import Api
from lab.kubernetes.client.kubectl import Kubectl
from lab.kubernetes.features.gates import resolve_gates
from lab.kubernetes.upstream.distribution import Installation
from lab.manifest.workloads import drop_nulls
from lab.nodes.contract import Node
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local import processes
from lab.responses.differences import compare_answers
from lab.responses.documents import read_answers
from lab.rules import qos
from lab.rules.validation import find_validation_errors
from lab.stages import dry_run
from tests.conftest import NEWEST, ROOT, has_version, require_version
from tests.helpers import pod_shapes
from tests.helpers.pod_strategies import LIMIT_RANGES, limit_range

SHARE = 200
ALL = 500
"""Pods that are sent to each server."""
ALL_SEEDS = 1500
LEAST_ADMITTED = 0.6

CELLS = (
    ("v1.34.12",),
    ("v1.35.12",),
    ("v1.36.5",),
    ("v1.37.1",),
    ("v1.38.0-rc.0",),
    ("v1.37.1", f"{qos.FIX_GATE}=false"),
    ("v1.37.1", f"{qos.DEFAULTING_GATE}=false"),
    ("v1.36.5", f"{qos.POD_LEVEL_GATE}=false"),
    ("v1.37.1", f"{qos.POD_LEVEL_GATE}=false"),
)
MAY_BE_REFUSED = ("empty `claims`", "ephemeral container")
"""Documented shapes that validation refuses, the first where the block counts, the second at create."""

PATIENCE_S = 180
"""How long a control plane on a busy machine may take to make what follows from an object, or to be able to answer."""

QUOTA = {
    "apiVersion": "v1",
    "kind": "ResourceQuota",
    "metadata": {"name": "no-best-effort"},
    "spec": {"hard": {"pods": "0"}, "scopes": ["BestEffort"]},
}


@dataclass(frozen=True)
class Server:
    """An API server with administrator credentials. ``pods`` is the number of pods to send."""

    cell: Cell
    gates: Mapping[str, bool]
    pods: int
    url: str
    session: requests.Session
    kubectl: Kubectl

    @property
    def behaviour(self) -> qos.Behaviour:
        return qos.select_behaviour(self.cell.minor, self.gates)

    def post(self, path: str, body: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        """Return the status and body. Retry on server errors, such as an etcd timeout."""
        deadline = Deadline.after(PATIENCE_S)
        while True:
            answer = self.session.post(self.url + path, json=body, timeout=PATIENCE_S)
            if (answer.status_code < 500 and answer.status_code != 429) or deadline.remaining_s() <= 0:
                return answer.status_code, answer.json()
            time.sleep(1)

    def make(self, path: str, body: dict[str, Any]) -> None:
        status, answer = self.post(path, body)
        # A request that failed may still have created the object, which the retry then finds.
        assert status in (201, 409), answer

    def make_namespace(self, name: str) -> None:
        """Pods can be created in it once it has its service account."""
        self.make("/api/v1/namespaces", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
        self.wait_for(f"/api/v1/namespaces/{name}/serviceaccounts/default", "metadata")

    def wait_for(self, path: str, *keys: str) -> None:
        def probe() -> tuple[bool | None, str]:
            body = self.session.get(self.url + path, timeout=PATIENCE_S).json()
            if body.get("kind") == "Status":
                return None, str(body)
            for key in keys:
                body = body.get(key, {})
                if not body:
                    return None, str(body)
            return True, str(body)

        wait_until(path, probe, Deadline.after(PATIENCE_S), interval_s=0.2)

    def dry_run(self, namespace: str, pod: dict[str, Any]) -> tuple[int, dict[str, Any]]:
        return self.post(f"/api/v1/namespaces/{namespace}/pods?dryRun=All&fieldValidation=Strict", pod)


def manifest(spec: dict[str, Any]) -> dict[str, Any]:
    # No pod runs, so no service account token is needed.
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": "generated"},
        "spec": {**drop_nulls(spec), "automountServiceAccountToken": False},
    }


def make_namespaces(server: Server) -> None:
    """Create two namespaces for every LimitRange, without and with the quota, and wait until they accept pods."""
    for name, items in LIMIT_RANGES.items():
        for namespace in (name, f"{name}-quota"):
            server.make_namespace(namespace)
            if items:
                server.make(f"/api/v1/namespaces/{namespace}/limitranges", limit_range(items))
        server.make(f"/api/v1/namespaces/{name}-quota/resourcequotas", QUOTA)
    for name in LIMIT_RANGES:
        server.wait_for(f"/api/v1/namespaces/{name}-quota/resourcequotas/no-best-effort", "status", "hard")
        wait_for_quota_admission(server, f"{name}-quota")


def wait_for_quota_admission(server: Server, namespace: str) -> None:
    """Wait until the admission plugin's cache has the quota's status, which it gets later than the API does."""
    pod = manifest({"containers": [{"name": "c", "image": "registry.invalid/none"}]})

    def probe() -> tuple[bool, str]:
        message = server.dry_run(namespace, pod)[1].get("message", "")
        return "status unknown for quota" not in message, message

    wait_until(f"the quota of {namespace}", probe, Deadline.after(PATIENCE_S), interval_s=0.2)


def select_servers(cells):
    """Return the parameters of ``server``: one version for every run, and these cells for `make e2e`."""
    share = pytest.param((SHARE, "v1.36.5" if has_version("v1.36.5") else NEWEST), id="share")
    return [share, *(pytest.param((ALL, *cell), id="+".join(cell), marks=pytest.mark.e2e) for cell in cells)]


@pytest.fixture(scope="module", params=select_servers(CELLS))
def server(request, cache, artifacts, tmp_path_factory):
    """A control plane without a node."""
    number, version, *gates = request.param
    require_version(version)
    cell = Cell(distro="upstream", version=version, gates=tuple(Gate.parse(gate) for gate in gates))
    folder = tmp_path_factory.mktemp("server")
    try:
        node = Node(id="none", provider="local", host=None, folder=folder, facts={}, local_address="127.0.0.1")
        plane = Installation(node, Releases(cache=cache, artifacts=artifacts, progress=print), cell, {})
        plane.start_etcd()
        plane.start_apiserver()
        plane.start_controllers()
        plane_folder = folder / "control-plane"
        config = yaml.safe_load((plane_folder / "admin.kubeconfig").read_text())
        with requests.Session() as session:
            session.trust_env = False
            session.verify = f"{plane_folder}/ca.crt"
            session.cert = (f"{plane_folder}/admin.crt", f"{plane_folder}/admin.key")
            url = config["clusters"][0]["cluster"]["server"]
            kubectl = plane._build_kubectl(plane._binaries)
            api_server = Server(cell, resolve_gates(cell, "apiserver"), number, url, session, kubectl)
            make_namespaces(api_server)
            yield api_server
    finally:
        processes.kill_all(folder)


def by_hand(label: str) -> dict[str, str]:
    """Return the hand-computed classes of a behaviour by shape, or nothing if there are none."""
    columns = [behaviour.label for behaviour in pod_shapes.BEHAVIOURS]
    if label not in columns:
        return {}
    index = columns.index(label)
    return {name: row[index] for name, row in pod_shapes.BY_HAND.items()}


def with_images(spec: Mapping[str, Any]) -> dict[str, Any]:
    result = dict(spec)
    for key in ("initContainers", "containers", "ephemeralContainers"):
        if key in spec:
            result[key] = [{"image": "registry.invalid/none", **container} for container in spec[key]]
    return result


def test_every_documented_shape_has_the_class_of_its_column(server):
    column = by_hand(server.behaviour.label)
    classes: dict[str, str] = {}
    expected: dict[str, str] = {}
    namespaces: dict[str, str] = {}
    for shape in pod_shapes.SHAPES:
        key = json.dumps(shape.limit_ranges)
        if key not in namespaces:
            name = f"shapes-{len(namespaces)}"
            namespaces[key] = name
            server.make_namespace(name)
            for number, range_fields in enumerate(shape.limit_ranges):
                body = {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": f"l{number}"}, **range_fields}
                server.make(f"/api/v1/namespaces/{name}/limitranges", body)
        status, answer = server.dry_run(namespaces[key], manifest(with_images(shape.spec)))
        if status != 201:
            assert status == 422, answer
            assert shape.name.startswith(MAY_BE_REFUSED), f"{shape.name}: {answer}"
            continue
        classes[shape.name] = answer["status"]["qosClass"]
        # Two behaviours have no column, so the classifier supplies their expected classes.
        by_classifier = qos.classify(shape.spec, server.behaviour, shape.limit_ranges)
        expected[shape.name] = column[shape.name] if column else by_classifier
    assert classes == expected
    assert len(classes) >= len(pod_shapes.SHAPES) - len(MAY_BE_REFUSED)


@pytest.mark.parametrize("posted", ["Guaranteed", "nonsense"])
def test_posted_class_is_kept_up_to_1_36(server, posted):
    pod = manifest({"containers": [{"name": "c", "image": "registry.invalid/none"}]})
    pod["status"] = {"qosClass": posted}
    expected = posted if server.cell.minor < 37 else "BestEffort"
    status, answer = server.dry_run("none", pod)
    assert (status, answer["status"]["qosClass"]) == (201, expected)
    assert server.dry_run("none-quota", pod)[0] == (403 if expected == "BestEffort" else 201)


def test_malformed_specs_are_judged_as_by_the_api_server(server):
    names = [["a"], ["a", "b"], [""], ["a", "a"], ["A"], ["a_b"], ["-a"], ["a-"], ["5"], [5], ["x" * 63], ["x" * 64]]
    fields: list[dict[str, Any]] = [
        {"resources": {"limits": {"cpu": 1, "ephemeral-storage": 1, "a.example/b": 1}}},
        {"resources": {"limits": {"CPU": 1}}},
        {"resources": {"cpu": 1}},
        {"requests": {"cpu": 1}},
        {"resource": {"requests": {"cpu": 1}}},
    ]

    def assert_same_judgement(spec):
        status, _ = server.dry_run("none", manifest(spec))
        errors = list(find_validation_errors(spec))
        assert (status == 201) == (not errors), spec

    for group in names:
        containers = [{"name": name} for name in group]
        assert_same_judgement(with_images({"containers": containers}))
    for field in fields:
        assert_same_judgement(with_images({"containers": [{"name": "a", **field}]}))
    for field in (
        {"resources": {"cpu": 1}},
        {"limits": {"cpu": 1}},
        {"resource": {}},
        {"initcontainers": []},
        {"resources": {}},
    ):
        assert_same_judgement(with_images({"containers": [{"name": "a"}], **field}))


def test_every_field_of_the_schema_is_kept_or_reported_as_substituted(server):
    schemas = server.session.get(f"{server.url}/openapi/v3/api/v1", timeout=PATIENCE_S).json()["components"]["schemas"]

    def sample(schema):
        if alternatives := schema.get("allOf") or schema.get("oneOf"):
            return sample(alternatives[0])
        if "$ref" in schema:
            return sample(schemas[schema["$ref"].rpartition("/")[2]])
        if "items" in schema:
            return [sample(schema["items"])]
        if "additionalProperties" in schema:
            return {"key": sample(schema["additionalProperties"])}
        if schema["type"] == "object":
            return {name: sample(child) for name, child in schema.get("properties", {}).items()}
        return {"string": "text", "integer": 7, "boolean": True}[schema["type"]]

    spec = sample(schemas["io.k8s.api.core.v1.PodSpec"])
    spec["initContainers"][0]["name"] = "init"
    result = substitute(Case(name="web", spec=spec), ["sleep"], {}, False)
    rendered = list(yaml.safe_load_all(render_pod(result)))[-1]["spec"]

    pairs = [(spec.pop(key)[0], rendered.pop(key)[0]) for key in ("containers", "initContainers")]
    pairs.append((spec, rendered))
    changed = set()
    for before, after in pairs:
        changed.update(name for name in before if before[name] != after.get(name))
    assert min(len(before) for before, _ in pairs) > 20
    assert not result.errors
    assert changed == set().union(*result.changes.values())
    assert not changed & {"resizePolicy", "restartPolicy", "overhead", "tolerations", "priority"}


NEWEST_SERVER = pytest.mark.parametrize("server", [(0, "v1.38.0-rc.0")], indirect=True, ids=["newest"])
CORE = "io.k8s.api.core.v1."
PARTLY_SET = {f"{CORE}Volume", f"{CORE}EphemeralContainer"}
"""Volume plugins need only a few, and no pod can be created with an ephemeral container."""


def find_type(schema):
    schema = schema.get("items", schema)
    return schema.get("allOf", [schema])[0].get("$ref", "").rpartition("/")[2]


def list_set_fields(value, name, schemas):
    """Yield the type and name of every field in a value."""
    if isinstance(value, list):
        for item in value:
            yield from list_set_fields(item, name, schemas)
    elif isinstance(value, dict) and "properties" in schemas.get(name, {}):
        for key, child in value.items():
            yield name, key
            yield from list_set_fields(child, find_type(schemas[name]["properties"].get(key, {})), schemas)


def read_survey_pods():
    return dry_runs.read_pods(read_experiment(ROOT / "experiments/survey")).values()


@pytest.mark.exhaustive
@NEWEST_SERVER
def test_the_survey_sets_every_field_of_the_pod_api(server):
    schemas = server.session.get(f"{server.url}/openapi/v3/api/v1", timeout=PATIENCE_S).json()["components"]["schemas"]
    parents = {f"{CORE}PodSpec", f"{CORE}Container"}
    children = {find_type(field) for name in parents for field in schemas[name]["properties"].values()}
    types = (parents | children) - PARTLY_SET - {""}
    wanted = {(name, key) for name in types for key in schemas[name].get("properties", ())}
    found = {field for pod in read_survey_pods() for field in list_set_fields(pod["spec"], f"{CORE}PodSpec", schemas)}

    assert len(wanted) > 100
    assert sorted(wanted - found) == [], "no pod sets these: add them to experiments/survey/fields.yaml"
    assert sorted((name, key) for name, key in found if key not in schemas[name]["properties"]) == []


@pytest.mark.exhaustive
@NEWEST_SERVER
def test_the_client_reports_a_dry_run_as_kubectl_does(server):
    server.make_namespace("lab")
    container = {"name": "app", "image": "app"}
    specs = [
        {"containers": [container], "unknown": 1, "nodeSelector": {"beta.kubernetes.io/os": "linux"}},
        {"containers": [container], "restartPolicy": "Sometimes"},
        {"containers": [container], "restartPolicy": "Sometimes", "dnsPolicy": "Other"},
        {"containers": [container], "priorityClassName": "absent"},
        {"containers": "app"},
    ]
    with Api(server.url, Path(server.kubectl.kubeconfig).parent) as api:
        for spec in specs:
            responses = [
                replace(server.kubectl, api=client).post(dry_run.PATH, manifest(spec)) for client in (api, None)
            ]
            first, second = ({dry_run.FILE: json.dumps({"pod": "a", **asdict(response)})} for response in responses)

            assert responses[0].stderr
            assert responses[0].status == responses[1].status
            assert compare_answers(read_answers(first), read_answers(second)) == []
