"""The classifier against real API servers: the stored QoS class, and the response of a BestEffort-scoped quota.

`make test` runs a subset, and `make e2e` all versions and feature gates.
"""

import json
from collections.abc import Mapping
from dataclasses import asdict, replace
from pathlib import Path
from typing import Any

import pytest
import yaml

from lab.experiment import dry_runs
from lab.experiment.cases import Case
from lab.experiment.loading import read_experiment
from lab.experiment.render import render_pod
from lab.experiment.substitution.table import substitute
from lab.kubernetes.client.api import Api
from lab.responses.differences import compare_answers
from lab.responses.documents import read_answers
from lab.rules import qos
from lab.rules.validation import find_validation_errors
from lab.stages import dry_run
from tests.conftest import ROOT
from tests.helpers import pod_shapes
from tests.helpers.api_servers import PATIENCE_S, manifest, server  # noqa: F401

MAY_BE_REFUSED = ("empty `claims`", "ephemeral container")
"""Documented shapes that validation refuses, the first where the block counts, the second at create."""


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
