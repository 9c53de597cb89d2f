"""A problem with the pods of `lab try` never costs the answer about the objects."""

import json

import pytest

from lab.cli.main import main
from lab.core.model import CleanupError, Interrupted, NodeError, UsageError
from lab.kubernetes.client.replies import RejectionCause
from labtools.check.server_answers import ServerAnswer
from labtools.check.servers import Servers
from labtools.tryout import run
from labtools.tryout.report import choose_exit_code
from tests.labtools.check.fakes import build_exchange
from tests.labtools.check.samples import SETTINGS, join, write_deployment, write_files, write_object, write_policy

INVALID = ServerAnswer(
    status=422, causes=(RejectionCause(field="spec.a", type="Invalid value", text="spec.a: Invalid value"),)
)
WEB = write_deployment("web, namespace: shop")
QUOTA = write_object("ResourceQuota", "team, namespace: shop")


@pytest.fixture
def try_files(node, tmp_path, monkeypatch, capfd):
    """Return a function that tries documents. 1.37 rejects every NetworkPolicy, and both versions every quota."""

    def answer(cell, entry):
        kind = entry.obj["kind"]
        if kind == "Pod":
            return ServerAnswer(status=201, stored={"kind": "Pod", "status": {"qosClass": "Burstable"}})
        is_new = cell.minor == 37 and (kind == "NetworkPolicy" or "old" in entry.obj["metadata"]["name"])
        return INVALID if kind == "ResourceQuota" or is_new else ServerAnswer(status=201)

    def ask(servers, cells, source):
        return {cell: build_exchange(source, cell, lambda entry, cell=cell: answer(cell, entry)) for cell in cells}

    def try_documents(*documents, flags=()):
        write_files({"a.yaml": join(*documents)})
        code = main(["try", "a.yaml", "--json", *flags])
        document, text = capfd.readouterr()
        return code, " ".join(text.split()), json.loads(document)

    monkeypatch.chdir(tmp_path)
    monkeypatch.setenv("LAB_ACCEL", "user-mode")
    monkeypatch.setattr(Servers, "_ask_together", ask)
    return try_documents


def fail_with(error):
    def fail(*_):
        raise error

    return fail


@pytest.mark.parametrize(
    ("error", "code", "strict_code"),
    [
        (UsageError("local nodes need more packages"), 2, 1),
        (NodeError("the disk is full"), 5, 5),
        (CleanupError("a droplet was left behind"), 6, 6),
        (Interrupted("stopped by SIGINT"), 130, 130),
    ],
)
def test_an_error_of_the_nodes_leaves_the_verdict_and_the_document(try_files, monkeypatch, error, code, strict_code):
    monkeypatch.setattr(run, "run_plan", fail_with(error))
    actual, text, document = try_files(write_policy(), WEB)

    assert text.count(str(error)) == 1
    assert (
        "the error above Deployment web (a.yaml:12): the API server makes it Burstable on v1.36.5 and v1.37.1" in text
    )
    assert (actual, document["strict_failures"]) == (code, ["1 object newly rejected"])
    assert document["not_measured"] == [
        {
            "name": "Deployment web",
            "file": "a.yaml",
            "line": 12,
            "versions": ["v1.36.5", "v1.37.1"],
            "reason": str(error),
            "classes": {"v1.36.5": "Burstable", "v1.37.1": "Burstable"},
        }
    ]
    assert try_files(write_policy(), WEB, flags=["--strict"])[0] == strict_code


def test_a_node_that_fails_is_never_a_pass(try_files, node):
    node.fails = NodeError("it did not boot")
    code, text, _ = try_files(WEB, flags=["--strict"])
    assert "no object is newly rejected" in text
    assert "1 pod on v1.36.5 and v1.37.1, because its node failed" in text
    assert code == 5


@pytest.mark.parametrize(
    ("documents", "flags", "reason", "code"),
    [
        ((QUOTA, WEB), [], "the API server rejects ResourceQuota team (a.yaml:1)", 3),
        ((write_object("ConfigMap", "a, namespace: edge"), WEB), ["-n", "edge"], "it is not in the namespace of -n", 2),
    ],
)
def test_a_pod_that_cannot_run_needs_no_node(try_files, node, documents, flags, reason, code):
    actual, _, document = try_files(*documents, flags=flags)
    assert (actual, [pod["reason"] for pod in document["not_measured"]]) == (code, [reason])
    assert node.count_nodes() == 0


def test_an_unreadable_pod_costs_no_other_object_and_can_be_excluded(try_files, capfd):
    write_files({"b.yaml": f"{WEB}  containers: ["})
    code, text, _ = try_files(write_policy(), SETTINGS, flags=["b.yaml"])
    assert (code, "1 object is newly rejected" in text, "--allow-unjudged" in text) == (2, True, True)
    assert "error: a file that may have a pod cannot be read" in text
    assert try_files(SETTINGS, flags=["b.yaml", "--exclude", "/b.yaml"])[0] == 0
    assert try_files(SETTINGS, flags=["b.yaml", "--allow-unjudged"])[0] == 0


def test_the_verdict_on_a_workload_goes_to_its_pod(try_files, monkeypatch):
    handed = {}

    def record(plan, lab, on_kept):
        handed.update({name: lab.experiment.cases[name].rejections for name in lab.experiment.pods})
        return 0

    monkeypatch.setattr(run, "run_plan", record)
    try_files(
        WEB,
        write_deployment("old"),
        write_object("Deployment", "older", "apps/v1", "spec: {template: {spec: {containers: [{name: a}]}}}"),
    )
    assert handed == {
        "web-1": {},
        "old-2": {"v1.37.1": (["spec.a: Invalid value"], False)},
        "older-3": {"v1.37.1": (["spec.a: Invalid value"], True)},
    }


def test_a_droplet_that_is_left_wins_over_a_signal():
    assert choose_exit_code([130, 6, 5], fails=True) == 6


def write_pod(name, cpus):
    container = {"name": "app", "image": "app", "resources": {"requests": {"cpu": str(cpus)}}}
    metadata = {"name": name, "namespace": "shop"}
    return (
        json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": {"containers": [container]}})
        + "\n"
    )


@pytest.fixture
def planned(monkeypatch):
    """The turns in the stamp and the CPUs of the node, for each plan. No node starts."""
    plans = []

    def record(plan, lab, on_kept):
        plans.append((plan.stages[0].params(plan.options).get("turns"), lab.experiment.node.cpus))
        raise NodeError("no node")

    monkeypatch.setattr(run, "run_plan", record)
    return plans


@pytest.mark.parametrize(("cpus", "plan"), [((4, 4), (None, 8)), ((4, 4, 1), ([["a-1"], ["a-2"], ["a-3"]], 4))])
def test_only_pods_that_do_not_fit_at_once_take_turns(try_files, planned, cpus, plan):
    try_files(*(write_pod("a", cpu) for cpu in cpus))
    assert planned == [plan]


@pytest.mark.parametrize("flags", [[], ["--cpu"], ["--keep"]])
def test_a_pod_that_fits_on_no_node_does_not_stop_the_others(try_files, planned, flags):
    _, text, _ = try_files(write_pod("huge", 64), write_pod("small", 1), flags=flags)
    assert "because the request is 64 CPUs, but without KVM a node has 8 at most Pod huge" in text
    assert len(planned) == 1


def test_a_pod_that_fits_on_no_node_has_its_class(try_files, planned):
    code, _, document = try_files(write_pod("huge", 64))
    [pod] = document["not_measured"]
    assert (code, set(pod["classes"].values()), planned) == (3, {"Burstable"}, [])


@pytest.mark.parametrize(("spec", "plans"), [("", 1), ("priorityClassName: old, ", 0)])
def test_a_rejected_class_only_stops_the_pods_that_name_it(try_files, planned, spec, plans):
    priority = write_object("PriorityClass", "old", "scheduling.k8s.io/v1", "value: 1")
    try_files(priority, write_object("Pod", "web", "v1", f"spec: {{{spec}containers: [{{name: a, image: a}}]}}"))
    assert len(planned) == plans


def test_an_invalid_pod_is_among_those_that_were_not_measured(try_files):
    _, _, document = try_files(write_object("Pod", "a", "v1", "spec: {containers: [{name: a}, {name: a}]}"))
    [pod] = document["not_measured"]
    assert pod["reason"].startswith("it is invalid: ")


def test_results_that_cannot_be_written_are_refused_before_a_server_starts(try_files, monkeypatch, capfd):
    write_files({"a.yaml": WEB})
    monkeypatch.setattr(Servers, "_ask_together", fail_with(AssertionError("a server was started")))
    assert main(["try", "a.yaml", "--results", "a.yaml/results"]) == 5
    assert capfd.readouterr().err.endswith("a.yaml'\n")
