"""Stand-ins for the API servers, which would otherwise be downloaded or built."""

from labtools.check.discovery import Discovery
from labtools.check.planning import plan_questions
from labtools.check.rendering import render_charts
from labtools.check.results import Exchange
from labtools.check.server_answers import ServerAnswer


def build_discovery(version):
    """Return what a server of this version answers if it has only Pods and the PodDisruptionBudgets of policy/v1."""
    policy = {"groupVersion": "policy/v1", "version": "v1"}
    documents = {
        "/version": {"major": "1", "minor": version.split(".")[1], "gitVersion": version},
        "/api": {"kind": "APIVersions", "versions": ["v1"]},
        "/apis": {
            "kind": "APIGroupList",
            "groups": [{"name": "policy", "versions": [policy], "preferredVersion": policy}],
        },
    }
    for path, name, kind in (("/api/v1", "v1", "Pod"), ("/apis/policy/v1", "policy/v1", "PodDisruptionBudget")):
        resource = {"name": f"{kind.lower()}s", "kind": kind, "namespaced": True, "verbs": ["get"]}
        documents[path] = {"kind": "APIResourceList", "groupVersion": name, "resources": [resource]}
    return Discovery(documents)


def build_exchange(source, cell, answer):
    """Return the exchange with a server that gives ``answer(submission)``."""
    questions = plan_questions(source, render_charts(source, build_discovery(cell.version)))
    return Exchange(questions=questions, answers={entry.key: answer(entry) for entry in questions.submissions})


def accept_objects(servers, cells, source):
    """Replace ``Servers._ask_together``."""
    return {cell: build_exchange(source, cell, lambda entry: ServerAnswer(status=201)) for cell in cells}
