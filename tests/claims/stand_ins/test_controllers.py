"""A doubt begins when a controller or a default kubelet would have acted, and not before."""

import json
from dataclasses import replace

import pytest

from lab.claims.language import Claim
from lab.claims.stand_ins.planned import plan_stand_ins
from lab.claims.stand_ins.stored import find_stand_in_doubts
from lab.claims.walk import Walk
from lab.core.model import Judgement, Verdict, describe_doubts
from lab.core.reads import Read
from lab.parsers.kubelet_log import find_pressure_s
from lab.runner.claim_check import list_warnings
from lab.stages import by_name
from lab.stages.common.cluster_state import read_state
from lab.workload_stages.steps.states import is_short_of_disk
from tests.claims.stand_ins.measured import KEPT_CLUSTER, format_steps
from tests.helpers.replicated_workloads import build_deployment, build_quota, load

STAGE = by_name["steps"]
START_S = 1000.0
EVICTED = {"phase": "Failed", "is_failing": True, "has_ended": True, "ended_s": START_S + 10}
SUCCEEDED = {**EVICTED, "phase": "Succeeded", "is_failing": False}
GONE = {"has_ended": True, "is_stopping": True}
PREEMPTED = {**GONE, "is_preempted": True}
PENDING = {"phase": "Pending", "is_on_node": False}
PRESSED = {"conditions": {"MemoryPressure"}, "pressure_seen_s": {"MemoryPressure": START_S}}


def build_job(name="web", policy="Never", cpu="10m", **fields):
    template = build_deployment(name, spec={"restartPolicy": policy}, cpu=cpu)["spec"]["template"]
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": name},
        "spec": {"template": template, **fields},
    }


def build_cron_job(job, **fields):
    return job | {"kind": "CronJob", "spec": {"schedule": "* * * * *", "jobTemplate": {"spec": job["spec"]}, **fields}}


def build_object(api_version, kind, name, **spec):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, "spec": spec}


def set_fields(workload, **fields):
    return workload | {"spec": workload["spec"] | fields}


def build_claim(expression):
    return Claim(id="c", stage="steps", title="T", when="True", predict=expression, falsify="False", line=1)


TEMPLATE = build_deployment("web")["spec"]["template"]
OVER_QUOTA = "exceeded quota: team, requested: pods=1, used: pods=1, limited: pods=1"
WAIT = 'wait = "20 s"'
RESIZE = 'resize = { pod = "web", requests = { cpu = "1100m" } }'
ONE_POD = format_steps('apply = "web"', WAIT, WAIT)


@pytest.fixture
def doubt(tmp_path):
    """Return the reason why a claim is UNKNOWN after a run that went as planned, apart from some changes.

    ``pods`` has the changes of a pod from a step on, by ``STEP.POD``, and ``node`` those of one step's state.
    """

    def doubt(expression, objects, cases=ONE_POD, pods=(), node=(), refused=()):
        planned = plan_stand_ins(STAGE, load(tmp_path, objects, cases), has_article_threshold=False)
        states = {}
        changes = {}
        for number, (step, state) in enumerate(planned.read_states().items()):
            changes |= {key[2:]: fields for key, fields in dict(pods).items() if key[0] == step}
            measured = {
                name: replace(pod, **{"phase": "Running", "created_s": START_S} | changes.get(name, {}))
                for name, pod in state.pods.items()
            }
            fields = {"time_s": START_S + 20 * number, "conditions": set(), "pressure_seen_s": {}}
            fields["allocatable"] = {**state.allocatable, "pods": 110}
            measured = {name: pod for name, pod in measured.items() if name not in refused}
            states[step] = replace(state, pods=measured, **fields | dict(node).get(step, {}))
        claim = build_claim(expression)
        reads = Walk(claim, STAGE.record.describe({})).reads
        held = Judgement(claim="c", claim_digest="", verdict=Verdict.HELD, reason="", reads=tuple(reads))
        stand_ins = replace(planned, read_states=lambda: states)
        return describe_doubts(find_stand_in_doubts(held, claim, reads, stand_ins, ["steps"]))

    return doubt


@pytest.mark.parametrize(
    ("expression", "is_decided"),
    [
        ("'web' in steps.a.pods", False),
        ("'web' in steps.b.evicted", False),
        ("steps.b.pods.web.phase == 'Running'", False),
        ("steps.c.pods.web.phase == 'Failed'", False),
        ("steps.c.pods.web.reason == 'Evicted'", False),
        ("steps.c.pods.web.containers.app.exit_code == 137", False),
        ("steps.c.pods.web.qos == 'BestEffort'", False),
        ("'web' in steps.b.pods", True),
        ("steps.c.pods.web.phase == 'Running'", True),
        ("steps.c.pods.web.ready", True),
    ],
)
def test_the_end_of_a_replaced_pod_stays_a_fact(doubt, expression, is_decided):
    reason = doubt(expression, [build_deployment("web")], pods={"b.web": EVICTED})
    assert ("another pod of web" in reason and KEPT_CLUSTER in reason) == is_decided


@pytest.mark.parametrize(
    ("workload", "state", "cause"),
    [
        (build_deployment("web"), {"restarts": 9}, ""),
        (build_deployment("web"), PREEMPTED, "another pod"),
        (build_object("apps/v1", "DaemonSet", "web", template=TEMPLATE), EVICTED, "another pod"),
        (build_deployment("web") | {"apiVersion": "argoproj.io/v1alpha1", "kind": "Rollout"}, EVICTED, "another pod"),
        (build_deployment("web", 0), {}, "`replicas: 0`"),
        (set_fields(build_deployment("web"), paused=True), {}, "`paused`"),
        (set_fields(build_deployment("web"), paused=False, minReadySeconds=5), {}, ""),
        (set_fields(build_deployment("web"), hibernate=True), {}, "does not know what `hibernate`"),
        (build_job(backoffLimit=3, activeDeadlineSeconds=15, ttlSecondsAfterFinished=100), SUCCEEDED, ""),
        (build_job(activeDeadlineSeconds=41), {}, ""),
        (build_job(activeDeadlineSeconds=40), {}, "`activeDeadlineSeconds`"),
        (build_job(activeDeadlineSeconds=5), SUCCEEDED, "`activeDeadlineSeconds`"),
        (build_job(backoffLimit=0), EVICTED, ""),
        (build_job(), EVICTED, "another pod"),
        (build_job(backoffLimit=0, podFailurePolicy={"rules": [{"action": "Ignore"}]}), EVICTED, "another pod"),
        (build_job(backoffLimitPerIndex=0), EVICTED, ""),
        (build_job(policy="OnFailure"), {"restarts": 5}, ""),
        (build_job(policy="OnFailure"), {"restarts": 6}, "`backoffLimit`"),
        (build_job(policy="OnFailure", parallelism=2), {"restarts": 3}, "`backoffLimit`"),
        (build_job(policy="OnFailure", backoffLimit=0), {}, ""),
        (build_job(completions=2), SUCCEEDED, "another pod"),
        (build_job(completions=2), {}, ""),
        (build_job(ttlSecondsAfterFinished=30), SUCCEEDED, "after its end"),
        (build_job(suspend=True), {}, "`suspend`"),
        (build_job(managedBy="example.com/queue"), {}, "`managedBy`"),
        (build_cron_job(build_job()), SUCCEEDED, ""),
        (build_cron_job(build_job(), suspend=True), {}, "`suspend`"),
        (build_cron_job(build_job(activeDeadlineSeconds=30)), {}, "`activeDeadlineSeconds`"),
        (build_cron_job(build_job(), successfulJobsHistoryLimit=0), SUCCEEDED, "after its end"),
        (build_cron_job(build_job(), failedJobsHistoryLimit=0), SUCCEEDED, ""),
    ],
)
def test_a_field_decides_whether_a_pod_exists_only_once_its_controller_would_act(doubt, workload, state, cause):
    reason = doubt("'web' in steps.c.pods", [workload], pods={"b.web": state})
    assert cause in reason
    assert bool(reason) == bool(cause)


def test_a_step_that_deletes_a_workload_ends_the_doubt(doubt):
    cases = format_steps('apply = "web"', WAIT, 'delete = "web"', WAIT)
    for step in "cd":
        assert doubt(f"'web' in steps.{step}.pods", [build_deployment("web")], cases) == ""
        assert doubt(f"'web' in steps.{step}.pods", [build_job(suspend=True)], cases) == ""


@pytest.mark.parametrize(
    ("message", "action", "is_decided"),
    [
        (OVER_QUOTA, 'delete = "web"', True),
        (OVER_QUOTA, WAIT, False),
        (OVER_QUOTA, RESIZE, True),
        (OVER_QUOTA, 'delete = ["web", "late"]', False),
        ("violates PodSecurity", 'delete = "web"', False),
        ("violates PodSecurity", 'patch = { object = "namespace/lab", body = {} }', True),
    ],
)
def test_a_refused_pod_is_submitted_again_once_the_cause_can_have_ended(doubt, message, action, is_decided):
    objects = [build_deployment("web"), build_deployment("late")]
    cases = format_steps('apply = "web"', 'apply = "late"', action)
    node = {"b": {"is_refused": True, "message": message}}
    assert doubt("'late' in steps.b.pods", objects, cases, node=node, refused=["late"]) == ""
    assert ("late again" in doubt("'late' in steps.c.pods", objects, cases, node=node, refused=["late"])) == is_decided


@pytest.mark.parametrize(
    "action", ['apply = "team"', 'delete = "team"', 'patch = { object = "resourcequota/team", body = {} }']
)
@pytest.mark.parametrize("has_no_effect", [True, False])
def test_a_step_that_is_refused_whole_does_not_end_the_cause_of_a_refusal(doubt, action, has_no_effect):
    quota = build_object("v1", "ResourceQuota", "team", hard={"pods": "5"})
    cases = format_steps('apply = "web"', action, WAIT)
    node = {
        "a": {"is_refused": True, "message": "violates PodSecurity"},
        "b": {"is_refused": True, "has_no_effect": has_no_effect},
    }
    reason = doubt("'web' in steps.c.pods", [build_deployment("web"), quota], cases, node=node, refused=["web"])
    assert ("web again" in reason) != has_no_effect


@pytest.mark.parametrize(
    ("names", "is_decided"), [('["web", "team"]', True), ('["team", "web"]', False), ('["web", "db"]', False)]
)
def test_an_object_that_follows_a_refused_pod_in_its_step_can_end_the_cause(doubt, names, is_decided):
    objects = [build_deployment("web"), build_deployment("db"), build_object("v1", "LimitRange", "team")]
    node = {"a": {"is_refused": True, "message": "must specify limits.cpu"}}
    reason = doubt("'web' in steps.a.pods", objects, format_steps(f"apply = {names}"), node=node, refused=["web"])
    assert ("web again" in reason) == is_decided


def patch_quota(body, kind="merge"):
    return f"patch = {{ object = 'quota/team', type = '{kind}', body = '{json.dumps(body)}' }}"


@pytest.mark.parametrize(
    ("written", "action", "is_decided"),
    [
        ("2", WAIT, False),
        ("2", patch_quota({"spec": {"hard": {"requests.cpu": "1"}}}), True),
        ("2", patch_quota([{"op": "replace", "path": "/spec/hard/requests.cpu", "value": "1"}], "json"), True),
        ("2", patch_quota([{"op": "replace", "path": "/spec/hard", "value": {"pods": 2}}], "json"), True),
        ("2", patch_quota({"spec": {"hard": {"requests.cpu": "much"}}}), False),
        ("1", WAIT, True),
        ("1", patch_quota({"spec": {"hard": {"requests.cpu": "1300m"}}}), True),
        ("1", patch_quota({"spec": {"hard": {"requests.cpu": "2"}}}), False),
        ("1", patch_quota({"spec": {"hard": {"requests.cpu": None}}}), False),
    ],
)
def test_replicas_count_against_the_patched_limits_of_a_quota(doubt, written, action, is_decided):
    quota = build_object("v1", "ResourceQuota", "team", hard={"requests.cpu": written})
    objects = [build_deployment("web", 2, cpu="600m"), build_deployment("small", cpu="200m"), quota]
    cases = format_steps('apply = "web"', 'apply = "team"', action, 'apply = "small"')
    assert bool(doubt("steps.d.answer", objects, cases)) == is_decided


@pytest.mark.parametrize(("action", "is_decided"), [(WAIT, False), (RESIZE, True)])
def test_the_replicas_beside_a_resized_pod_can_be_smaller_and_fit(doubt, action, is_decided):
    objects = [build_deployment("web", 3, cpu="1100m"), build_deployment("small", cpu="400m")]
    cases = format_steps('apply = "web"', action, 'apply = "small"')
    assert bool(doubt("steps.c.pods.small.phase", objects, cases)) == is_decided


@pytest.mark.parametrize(
    ("policy", "code", "is_failing"), [("Never", 137, True), ("Never", 0, False), ("Always", 137, False)]
)
def test_a_pod_fails_before_its_phase_says_so(policy, code, is_failing):
    container = {"name": "app", "restartCount": 0, "state": {"terminated": {"exitCode": code, "containerID": "c://1"}}}
    pod = {
        "metadata": {"name": "web", "namespace": "lab", "uid": "1"},
        "spec": {"restartPolicy": policy, "containers": [{"name": "app"}]},
        "status": {"phase": "Running", "containerStatuses": [container]},
    }
    assert read_state(json.dumps({"items": [pod]})).pods["web"].is_failing == is_failing


def test_a_pod_that_loses_its_label_is_replaced(doubt):
    cases = format_steps('apply = "web"', 'patch = { pod = "web", body = {} }')
    assert doubt("'web' in steps.b.pods", [build_deployment("web")], cases, {"b.web": {"labels": {}}})
    assert not doubt("'web' in steps.b.pods", [build_deployment("web")], cases)


@pytest.mark.parametrize(("replicas", "pods", "is_decided"), [(1, 2, True), (1, 3, False), (2, 3, True), (2, 4, False)])
def test_a_pod_that_loses_its_label_takes_room_beside_its_replacement(doubt, replicas, pods, is_decided):
    cases = format_steps('apply = "web"', 'patch = { pod = "web", body = {} }', 'apply = "late"')
    objects = [build_deployment("web", replicas), build_deployment("late"), build_quota({"pods": str(pods)})]
    assert bool(doubt("steps.c.answer", objects, cases, {"b.web": {"labels": {}}})) == is_decided


@pytest.mark.parametrize(("step", "is_decided"), [("b", False), ("c", True)])
def test_a_job_that_was_cleaned_up_has_no_phase_in_later_steps(doubt, step, is_decided):
    job = build_job(ttlSecondsAfterFinished=0)
    reason = doubt(f"steps.{step}.pods.web.phase == 'Succeeded'", [job], pods={"b.web": SUCCEEDED})
    assert ("after its end" in reason) == is_decided


@pytest.mark.parametrize(("cpu", "is_decided"), [("500m", False), ("1200m", True)])
def test_a_replacement_decides_only_a_pod_that_would_not_fit_beside_it(doubt, cpu, is_decided):
    objects = [build_deployment("web", cpu="1200m"), build_deployment("late", cpu=cpu)]
    cases = format_steps('apply = "web"', WAIT, 'apply = "late"')
    assert bool(doubt("steps.c.pods.late.phase", objects, cases, {"b.web": EVICTED})) == is_decided
    objects = [build_deployment("web"), build_deployment("late"), build_quota({"pods": "1" if is_decided else "2"})]
    assert bool(doubt("steps.c.answer", objects, cases, {"b.web": EVICTED})) == is_decided


def test_a_replacement_that_has_to_wait_takes_no_room(doubt):
    urgent = build_deployment("urgent", cpu="1200m", spec={"priority": 9})
    objects = [build_deployment("web", cpu="1200m"), urgent, build_deployment("late", cpu="100m")]
    cases = format_steps('apply = "web"', 'apply = "urgent"', 'apply = "late"')
    assert doubt("steps.c.pods.late.phase and steps.c.pods.urgent.phase", objects, cases, {"b.web": PREEMPTED}) == ""


def test_a_pod_that_a_controller_would_stop_decides_the_pod_that_waits_for_its_room(doubt):
    objects = [build_job(cpu="1200m", activeDeadlineSeconds=30), build_deployment("late", cpu="1200m")]
    cases = format_steps('apply = "web"', 'apply = "late"', WAIT) + "cases.web.busy = 0\n"
    assert doubt("steps.b.pods.late.phase", objects, cases, {"b.late": PENDING}) == ""
    assert "`activeDeadlineSeconds`" in doubt("steps.c.pods.late.phase", objects, cases, {"b.late": PENDING})


@pytest.mark.parametrize(
    ("replicas", "target", "minimum", "count"),
    [(1, "web", 6, "not 6"), (7, "web", 2, "not 7"), (1, "web", 5, ""), (1, "other", 6, ""), (0, "web", 6, "")],
)
def test_an_autoscaler_raises_the_replicas_to_its_minimum(tmp_path, replicas, target, minimum, count):
    reference = {"kind": "Deployment", "name": target}
    autoscaler = build_object(
        "autoscaling/v2", "HorizontalPodAutoscaler", "hpa", scaleTargetRef=reference, minReplicas=minimum
    )
    objects = [build_deployment("web", replicas, cpu="200m"), autoscaler, build_quota({"requests.cpu": "1"})]
    claim = replace(build_claim("pods.web.answer"), stage="quota")

    warning = "".join(list_warnings([claim], load(tmp_path, objects, "")))

    assert count in warning
    assert ("`lab try`" in warning) == bool(count)


@pytest.mark.parametrize("is_suspended", [True, False])
def test_a_suspended_job_decides_a_refusal_by_its_quota(tmp_path, is_suspended):
    objects = [build_job(suspend=is_suspended), build_deployment("late"), build_quota({"pods": "1"})]
    planned = plan_stand_ins(by_name["quota"], load(tmp_path, objects, ""), has_article_threshold=False)
    (state,) = planned.read_states().values()
    measured = replace(planned, read_states=lambda: {"": replace(state, pods={"web": state.pods["web"]})})
    assert bool(measured.find_doubts([Read(owner="pod", name="answer", pod="late")])) == is_suspended


def build_stateful_set(name, replicas=1, **fields):
    claim = {
        "metadata": {"name": "data"},
        "spec": {"storageClassName": "ssd", "resources": {"requests": {"storage": "8Gi"}}},
    }
    return set_fields(build_deployment(name, replicas), volumeClaimTemplates=[claim], **fields) | {
        "kind": "StatefulSet"
    }


@pytest.mark.parametrize(
    ("hard", "replicas", "decided"),
    [
        ({"requests.storage": "16Gi"}, 1, ""),
        ({"requests.storage": "10Gi"}, 1, "b"),
        ({"requests.storage": "16Gi"}, 3, "ab"),
        ({"persistentvolumeclaims": "1"}, 1, "b"),
        ({"ssd.storageclass.storage.k8s.io/requests.storage": "10Gi"}, 1, "b"),
        ({"hdd.storageclass.storage.k8s.io/requests.storage": "10Gi"}, 1, ""),
    ],
)
def test_volume_claims_count_against_a_quota(doubt, hard, replicas, decided):
    objects = [build_stateful_set("db", replicas), build_stateful_set("cache"), build_quota(hard)]
    cases = format_steps('apply = "db"', 'apply = "cache"')
    assert "".join(step for step in "ab" if doubt(f"steps.{step}.answer", objects, cases)) == decided


@pytest.mark.parametrize(("policy", "is_decided"), [("Retain", True), ("Delete", False)])
def test_the_claims_of_a_deleted_stateful_set_still_count(doubt, policy, is_decided):
    db = build_stateful_set("db", persistentVolumeClaimRetentionPolicy={"whenDeleted": policy})
    backup = build_object("v1", "PersistentVolumeClaim", "backup", resources={"requests": {"storage": "3Gi"}})
    cases = format_steps('apply = "db"', 'delete = "db"', 'apply = "backup"')
    assert bool(doubt("steps.c.answer", [db, backup, build_quota({"requests.storage": "10Gi"})], cases)) == is_decided


@pytest.mark.parametrize(
    ("selected", "priority", "is_decided"),
    [("web", 1, True), ("web", 2, True), ("shop", 3, True), ("web", 3, False), ("urgent", 1, False), ("web", 9, False)],
)
def test_a_budget_decides_a_preemption_only_among_several_victims(doubt, selected, priority, is_decided):
    priorities = {"web": priority, "shop": 2, "urgent": 9}
    objects = [build_deployment(name, spec={"priority": value}) for name, value in priorities.items()]
    objects.append(build_object("policy/v1", "PodDisruptionBudget", "pdb", selector={"matchLabels": {"app": selected}}))
    cases = format_steps('apply = ["web", "shop"]', 'apply = "urgent"', WAIT)
    for expression in ("'web' in steps.b.preempted", "steps.c.pods.web.phase"):
        assert ("PodDisruptionBudget pdb" in doubt(expression, objects, cases, {"b.shop": PREEMPTED})) == is_decided


def test_a_secret_stays_without_its_token(doubt):
    web = build_deployment("web", container={"envFrom": [{"secretRef": {"name": "token"}}]})
    secret = {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "token"}}
    assert "put a token" in doubt(
        "steps.a.pods.web.phase", [web, secret | {"type": "kubernetes.io/service-account-token"}]
    )
    assert doubt("steps.a.pods.web.phase", [web, secret]) == ""


def test_a_tainted_device_decides_the_pods_with_claims(doubt):
    web = build_deployment("web", spec={"resourceClaims": [{"name": "gpu", "resourceClaimName": "gpu"}]})
    claim = build_object("resource.k8s.io/v1", "ResourceClaim", "gpu")
    rule = build_object("resource.k8s.io/v1", "DeviceTaintRule", "broken")
    assert "tainted device" in doubt("'web' in steps.b.pods", [web, rule, claim])
    assert doubt("'web' in steps.b.pods", [build_deployment("web"), rule]) == ""


@pytest.mark.parametrize(
    ("second", "settings", "end_s", "is_decided"),
    [
        (WAIT, "", 299, True),
        (WAIT, "", 300, False),
        (WAIT, 'kubelet.evictionPressureTransitionPeriod = "30s"', 60, False),
        ('restart = "kubelet"', "", 60, False),
        ('restart = "containerd"', "", 60, True),
    ],
)
def test_the_transition_period_decides_for_five_minutes(doubt, second, settings, end_s, is_decided):
    tolerant = build_deployment("agent", spec={"tolerations": [{"operator": "Exists"}]})
    objects = [build_deployment("web"), build_deployment("late"), tolerant]
    cases = format_steps('apply = "web"', second, 'apply = ["late", "agent"]') + settings
    node = {"a": PRESSED, "c": {"time_s": START_S + end_s}}

    def is_doubted(expression):
        return "evictionPressureTransitionPeriod" in doubt(expression, objects, cases, node=node)

    assert is_doubted("steps.c.node.MemoryPressure") == is_doubted("steps.c.pods.late.phase") == is_decided
    for value in (
        "a.node.MemoryPressure",
        "c.node.DiskPressure",
        "c.node.capacity.cpu",
        "c.pods.web.phase",
        "c.pods.agent.phase",
    ):
        assert not is_doubted(f"steps.{value}")


@pytest.mark.parametrize(("wait_s", "is_announced"), [(5, False), (60, True), (400, False)])
def test_the_plan_announces_the_transition_period(tmp_path, wait_s, is_announced):
    press = 'press = { available = "1Gi" }, until = "node MemoryPressure"'
    cases = format_steps('apply = "web"', press, f'release = true, until = "{wait_s} s"')
    experiment = load(tmp_path, [build_deployment("web")], cases)
    assert bool(list_warnings([build_claim("steps.c.node.MemoryPressure")], experiment)) == is_announced


def test_a_full_disk_decides_survival_unless_the_thresholds_are_written(doubt):
    objects = [build_deployment("web")]
    node = {"b": {"is_short_of_disk": True}}
    written = ONE_POD + 'kubelet.evictionHard = { "memory.available" = "100Mi" }'
    assert doubt("steps.a.pods.web.phase", objects, node=node) == ""
    for expression in ("steps.c.pods.web.phase", "'web' in steps.b.evicted", "steps.b.node.DiskPressure"):
        assert '"nodefs.available" = "10%"' in doubt(expression, objects, node=node)
        assert doubt(expression, objects, written, node=node) == ""


def format_line(text):
    return f"1799189062.467572 node kubelet[139]: I0105 22:44:22.466497     139 helpers.go:978] {text}\n"


@pytest.mark.parametrize(
    ("signal", "available", "is_short"),
    [
        ("imagefs.available", 14, True),
        ("imagefs.available", 15, False),
        ("nodefs.inodesFree", 4, True),
        ("memory.available", 1, False),
    ],
)
def test_the_log_shows_a_disk_that_is_too_full(signal, available, is_short):
    line = f'"Eviction manager:" log="observations" signal="{signal}" available="{available}Ki" capacity="100Ki"'
    assert is_short_of_disk(format_line(line)) == is_short


def test_the_log_shows_pressure_that_no_snapshot_has():
    line = '"Eviction manager: node conditions - transition period not met" nodeCondition=["MemoryPressure"]'
    assert find_pressure_s(format_line(line)) == {"MemoryPressure": 1799189062.467572}
