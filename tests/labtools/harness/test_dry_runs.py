"""The dry runs of `lab try` against a real API server, with kubectl as the oracle."""

# The parameter `server` is the imported fixture.

import json
import re

import pytest
import yaml
from msgspec import structs

from lab.core.model import UsageError
from lab.experiment.namespaces import set_namespace
from lab.preparation.submission import admission
from lab.preparation.submission.quota_trial import sort_by_turn
from lab.stages.common.admissions.requests import format_rejection
from labtools.check.discovery import Discovery
from labtools.check.planning import plan_questions
from labtools.check.submitting import submit
from labtools.tryout import adhoc
from labtools.tryout.judged import VersionAnswers
from tests.helpers.api_servers import CELLS, select_servers, server  # noqa: F401
from tests.labtools.manifests import keep_input, load_workloads, parse_workloads

UNGATED = [cell for cell in CELLS if len(cell) == 1]
SERVERS = select_servers([UNGATED[0], UNGATED[-1]])
"""The oldest and the newest version. The gates of the other cells affect only pod-level resources."""

pytestmark = [pytest.mark.exhaustive, pytest.mark.parametrize("server", SERVERS, indirect=True)]

SPELLINGS = (
    "7", "+7", "-7", "0", "-0", "1.0", "1.", "+1.0", "-1.0", "0.0", "-0.0", "0.5", ".5", "+.5", "5.e2", "1.10", "1e3",
    "1E3", "1e+3", "1e-3", "1e-7", "2.592e+06", "1.00065e+09", "10e-1", "1e21", "1e20", "1e999", "1_000", "1_0.0",
    "1__0", "010", "089", "00.5", "0o17", "0x1F", "-0x1f", "0b11", "1:30", "1.2.3", "1e", "1e3.0", ".", "2147483648",
    "9007199254740993", "1234567890123456789", "9223372036854775807", "9223372036854775808",
    "123456789012345678901234", '"1.0"', "'1e3'", "!!float 1", "!!int '3'", "!!str 1.0",
)  # fmt: skip
JSON_SPELLINGS = ("7", "1.0", "0.5", "2.592e+06", "1E3", "-0.0", '"1.0"')
FIELDS = (
    {"metadata": {"labels": {"version": "NUMBER"}}},
    {"container": {"env": [{"name": "RATE", "value": "NUMBER"}]}},
    {"container": {"resources": {"limits": {"example.com/units": "NUMBER"}}}},
    {"container": {"resources": {"requests": {"cpu": "NUMBER"}}}},
    {"container": {"readinessProbe": {"tcpSocket": {"port": "NUMBER"}}}},
    {"spec": {"terminationGracePeriodSeconds": "NUMBER"}},
)
LABELS = {"app": "web"}


def build(kind, name, fields=None, **settings):
    fields = fields or {}
    spec = {"containers": [{"name": "c", "image": "c", **fields.get("container", {})}], **fields.get("spec", {})}
    metadata = fields.get("metadata", {})
    if kind == "Pod":
        return {"apiVersion": "v1", "kind": kind, "metadata": {"name": name, **metadata}, "spec": spec}
    if kind == "Job":
        template = {"metadata": metadata, "spec": {"restartPolicy": "Never", **spec}}
        outer = {"apiVersion": "batch/v1", "spec": {"template": template, **settings}}
    else:
        template = {"metadata": {"labels": LABELS | metadata.get("labels", {})}, "spec": spec}
        outer = {"apiVersion": "apps/v1", "spec": {"selector": {"matchLabels": LABELS}, "template": template}}
        outer["spec"] |= settings
    return {"kind": kind, "metadata": {"name": name}, **outer}


def generate(kind, spellings, dump):
    """Return the text of a workload for each spelling in each field, by name."""
    variants = [(fields, {}) for fields in FIELDS]
    if kind == "Deployment":
        variants.append(({}, {"minReadySeconds": "NUMBER"}))
    texts = {}
    for spelling in spellings:
        for fields, settings in variants:
            name = f"w{len(texts)}"
            texts[name] = re.sub('"?NUMBER"?', spelling, dump(build(kind, name, fields, **settings)))
    return texts


def ask_kubectl(api_server, text):
    """Return the objects that the API server accepts from kubectl, by name."""
    args = ("create", "--dry-run=server", "-n", "default", "-o", "jsonpath={@}{'\\n'}", "-f", "-")
    result = api_server.kubectl.call(*args, stdin=text, check=False, timeout_s=180)
    return {obj["metadata"]["name"]: obj for obj in map(json.loads, result.stdout.splitlines())}


def ask_as_the_lab(api_server, text, folder):
    """Return the object that the API server accepts from the lab, or None."""
    try:
        experiment = adhoc.build_experiment(parse_workloads(text, "input"), folder)
    except UsageError:
        return None
    (name,) = experiment.pods
    if owner := experiment.cases[name].owner:
        path = "/apis/apps/v1/namespaces/default/deployments?dryRun=All&fieldValidation=Strict"
        status, answer = api_server.post(path, owner)
    else:
        status, answer = api_server.dry_run("default", set_namespace(experiment.substitute(name).original, ""))
    return answer if status == 201 else None


def select_values(obj):
    """Leave out what differs between two requests: the lab's label, and the name of the token's volume."""
    if obj is None:
        return None
    version = obj["metadata"].get("labels", {}).get("version")
    return version, re.sub(r"kube-api-access-\w+", "", json.dumps(obj["spec"], sort_keys=True))


@pytest.mark.parametrize("kind", ["Deployment", "Pod"])
@pytest.mark.parametrize(
    ("spellings", "dump", "separator"),
    [(SPELLINGS, yaml.safe_dump, "---\n"), (JSON_SPELLINGS, json.dumps, "\n")],
    ids=["yaml", "json"],
)
def test_every_spelling_of_a_number_is_sent_as_kubectl_sends_it(server, tmp_path, kind, spellings, dump, separator):
    server.make_namespace("default")
    texts = generate(kind, spellings, dump)
    accepted = ask_kubectl(server, separator.join(texts.values()))

    assert 0.2 < len(accepted) / len(texts) < 0.8
    different = []
    for name, text in texts.items():
        if select_values(ask_as_the_lab(server, text, tmp_path)) != select_values(accepted.get(name)):
            different.append(text)
    assert different == []


@pytest.mark.parametrize("spelling", [".inf", "-.Inf", ".nan"])
def test_a_number_that_json_lacks_is_refused_as_by_kubectl(server, tmp_path, spelling):
    text = generate("Deployment", [spelling], yaml.safe_dump)["w1"]
    assert ask_kubectl(server, text) == {}
    with pytest.raises(UsageError, match="put it in quotes"):
        adhoc.build_experiment(parse_workloads(text, "input"), tmp_path)


def check_objects(api_server, folder, text):
    """Return the answers of the check that precedes the pods."""
    (folder / "input.yaml").write_text(text)
    source = keep_input(folder / "input.yaml")
    submissions = plan_questions(source).submissions
    return VersionAnswers(submit(api_server.kubectl, Discovery.read(api_server.kubectl), submissions))


def admit(api_server, folder, objects, hard):
    """Submit workloads under a quota in a new namespace. Return the rejection and the admitted pods of each."""
    quota = {"apiVersion": "v1", "kind": "ResourceQuota", "metadata": {"name": "budget"}, "spec": {"hard": hard}}
    text = yaml.safe_dump_all([quota, *objects])
    (folder / "input.yaml").write_text(text)
    workloads = load_workloads(str(folder / "input.yaml"))
    experiment = adhoc.build_experiment(workloads, folder)
    check_objects(api_server, folder, text).hand_over(api_server.cell, experiment, workloads)
    namespace = re.sub("[^a-z0-9]", "", folder.name)
    for name in ("lab", namespace):
        api_server.make_namespace(name)
    api_server.make(f"/api/v1/namespaces/{namespace}/resourcequotas", quota)
    api_server.wait_for(f"/api/v1/namespaces/{namespace}/resourcequotas/budget", "status", "used")
    answers = {}
    for name in sort_by_turn(experiment.pods, experiment):
        case = structs.replace(experiment.cases[name], quota_namespace=namespace)
        records = []
        rejection = case.rejections.get(api_server.cell.version)
        response = admission.check(api_server.kubectl, experiment.substitute(name), case, records.append, rejection)
        if response.exit_status:
            answers[name] = format_rejection(response.stderr)
        else:
            replicas = json.loads(records[0])["replicas"]
            answers[name] = f"{replicas['admitted']} admitted {replicas['rejection']}"
    return [answers[name] for name in experiment.pods]


def build_set(storage, replicas, mode="ReadWriteOnce"):
    spec = {"accessModes": [mode], "resources": {"requests": {"storage": storage}}}
    return build(
        "StatefulSet", "db", replicas=replicas, volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": spec}]
    )


JOB = build("Job", "migrate", parallelism=2)
WEB = build("Deployment", "web", replicas=3)
HOOK = JOB | {"metadata": {"name": "hook", "annotations": {"helm.sh/hook": "pre-install"}}}
CRON = JOB | {"kind": "CronJob", "spec": {"schedule": "0 3 * * *", "jobTemplate": {"spec": JOB["spec"]}}}
STORAGE = {"requests.storage": "5Gi"}
PODS = {"pods": "3"}


@pytest.mark.parametrize(
    ("objects", "hard", "patterns"),
    [
        ([JOB, WEB], PODS, ["2 admitted $", "3 admitted $"]),
        ([JOB, WEB], {"count/pods": "3"}, ["2 admitted $", "1 admitted exceeded quota"]),
        ([WEB, HOOK], PODS, ["3 admitted $", "2 admitted $"]),
        ([CRON, WEB], PODS, ["exceeded quota", "3 admitted $"]),
        ([build_set("8Gi", 1)], STORAGE, ["its claim data: exceeded quota.*requests.storage=8Gi"]),
        ([build_set("2Gi", 3)], STORAGE, ["2 admitted its claim data: exceeded quota"]),
        ([build_set("1Gi", 4)], STORAGE | PODS, ["3 admitted exceeded quota.*pods=1"]),
        ([build_set("1Gi", 1, "Sometimes")], STORAGE, [".*accessModes: Unsupported value"]),
        ([build("StatefulSet", "a" * 52), build("StatefulSet", "a" * 56)], PODS, ["1 admitted $", "metadata.labels"]),
        ([CRON | {"spec": CRON["spec"] | {"schedule": "0 0 3 * * *"}}], PODS, [r'.*"0 0 3 \* \* \*"']),
        ([WEB | {"apiVersion": "extensions/v1beta1"}], PODS, ['no matches for kind "Deployment" in version']),
    ],
)
def test_what_controllers_submit_is_judged(server, tmp_path_factory, objects, hard, patterns):
    answers = admit(server, tmp_path_factory.mktemp("quota"), objects, hard)
    for pattern, answer in zip(patterns, answers, strict=True):
        assert re.match(pattern, answer)
