"""`lab try --real-images` against an outside oracle: the same workloads under the controllers of a kept cluster.

It needs an idle machine. LAB_TEST_SEED selects other workloads.
"""

import itertools
import json
import os
import subprocess
import sys
import time

import pytest

from lab.core.model import combine_exit_codes
from lab.manifest.pods import make_pod_name
from lab.results.store import Store
from lab.workload_stages.watch.expectations import read_expectations
from lab.workload_stages.watch.outcome import Outcome, decide
from lab.workload_stages.watch.wording import describe_outcome
from labtools.tryout.rounds import parse_round
from tests.conftest import NEWEST
from tests.e2e.generated_workloads import HELM_HOOK, generate, list_context, list_volumes
from tests.helpers.engines import Engine
from tests.kubernetes.kept import build_pod, keep_cluster
from tests.labtools.manifests import load_workloads

pytestmark = [pytest.mark.e2e, pytest.mark.alone]

GROUPS = generate(int(os.environ.get("LAB_TEST_SEED", "1")), 40)
WORKLOADS = {workload["metadata"]["name"]: workload for group in GROUPS for workload in group}
BATCH = 8
SMALL_BATCH = 2
"""On a slow machine, the start of eight pods starves the node. The lab then advises fewer pods."""
ORACLE_S = 100
"""From the creation of a batch. The slowest pod is ready, or killed, about a minute after its start."""
STORAGE_S = 220
"""A stock kubelet starts to measure a pod's volumes within a minute, and repeats that within two."""
LAB = f"""
from lab.cli.main import start
from labtools.tryout import extension
extension.LIMIT_S = {ORACLE_S}
start()
"""
"""The lab waits for as long as the oracle does."""


def list_batches(groups=GROUPS, size=BATCH):
    remaining = iter(groups)
    while batch := list(itertools.islice(remaining, size)):
        yield list_names(itertools.chain.from_iterable(batch))


def list_names(workloads):
    return [workload["metadata"]["name"] for workload in workloads]


def is_undecided_by_starvation(assessment):
    return assessment.outcome is Outcome.UNKNOWN and any(indication.starvation for indication in assessment.indications)


def ask_the_lab(names, folder, cache, artifacts):
    """Return the outcome and the sentence for each workload."""
    folder.mkdir()
    manifest = folder / "workloads.json"
    items = []
    for name in names:
        workload = WORKLOADS[name]
        # Without a namespace, it would be placed in that of another workload's quota.
        items += [*list_context(workload), workload | {"metadata": {"namespace": "default"} | workload["metadata"]}]
    manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    flags = [f"--versions={NEWEST}", "--node-cpus=2", f"--results={folder / 'results'}"]
    environment = {**os.environ, "LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts), "COLUMNS": "80"}
    argv = [sys.executable, "-c", LAB, "try", str(manifest), "--real-images", *flags]
    result = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=900)
    print(result.stdout)
    (attempt,) = Store(folder / "results").attempts(quick=True)
    pods = parse_round(attempt.raw()).pods
    answers = {}
    codes = []
    for workload in load_workloads(str(manifest)):
        pod = pods[make_pod_name(workload)]
        assessment = decide(pod, read_expectations(workload))
        answers[workload.name] = (assessment, describe_outcome(pod, assessment))
        codes.append(assessment.exit_code)
    assert result.returncode == combine_exit_codes(codes), result.stderr
    return answers


def ask_the_cluster(names, cluster):
    """Return whether the news about each workload is good."""
    accepted = [name for name in names if submit(WORKLOADS[name], cluster)]
    has_storage_limit = "ephemeral-storage" in json.dumps([WORKLOADS[name] for name in names])
    time.sleep(STORAGE_S if has_storage_limit else ORACLE_S)
    # If the two disagree, this shows whether the cluster was only slow.
    print(cluster.kubectl("get", "pods,jobs", "-A"))
    objects = json.loads(cluster.kubectl("get", "pods,jobs,events", "-A", "-o", "json"))["items"]
    news = {name: name in accepted and is_good(name, objects, cluster) for name in names}
    cluster.kubectl("delete", "cronjobs,jobs,deployments,statefulsets,daemonsets,pods", "-A", "-l", "app")
    return news


def submit(workload, cluster):
    """Return whether the API server accepts a workload."""
    if context := [*list_context(workload), *list_volumes(workload)]:
        cluster.apply(*context)
    result = cluster.try_kubectl("apply", "-f", "-", stdin=json.dumps(workload))
    if result.returncode:
        assert "is invalid" in result.stderr
        return False
    if workload["kind"] == "CronJob":
        name = workload["metadata"]["name"]
        cluster.kubectl("create", "job", name, f"--from=cronjob/{name}")
    if HELM_HOOK in workload["metadata"].get("annotations", {}):
        job = f"job/{workload['metadata']['name']}"
        cluster.kubectl(
            "wait", "--for=condition=Complete", job, "-n", workload["metadata"]["namespace"], "--timeout=90s"
        )
    return True


def has_failed_container(pod, objects):
    """Return whether the kubelet has restarted a container, or killed it after its postStart hook failed.

    Here, the lab is stricter than a controller: its manual calls both a failure, even if the pod then completes.
    """
    statuses = pod["status"].get("initContainerStatuses", []) + pod["status"].get("containerStatuses", [])
    events = [obj for obj in objects if obj["kind"] == "Event"]
    reasons = {event["reason"] for event in events if event["involvedObject"].get("uid") == pod["metadata"]["uid"]}
    return any(status["restartCount"] for status in statuses) or reasons >= {"FailedPostStartHook", "Killing"}


def is_good(name, objects, cluster):
    pods = [obj for obj in objects if obj["kind"] == "Pod" and obj["metadata"]["labels"].get("app") == name]
    if any(has_failed_container(pod, objects) for pod in pods):
        return False
    kind = WORKLOADS[name]["kind"]
    if kind == "Pod":
        is_server = pods[0]["spec"]["restartPolicy"] == "Always"
        return has_condition(pods[0], "Ready") if is_server else pods[0]["status"]["phase"] == "Succeeded"
    if kind in ("Job", "CronJob"):
        (job,) = [obj for obj in objects if obj["kind"] == "Job" and obj["metadata"]["name"] == name]
        return has_condition(job, "Complete")
    namespace = WORKLOADS[name]["metadata"].get("namespace", "default")
    return cluster.try_kubectl("rollout", "status", f"{kind}/{name}", "-n", namespace, "--timeout=2s").returncode == 0


def has_condition(obj, name):
    return any(item["type"] == name and item["status"] == "True" for item in obj["status"].get("conditions", ()))


def collect_answers(cache, artifacts, folder):
    answers = {}
    for batch in list_batches():
        answers |= ask_the_lab(batch, folder / batch[0], cache, artifacts)
    starved = {name for name, (assessment, _) in answers.items() if is_undecided_by_starvation(assessment)}
    for batch in list_batches([group for group in GROUPS if starved.intersection(list_names(group))], SMALL_BATCH):
        answers |= ask_the_lab(batch, folder / f"{batch[0]}-again", cache, artifacts)
    return answers


def collect_news(cache, artifacts, folder):
    (folder / "idle.json").write_text(json.dumps(build_pod("idle")))
    news = {}
    with keep_cluster(Engine(), cache, artifacts, str(folder / "idle.json"), "--node-cpus=2") as cluster:
        for batch in list_batches():
            news |= ask_the_cluster(batch, cluster)
    return news


def test_the_lab_never_contradicts_the_controllers(cache, artifacts, tmp_path):
    """No generated workload depends on its peers, so every doubt is needless."""
    answers = collect_answers(cache, artifacts, tmp_path)
    news = collect_news(cache, artifacts, tmp_path)

    errors = {"false good news": [], "false alarms": [], "needless doubt": []}
    for name, (assessment, sentence) in answers.items():
        print(name, WORKLOADS[name]["kind"], "good" if news[name] else "bad", assessment.outcome.name, sentence)
        if assessment.outcome is Outcome.UNKNOWN:
            errors["needless doubt"].append(name)
        elif assessment.is_good != news[name]:
            errors["false good news" if assessment.is_good else "false alarms"].append(name)
    print(f"Of {len(WORKLOADS)} workloads: {errors}")
    assert errors["false good news"] == []
    assert errors["false alarms"] == []
    assert len(errors["needless doubt"]) <= 0.1 * len(WORKLOADS)
    assert 0.2 <= sum(news.values()) / len(WORKLOADS) <= 0.8
