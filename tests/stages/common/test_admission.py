"""The comparison of the original and the substituted pod."""

import json
from unittest.mock import Mock

import pytest

from lab.experiment.cases import Case
from lab.experiment.substitution.table import substitute
from lab.nodes.host import Completed
from lab.stages.common import admission

REJECTED = Completed(exit_status=1, stdout="", stderr='The Pod "web" is invalid: spec.x: Forbidden', seconds=0)


def admitted(qos="Burstable", overhead=None, requests=(), **limits):
    resources = {"requests": dict(requests), "limits": {"cpu": "1", **limits}}
    spec = {"overhead": overhead, "containers": [{"name": "a", "resources": resources}]}
    pod = json.dumps({"spec": spec, "status": {"qosClass": qos}})
    return Completed(exit_status=0, stdout=pod, stderr="Warning: odd\n", seconds=0)


def check(*responses, **spec):
    saved, pod = [], substitute(Case(name="web", spec={"containers": [{"name": "a"}], **spec}), ["sleep"], {}, False)
    response = admission.check(Mock(call=Mock(side_effect=responses)), pod, Case(), saved.append)
    return response, admission.list_notes({"admission-001.json": saved[0]}, {})


@pytest.mark.parametrize(
    ("substituted", "reason"),
    [
        (admitted("BestEffort"), "the QoS class is BestEffort instead of Burstable"),
        (admitted(memory="1Gi"), "limits.memory of a is 1Gi instead of unset"),
        (admitted(requests={"cpu": "1"}), "requests.cpu of a is 1 instead of unset"),
        (admitted(overhead={"cpu": "1"}), "overhead"),
        (REJECTED, "rejects it: spec.x: Forbidden"),
    ],
)
def test_a_pod_that_differs_from_the_original_is_not_measured(substituted, reason):
    with pytest.raises(admission.SubstitutionError, match=reason):
        check(admitted(), substituted)


def test_the_rejection_of_the_original_is_the_answer():
    assert check(REJECTED, volumes=["malformed"])[0] == REJECTED


def test_an_incomplete_substitution_is_not_measured():
    with pytest.raises(admission.SubstitutionError, match="errors remain: volumes"):
        check(admitted(), admitted(), volumes=["malformed"])


def test_warnings_and_substitutions_are_stored():
    _, notes = check(admitted(**{"example.com/gpu": "1"}), admitted(), nodeSelector={"a": "b"})
    assert notes[0] == "web: API server warning: odd"
    assert notes[-1].startswith("Substituted in web: placement (nodeSelector)")


@pytest.mark.parametrize("text", ["", "[]", "{}", '{"pod": "web", "original": {"exit_status": 0, "stdout": "{"}}'])
def test_an_unreadable_record_does_not_prevent_the_summary(text):
    assert admission.list_notes({"admission-001.json": text}, {}) == []


@pytest.mark.parametrize(("residents", "namespace"), [([], "home"), ([{"metadata": {"name": "web-1"}}], "lab")])
def test_the_original_and_its_replicas_are_admitted_once_in_their_home_namespace(residents, namespace):
    case = Case(name="web", spec={"containers": [{"name": "a"}], "nodeName": "n"}, home="home", replicas=4)
    error = 'Error from server (Forbidden): pods "web-3" is forbidden: exceeded quota: budget\n'
    created = Completed(exit_status=1, stdout="pod/web-1\npod/web-2\n", stderr=error * 2, seconds=0)
    kubectl = Mock(call=Mock(return_value=admitted()), create=Mock(return_value=created))
    kubectl.get.return_value, saved = {"items": residents}, []

    admission.check(kubectl, substitute(case, ["sleep"], {}, False), case, saved.append)

    pods = [json.loads(call.kwargs["stdin"]) for call in kubectl.call.call_args_list]
    assert [pod["metadata"]["namespace"] for pod in pods] == [namespace, "lab"]
    remarks = admission.read_admissions({"admission-001.json": saved[0]})["web"].remarks
    assert remarks[1:] == ([] if residents else ["2 of 4 replicas fit: exceeded quota: budget"])
    for call in kubectl.create.call_args_list:
        specs = [item["spec"] for item in json.loads(call.args[0])["items"]]
        assert [(spec["schedulerName"], spec.get("nodeName")) for spec in specs] == [("nobody", None)] * 4
