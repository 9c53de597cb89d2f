"""Admission with the responses of a real v1.37.1 API server to tests/data/captures/admission/pods.yaml."""

import json
import re
from dataclasses import asdict, astuple, replace
from types import SimpleNamespace

import pytest

from lab.core.model import CommandError, ParseError, WaitTimeout
from lab.experiment.cases import Case, OwnerRejection
from lab.experiment.substitution.table import substitute
from lab.kubernetes.client.kubectl import Kubectl
from lab.nodes.host import Completed, finish_command
from lab.preparation.submission import admission
from lab.stages.common.admissions.records import format_substitutions, group_substitutions, read_admissions
from lab.stages.common.admissions.requests import format_rejection
from lab.stages.common.collecting.context import SubstitutionError
from tests.helpers.captures import cut, edit_json
from tests.helpers.raw import ABSENT, read_raw, set_fields
from tests.helpers.responses import add_status
from tests.preparation.submission.captured_admissions import FOLDER, RAW, RECORDS, SPECS

CREATED = Completed(**json.loads((FOLDER / "create-replicas.json").read_text()))
UNREACHABLE = Completed(exit_status=1, stdout="", stderr="error: unexpected EOF\n", seconds=0)
DUPLICATE = 'spec.containers[0].env[1]: hides previous definition of "MODE", which may be dropped when using apply'
QUOTA = "exceeded quota: budget, requested: requests.cpu={}, used: requests.cpu=200m, limited: requests.cpu=250m"


def respond(name, key="original", fields=None):
    """Return a captured response, optionally with changes to its pod."""
    response = Completed(**RECORDS[name][key])
    if fields:
        pod = json.loads(response.stdout)
        set_fields(pod, fields)
        return replace(response, stdout=json.dumps(pod))
    return response


class Cluster:
    """Answers kubectl's dry runs with the given responses, and records all requests."""

    def __init__(self, *responses, residents=(), created=CREATED):
        self.responses = list(responses)
        self.residents = residents
        self.created = created
        self.dry_runs = []
        self.applied = []
        self.replicas = []
        self.raw = {}

    def run(self, command):
        line = " ".join(command.argv)
        body = json.loads(command.stdin or "null")
        if " get pods " in line:
            names = self.residents if " -n home " in line else []
            stdout = json.dumps({"items": [{"metadata": {"name": name}} for name in names]})
            return Completed(exit_status=0, stdout=stdout, stderr="", seconds=0)
        if " apply " in line:
            self.applied.append(body["kind"])
            return Completed(exit_status=0, stdout="", stderr="", seconds=0)
        namespace = body.get("metadata", {}).get("namespace")
        paths = {"Pod": f"/api/v1/namespaces/{namespace}/pods", "Job": f"/apis/batch/v1/namespaces/{namespace}/jobs"}
        if f"create --raw {paths.get(body['kind'])}?dryRun=All" in line:
            assert line.endswith(" -f -")
            assert command.repeatable
            self.dry_runs.append(body)
            response = self.responses.pop(0)
        else:
            assert (body["apiVersion"], body["kind"]) == ("v1", "List")
            self.replicas += body["items"]
            response = self.created
        stderr = add_status(command, response.exit_status, response.stderr)
        return finish_command("test", command, 0, response.exit_status, response.stdout.encode(), stderr.encode())

    def check(self, name, spec=None, rejection=None, **fields):
        case = Case(name=name, spec=SPECS[name.partition("-")[0]] | (spec or {}), **fields)
        kubectl = Kubectl(host=SimpleNamespace(run=self.run), argv=("kubectl",), kubeconfig="config")
        pod = substitute(case, ["sleep"], {}, False)
        return admission.check(
            kubectl, pod, case, lambda text: self.raw.update({"admission-001.json": text}), rejection
        )


def accept(name, **options):
    return Cluster(respond(name), respond(name, "substituted"), **options)


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("web-1", {"quota_namespace": "home", "replicas": 4}),
        ("large-2", {"quota_namespace": "home", "replicas": 1}),
        ("gpu-4", {}),
    ],
)
def test_the_check_returns_the_response_to_the_original_and_stores_both(name, fields):
    cluster = accept(name) if RECORDS[name]["substituted"] else Cluster(respond(name))
    response = cluster.check(name, **fields)
    assert (response.exit_status, response.stdout, response.stderr) == astuple(respond(name))[:3]
    admissions = read_admissions(cluster.raw)
    stored = admissions[name]
    captured = read_admissions(RAW)[name]
    # The capture has older sentences, and no containers in its effects.
    edited = captured.edited and replace(captured.edited, effects=stored.effects)
    expected = replace(captured, substitutions=stored.substitutions, effects=stored.effects, edited=edited)
    assert admissions == {name: expected}
    assert stored.substitutions
    assert stored.effects.keys() == captured.effects.keys()
    assert cluster.responses == []


JOB = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "gpu", "namespace": "shop"}, "spec": {}}
NO_POLICY = "spec.template.spec.restartPolicy: Required value"


def fail(stderr):
    return Completed(exit_status=1, stdout="", stderr=f"{stderr}\n", seconds=0)


def test_the_pod_of_a_rejected_workload_is_not_submitted():
    cluster = Cluster()
    rejection = OwnerRejection([NO_POLICY, "spec.parallelism: Invalid value"], spares_pod=False)
    response = cluster.check("gpu-4", rejection=rejection, owner=JOB, quota_namespace="home", replicas=2)

    assert format_rejection(response.stderr) == "; ".join(rejection.reasons)
    assert (cluster.dry_runs, cluster.replicas) == ([], [])
    assert read_admissions(cluster.raw)["gpu-4"].qos is None


def test_the_pod_of_a_partial_workload_runs_and_the_rejection_is_named():
    cluster = accept("gpu-4")
    assert cluster.check("gpu-4", rejection=OwnerRejection(["no name"], spares_pod=True), owner=JOB).exit_status == 0
    assert read_admissions(cluster.raw)["gpu-4"].remarks[-1].endswith("partial manifest: no name")


def test_an_accepted_workload_is_not_judged_again():
    cluster = accept("gpu-4")
    cluster.check("gpu-4", owner=JOB)
    assert [obj["kind"] for obj in cluster.dry_runs] == ["Pod", "Pod"]


@pytest.mark.parametrize(
    ("owner", "reason"), [(fail('The Job "" is invalid: no name'), "no name"), (respond("gpu-4"), "")]
)
def test_the_response_to_a_workload_that_an_earlier_release_stored_is_read(owner, reason):
    raw = {"admission-001.json": json.dumps(RECORDS["gpu-4"] | {"owner": asdict(owner)})}
    assert read_admissions(raw)["gpu-4"].owner_rejection == reason


def test_no_response_is_no_rejection():
    with pytest.raises(CommandError):
        Cluster(UNREACHABLE).check("gpu-4")


def test_the_original_is_judged_before_the_substituted_pod():
    cluster = accept("gpu-4")
    cluster.check("gpu-4", {"priorityClassName": "high", "priority": 7})
    assert [pod["spec"].get("nodeSelector") for pod in cluster.dry_runs] == [{"pool": "gpu"}, None]
    assert cluster.applied == ["PriorityClass"]


@pytest.mark.parametrize(
    ("fields", "difference"),
    [
        ({"status.qosClass": "BestEffort"}, "QoS class is BestEffort .* Burstable"),
        ({"spec.priority": 7}, "priority is 7 .* 0"),
        ({"spec.overhead": {"cpu": "1"}}, "overhead"),
        ({"spec.resources.limits.memory": "1Gi"}, "limits.memory of the pod .*1Gi .* 256Mi"),
        ({"spec.resources": ABSENT}, "requests.cpu of the pod .*unset .* 100m"),
        ({"spec.containers.0.resources.requests.cpu": "50m"}, "requests.cpu of app .*50m .* 100m"),
        ({"spec.containers.0.resources.limits.memory": "1Gi"}, "limits.memory of app .*1Gi .* unset"),
        ({"spec.initContainers.0.resources.limits": ABSENT}, "limits.memory of setup .*unset .* 32Mi"),
    ],
)
def test_a_pod_that_differs_from_the_original_is_not_measured(fields, difference):
    cluster = Cluster(respond("gpu-4"), respond("gpu-4", "substituted", fields))
    with pytest.raises(SubstitutionError, match=f"gpu-4.*{difference}"):
        cluster.check("gpu-4")
    assert "gpu-4" in read_admissions(cluster.raw)


def test_a_rejection_of_the_substituted_pod_is_an_error_of_the_lab():
    with pytest.raises(SubstitutionError, match="rejects it: exceeded quota"):
        Cluster(respond("gpu-4"), respond("large-2")).check("gpu-4")


def test_an_incomplete_substitution_is_an_error_unless_the_original_is_rejected():
    assert Cluster(respond("invalid-3")).check("invalid-3", {"volumes": ["malformed"]}).exit_status == 1
    with pytest.raises(SubstitutionError, match="errors remain: volumes"):
        accept("gpu-4").check("gpu-4", {"volumes": ["malformed"]})


@pytest.mark.parametrize(
    ("responses", "created", "error"),
    [
        ([UNREACHABLE], CREATED, CommandError),
        ([respond("web-1")], UNREACHABLE, CommandError),
        ([respond("web-1"), UNREACHABLE], CREATED, CommandError),
        ([respond("web-1"), replace(respond("web-1"), stdout='{"kind":')], CREATED, ParseError),
    ],
)
def test_a_failure_of_kubectl_is_not_a_rejection(responses, created, error):
    with pytest.raises(error):
        Cluster(*responses, created=created).check("web-1", quota_namespace="home", replicas=4)


@pytest.mark.parametrize("reason", ["status unknown for quota: budget", 'serviceaccount "default" not found'])
def test_a_namespace_that_is_not_ready_is_not_a_rejection(monkeypatch, reason):
    sleeps = []
    monkeypatch.setattr("time.sleep", sleeps.append)
    monkeypatch.setattr("time.monotonic", lambda: sum(sleeps))
    early = replace(respond("large-2"), stderr=respond("large-2").stderr.replace(QUOTA.format("500m"), reason))

    assert Cluster(early, *accept("web-1").responses).check("web-1").exit_status == 0
    with pytest.raises(WaitTimeout, match=f"namespace.*{reason}"):
        Cluster(*[early] * 1000).check("web-1")


@pytest.mark.parametrize(
    ("residents", "replicas", "namespace", "created"),
    [([], 4, "home", 4), (["other-1"], 999, "home", 200), ([], 0, "home", 0), (["web-1-1"], 4, "lab", 0)],
)
def test_the_original_and_its_replicas_are_admitted_once_in_their_quota_namespace(
    residents, replicas, namespace, created
):
    cluster = accept("web-1", residents=residents)
    cluster.check("web-1", {"nodeName": "node"}, quota_namespace="home", replicas=replicas)

    assert [pod["metadata"]["namespace"] for pod in cluster.dry_runs] == [namespace, "lab"]
    names = [(pod["metadata"]["namespace"], pod["metadata"]["name"]) for pod in cluster.replicas]
    assert names == [("home", f"web-1-{number}") for number in range(1, created + 1)]
    for pod in cluster.replicas:
        assert (pod["spec"]["schedulerName"], pod["spec"].get("nodeName")) == ("nobody", None)
        assert pod["spec"]["containers"] == SPECS["web"]["containers"]


@pytest.mark.parametrize(
    ("wanted", "created", "pattern"),
    [
        (4, CREATED, f"2 of 4 .*: {QUOTA.format('100m')}"),
        (3, replace(CREATED, stderr=CREATED.stderr.rpartition("Error from")[0]), "2 of 3 .*exceeded quota.*"),
        (2, replace(CREATED, exit_status=0, stderr=""), "2 of 2 replicas fit"),
        (999, replace(CREATED, exit_status=0, stderr=""), "2 of 999 .*no more were tried"),
        (1, replace(CREATED, exit_status=0, stderr="", stdout="pod/web-1-1\n"), ""),
        (1, replace(CREATED, stdout=""), "0 of 1 replicas fit: exceeded quota.*"),
    ],
)
def test_the_remarks_count_the_replicas_that_fit(wanted, created, pattern):
    cluster = accept("web-1", created=created)
    cluster.check("web-1", quota_namespace="home", replicas=wanted)
    remarks = read_admissions(cluster.raw)["web-1"].remarks
    assert re.fullmatch(pattern, "".join(remarks[1:]))


@pytest.mark.parametrize(
    ("stderr", "reason"),
    [
        (respond("large-2").stderr, QUOTA.format("500m")),
        (respond("web-1").stderr + respond("large-2").stderr, QUOTA.format("500m")),
        (
            respond("invalid-3").stderr,
            'spec.containers[0].resources.requests: Invalid value: "200m": must be less than or equal to cpu limit of '
            '100m; spec.containers[0].resources.requests: Invalid value: "2Mi": must be less than or equal to memory '
            "limit of 1Mi",
        ),
    ],
)
def test_a_rejection_is_reduced_to_its_reasons(stderr, reason):
    assert format_rejection(stderr) == reason


def test_stored_records_have_the_class_and_the_warnings():
    assert {name: (pod.qos, pod.warnings) for name, pod in read_admissions(RAW).items()} == {
        "web-1": ("Burstable", [DUPLICATE]),
        "large-2": (None, []),
        "invalid-3": (None, []),
        "gpu-4": ("Burstable", []),
    }


def test_the_last_record_of_a_pod_counts():
    rejected = RAW["admission-002.json"].replace("large-2", "web-1")
    raw = {"admission-010.json": rejected, **RAW, "other.json": RAW["admission-001.json"]}
    assert read_admissions(raw)["web-1"].qos is None


def test_an_accepted_pod_has_both_specs_and_its_rows():
    admissions = read_admissions(read_raw("tests/data/captures/timeline") | {"admission-9": RAW["admission-002.json"]})
    edited = admissions["scratch"].edited

    assert (edited.original["restartPolicy"], edited.substituted["restartPolicy"]) == ("Always", "Never")
    changed = [name for name, pod in admissions.items() if pod.edited and "restart-policy" in pod.edited.effects]
    assert changed == ["scratch"]
    assert admissions["large-2"].edited is None


def test_the_remarks_have_the_warnings_and_the_substitutions_are_grouped():
    admissions = read_admissions(RAW)
    assert re.fullmatch(f".*warning: {re.escape(DUPLICATE)}\n2 of 4 .*", "\n".join(admissions["web-1"].remarks))

    groups = group_substitutions({name: pod.substitutions for name, pod in admissions.items()})
    assert {title: [re.split(r":| \(", line)[0] for line in lines] for title, lines in groups.items()} == {
        "Substituted in all pods:": ["image and command", "defaults"],
        "Substituted in gpu-4:": ["placement", "devices"],
    }


@pytest.mark.parametrize(
    ("by_pod", "pattern"),
    [
        ({"a": ["x"]}, ".* a:\n  x"),
        ({"a": ["x"], "b": ["x"]}, ".* all pods:\n  x"),
        ({"a": ["x", "y"], "b": ["x", "y"], "c": []}, ".* a, b:\n  x\n  y"),
    ],
)
def test_substitutions_are_listed_under_their_pods(by_pod, pattern):
    assert re.fullmatch(pattern, "\n".join(format_substitutions(by_pod)))


@pytest.mark.parametrize(
    "fields",
    [{"pod": ABSENT}, {"original": None}, {"original.stdout": "{"}, {"original.stderr": None}, {"substitutions": None}],
)
def test_an_unreadable_record_is_skipped(fields):
    raw = dict(RAW)
    edit_json(raw, "admission-001.json", lambda record: set_fields(record, fields))
    cut("admission-002.json")(raw)
    raw["admission-003.json"] = ""
    assert list(read_admissions(raw)) == ["gpu-4"]
