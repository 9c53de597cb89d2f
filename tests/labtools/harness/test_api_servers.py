"""The rules of the tools agree with real API servers."""

import json
from collections import Counter
from random import Random

import hypothesis

from lab.core.model import Cell
from lab.manifest.workloads import drop_nulls
from lab.rules import qos
from lab.rules.defaults import apply_defaults, parse_resource_list
from labtools.admission.overhead import apply_overhead
from labtools.admission.resource_errors import find_resource_errors
from labtools.admission.versions import CHECKED_MINORS
from labtools.why.advice import apply_changes
from labtools.why.computing import DEFAULT_NODE_MEMORY, assume_node, explain
from tests.helpers.api_servers import ALL_SEEDS, CELLS, LEAST_ADMITTED, SHARE, Server, manifest, server  # noqa: F401
from tests.helpers.pod_samples import (
    CONSTRAINTS,
    POD_LEVEL_CONSTRAINTS,
    RUNTIME_CLASSES,
    sample_pod_level_spec,
    sample_spec,
)
from tests.helpers.pod_strategies import LIMIT_RANGES, SHAPES, DrawnPod, limit_range, pods
from tests.labtools.manifests import parse_workloads


def compare(server: Server, drawn: DrawnPod, counted: Counter[tuple[str, str]]) -> None:
    """One pod in the namespace of its LimitRange, without and with the quota."""
    limit_ranges = [limit_range(LIMIT_RANGES[drawn.ranges])]
    pod = manifest(drawn.spec)
    status, answer = server.dry_run(drawn.ranges, pod)
    quota_status, quota_answer = server.dry_run(f"{drawn.ranges}-quota", pod)
    defaulted = apply_defaults(drawn.spec, server.behaviour.defaults, limit_ranges)
    refused = list(find_resource_errors(drawn.spec, defaulted, server.behaviour, limit_ranges))
    if status != 201:
        assert status in (403, 422), answer
        assert quota_status == status, quota_answer
        assert refused, answer
        counted["refused", drawn.shape] += 1
        return
    assert not refused, f"{refused}; spec as stored: {answer['spec']}"
    stored = answer["status"]["qosClass"]
    expected = qos.classify(drawn.spec, server.behaviour, limit_ranges)
    assert stored == expected, f"stored {stored}, classifier {expected}; spec as stored: {answer['spec']}"
    if expected == "BestEffort":
        assert quota_status == 403, quota_answer
        assert "exceeded quota: no-best-effort" in quota_answer["message"]
        assert "requested: pods=1" in quota_answer["message"]
    else:
        assert quota_status == 201, quota_answer
        assert quota_answer["status"]["qosClass"] == expected
    counted["shape", drawn.shape] += 1
    counted["class", expected] += 1


def test_class_and_quota_response_match_the_api_server(server):
    counted: Counter[tuple[str, str]] = Counter()
    phases = [hypothesis.Phase.generate, hypothesis.Phase.shrink]

    def send(strategy, count):
        @hypothesis.settings(max_examples=count, database=None, phases=phases)
        @hypothesis.given(strategy)
        def sent(drawn: DrawnPod) -> None:
            compare(server, drawn, counted)

        sent()

    send(pods(), server.pods)
    admitted = sum(number for (kind, _), number in counted.items() if kind == "class")
    assert admitted >= LEAST_ADMITTED * server.pods
    # The examples change with the version of Python and the constants in the source, and can miss a shape.
    for shape in SHAPES:
        if not counted["shape", shape]:
            send(pods((shape,)), 20)
    covered = [("shape", name) for name in SHAPES]
    covered += [("class", name) for name in ("BestEffort", "Burstable", "Guaranteed")]
    assert [key for key in covered if not counted[key]] == []


def test_seeded_pods_get_the_computed_class_or_rejection_and_their_advice_is_accepted(server):
    for runtime_class in RUNTIME_CLASSES:
        server.make("/apis/node.k8s.io/v1/runtimeclasses", runtime_class)
    for namespace, items in CONSTRAINTS.items():
        server.make_namespace(namespace)
        server.make(f"/api/v1/namespaces/{namespace}/limitranges", limit_range(items))
    minor = server.cell.minor
    counts = Counter()
    differences = []

    def check(namespace, spec, expected, kind):
        status, response = server.dry_run(namespace, manifest(spec))
        actual = response["status"]["qosClass"] if status == 201 else "rejected"
        counts[kind] += 1
        if actual != expected:
            differences.append(f"{kind}, got {response.get('message', actual)}: {namespace}: {drop_nulls(spec)}")
        elif status == 201:
            computed = parse_resource_list(apply_overhead(spec, RUNTIME_CLASSES), "overhead")
            assert computed == parse_resource_list(response["spec"], "overhead")

    seeds = SHARE if server.pods == SHARE else ALL_SEEDS
    for seed in range(seeds):
        random = Random(seed)
        namespace = random.choice(list(CONSTRAINTS))
        spec = sample_spec(random)
        items = [{**manifest({}), "spec": spec}, limit_range(CONSTRAINTS[namespace]), *RUNTIME_CLASSES]
        [workload] = parse_workloads(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}), "pod.json")
        answer = explain(workload, minor, server.behaviour, assume_node(minor, DEFAULT_NODE_MEMORY))
        reason = answer.reason
        expected = "rejected" if answer.refused else reason.qos
        check(namespace, spec, expected, expected)
        if not answer.refused and reason.changes:
            check(namespace, apply_changes(spec, reason.changes), reason.higher, "advice")
        if not answer.refused and reason.budget:
            check(namespace, apply_changes(spec, [reason.budget]), "Guaranteed", "advice")

    print(server.cell.label, dict(counts))
    assert not differences, "\n".join([f"{len(differences)} differences", *sorted(differences, key=len)[:10]])
    assert set(counts) == {"rejected", "BestEffort", "Burstable", "Guaranteed", "advice"}
    assert counts["advice"] > counts["Burstable"] * 0.8


def test_pod_level_limits_are_defaulted_and_validated_as_computed(server):
    for namespace, items in POD_LEVEL_CONSTRAINTS.items():
        server.make_namespace(namespace)
        if items:
            server.make(f"/api/v1/namespaces/{namespace}/limitranges", limit_range(items))
    minor = server.cell.minor
    changes = Counter()

    def ask(namespace, spec):
        status, response = server.dry_run(namespace, manifest(spec))
        return response["status"]["qosClass"] if status == 201 else "rejected"

    def name_result(answer):
        return "rejected" if answer.refused else answer.reason.qos

    for seed in range(server.pods):
        random = Random(seed)
        namespace = random.choice(list(POD_LEVEL_CONSTRAINTS))
        spec = sample_pod_level_spec(random)
        items = [{**manifest({}), "spec": spec}, limit_range(POD_LEVEL_CONSTRAINTS[namespace])]
        [workload] = parse_workloads(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}), "pod.json")
        answer = explain(workload, minor, server.behaviour, assume_node(minor, DEFAULT_NODE_MEMORY))
        actual = ask(namespace, spec)
        assert actual == name_result(answer), (namespace, spec)
        if not answer.refused and answer.reason.changes:
            assert ask(namespace, apply_changes(spec, answer.reason.changes)) == answer.reason.higher, spec
        if actual == name_result(explain(workload, 37, qos.Behaviour.FIXED, None)):
            continue
        if answer.refused:
            changes["LimitRange" if "LimitRange" in answer.refused[0] else "init container"] += 1
        else:
            changes[actual] += 1

    print(server.cell.label, "differs from 1.37:", dict(changes))
    if server.behaviour is qos.Behaviour.SINCE_1_38:
        assert set(changes) >= {"init container", "LimitRange", "Burstable"}


def test_the_checked_versions_are_those_that_are_compared():
    assert {Cell(distro="upstream", version=version).minor for version, *_ in CELLS} == set(CHECKED_MINORS)
