"""A claim that reads a value which a substitution decides is UNKNOWN, and the plan says so."""

import json
from dataclasses import replace

import pytest
import yaml

from lab.claims import history
from lab.claims.language import Claim
from lab.claims.stand_ins.doubts import StandIns
from lab.claims.stand_ins.planned import plan_stand_ins
from lab.claims.stand_ins.written import Written
from lab.core.reads import Read
from lab.experiment.loading import read_experiment
from lab.experiment.substitution.draft import Substitution
from lab.experiment.substitution.pod_state import PodState
from lab.experiment.substitution.table import HANDLER, TABLE
from lab.runner.claim_check import list_warnings
from lab.stages import by_name
from lab.stages.common.admissions.records import read_edited_pods
from lab.stages.common.cluster_state import ClusterState
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.values.declarations import Each
from lab.workload_stages.steps.actions import record_static_pods
from tests.conftest import ROOT

ROWS = {row.name: row for row in (*TABLE, HANDLER)}
STEPS = """
[[steps]]
name = "a"
apply = "web"

[[steps]]
name = "b"
apply = "other"
"""
EXEC = """
[[steps]]
name = "inside"
exec = { pod = "web", command = "id" }

[[steps]]
name = "beside"
exec = { pod = "web", container = "proxy", command = "id" }

[[steps]]
name = "elsewhere"
exec = { pod = "other", command = "id" }

[[steps]]
name = "outside"
exec = { node = true, command = "echo web" }
"""
REAL = "[node]\nreal_images = true\n"
LOAD = "[cases.web]\nmemory_mib = 10\n"
WEB = "steps.a.pods.web"
OUTPUT = "steps.inside.output"
PROBE = {"exec": {"command": ["false"]}}
GPU = {"resources": {"limits": {"a.io/gpu": 1}}}
QUOTA = {"kind": "ResourceQuota", "metadata": {"name": "gpus"}, "spec": {"hard": {"requests.a.io/gpu": 1}}}
MOUNT = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
AS_USER = {"securityContext": {"runAsUser": 999}}
ABSENT = {"envFrom": [{"secretRef": {"name": "absent"}}]}
EPHEMERAL = {"volumes": [{"name": "data", "ephemeral": {"volumeClaimTemplate": {"spec": {}}}}]}
CLAIM = {"volumes": [{"name": "data", "persistentVolumeClaim": {"claimName": "data"}}]}
PROVIDED = [{"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "data"}, "spec": {}}]
KATA = {"kind": "RuntimeClass", "metadata": {"name": "kata"}, "handler": "kata"}
ACCOUNT = {"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "shop"}}
EXAMPLES = {
    "ServiceAccount": (OUTPUT, {"spec": {"serviceAccountName": "shop", "automountServiceAccountToken": True}}),
    "PriorityClass": ("steps.a.evicted", {"spec": {"priorityClassName": "high"}}),
    "RuntimeClass": (f"{WEB}.pod.memory_max", {"spec": {"runtimeClassName": "kata"}}),
    "runtime handler": ("steps.a.killed", {"spec": {"runtimeClassName": "kata"}, "objects": [KATA]}),
    "image and command": (f"{WEB}.containers.app.exit_code", {"container": {"command": ["server"]}}),
    "defaults": (f"{WEB}.shutdown_s", {"spec": {"terminationGracePeriodSeconds": None}}),
    "grace period": (f"{WEB}.shutdown_s", {"spec": {"terminationGracePeriodSeconds": None}}),
    "restart policy": (f"{WEB}.restarts", {"container": {"resources": {"limits": {"memory": "8Mi"}}}, "cases": LOAD}),
    "probes and hooks": (f"{WEB}.restarts", {"container": {"livenessProbe": PROBE}}),
    "variables": (OUTPUT, {"container": ABSENT}),
    "volumes": (OUTPUT, {"container": MOUNT, "spec": {"volumes": [{"name": "data", "hostPath": {"path": "/a"}}]}}),
    "user": (OUTPUT, {"spec": {"securityContext": {"runAsNonRoot": True}}}),
    "page cache": (OUTPUT, {"spec": {"securityContext": {"runAsUser": 5}}, "cases": "[cases.web]\nfile_mib = 1\n"}),
    "security profiles": (OUTPUT, {"spec": {"securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}}}}),
    "placement": (f"{WEB}.phase", {"spec": {"nodeSelector": {"disk": "ssd"}}}),
    "devices": (f"{WEB}.phase", {"container": GPU}),
    "device quota": ("steps.a.preempted", {"container": GPU, "objects": [QUOTA]}),
    "new volumes": (OUTPUT, {"container": MOUNT | AS_USER, "spec": EPHEMERAL, "cases": REAL}),
    "persistent volumes": (OUTPUT, {"container": MOUNT | AS_USER, "spec": CLAIM, "objects": PROVIDED, "cases": REAL}),
    "missing objects": (f"{WEB}.phase", {"container": ABSENT, "cases": REAL}),
}
"""For every row that decides something: a value that it decides, and a pod to which it applies."""
OF_FAILURES = {
    "API server": {"spec": {"serviceAccountName": "shop"}, "objects": [ACCOUNT]},
    "Services and DNS": {"container": {"args": ["postgres://db/shop"]}},
    "persistent volumes": {"container": MOUNT, "spec": CLAIM, "objects": PROVIDED},
}
"""The rows that decide only a failure of a real image, each with a pod to which it applies."""


def build_claim(expression, stage="steps"):
    return Claim(id="c", stage=stage, title="T", when="True", predict=expression, falsify="False", line=1)


@pytest.fixture
def warn(tmp_path):
    """Return the plan's warning for an expression about ``web``. The pod ``other`` has nothing to substitute."""

    def build_pod(name, container=(), spec=()):
        containers = [{"name": "app", "image": "any", **dict(container)}, {"name": "proxy", "image": "any"}]
        fields = {"terminationGracePeriodSeconds": 5, "containers": containers, **dict(spec)}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": fields}

    def warn(expression, *, container=(), spec=(), objects=(), cases="", steps="", stage="steps"):
        folder = tmp_path / "manifests"
        folder.mkdir(exist_ok=True)
        documents = [build_pod("web", container, spec), build_pod("other"), *objects]
        (folder / "pods.yaml").write_text(yaml.safe_dump_all(documents))
        (folder / "cases.toml").write_text(cases + STEPS + EXEC + steps)
        return "".join(list_warnings([build_claim(expression, stage)], read_experiment(tmp_path)))

    return warn


def test_a_row_has_to_say_what_it_decides():
    with pytest.raises(TypeError, match="decides"):
        Substitution(id="new", name="new", reason="none")
    assert ROWS.keys() - EXAMPLES.keys() - OF_FAILURES.keys() == {
        "running state",
        "missing image",
        "image pull",
        "args as command",
        "network",
    }
    assert {name for name, row in ROWS.items() if row.decides} == EXAMPLES.keys() | OF_FAILURES.keys()


@pytest.mark.matrix
@pytest.mark.parametrize("name", EXAMPLES)
def test_a_row_warns_about_its_values_with_a_remedy(warn, name):
    expression, pod = EXAMPLES[name]
    warning = warn(expression, **pod)

    about_pod = warning.replace("web/app", "web")
    decisions = [decision for decision in ROWS[name].decides if decision.action.format(pods="web") in about_pod]
    assert decisions
    assert decisions[0].remedy in warning
    assert "other" not in warning
    assert warn(f"{WEB}.status_class", **pod) == ""
    assert warn(expression, cases=REAL if ROWS[name].real_images else "") == ""


@pytest.mark.parametrize("name", OF_FAILURES)
def test_what_a_real_image_may_need_decides_only_its_failure(warn, tmp_path, name):
    assert warn(f"{WEB}.restarts", cases=REAL, **OF_FAILURES[name]) == ""

    planned = plan_stand_ins(by_name["steps"], read_experiment(tmp_path), has_article_threshold=False)
    failed = ClusterState(pods={"web": PodState(has_failed=True)})
    stand_ins = replace(planned, read_states=lambda: {"a": failed})
    doubts = stand_ins.find_doubts([Read(owner="pod", name="restarts", step="a", pod="web")])
    assert not {doubt.decision for doubt in doubts}.isdisjoint(ROWS[name].decides)


def test_the_plan_is_silent_about_what_a_filter_may_skip(warn):
    program = {"command": ["server"]}

    assert warn("all(steps.a.pods[p].restarts == 0 for p in steps.a.pods if p != 'web')", container=program) == ""
    assert warn("all(steps.a.pods[p].restarts == 0 for p in ['other'])", container=program) == ""
    assert "program of web" in warn("all(steps.a.pods[p].restarts == 0 for p in ['web'])", container=program)


def test_a_static_pod_is_known_by_the_name_that_it_has_on_the_node(warn):
    assert "program of web" in warn("steps.a.pods['web-node'].restarts", container={"command": ["server"]})


def list_names(shape, owner="stage"):
    if isinstance(shape, Each):
        return list_names(shape.item or {}, shape.kind or owner)
    names = set()
    for name, child in shape.items():
        names.add(f"{owner}.{name}")
        if isinstance(child, Each):
            names |= list_names(child, owner)
    return names


def test_every_declared_value_is_one_that_a_stage_measures():
    measured = set()
    for stage in by_name.values():
        measured.update(list_names(stage.record.describe({})))
    declared = set()
    for row in ROWS.values():
        for decision in row.decides:
            declared.update(decision.values)
    # These stand for several measured values.
    derived = {"pod.address", "pod.node_room", "pod.quota_room", "step.shortage", "container.len(oom_kills)"}
    derived |= {"container.cores", "container.cpu_stat"}
    assert declared - measured == derived


@pytest.mark.parametrize(
    ("container", "is_program"),
    [
        ({}, False),
        ({"image": None}, False),
        ({"image": "lab.local/busybox:1"}, False),
        ({"image": "example.com/app:1"}, False),
        ({"image": "registry.example/app:1"}, False),
        ({"image": "app"}, False),
        ({"image": "app:dev"}, True),
        ({"image": "nginx"}, True),
        ({"image": "ghcr.io/example/app:1"}, True),
        ({"command": ["server"]}, True),
        ({"args": ["--serve"]}, True),
    ],
)
def test_a_placeholder_is_not_a_program(warn, container, is_program):
    assert bool(warn(f"{WEB}.shutdown_s", container=container)) == is_program


def test_a_load_replaces_the_program_and_its_liveness_probe_but_nothing_else(warn):
    pod = {"spec": {"restartPolicy": "Always"}, "cases": LOAD}
    proxy_load = "[cases.web.load]\nproxy = { busy = 1 }\n"

    assert warn("steps.a.killed", container={"image": "nginx"}, **pod) == ""
    assert "replaces the image" in warn(OUTPUT, container={"image": "nginx"}, **pod)
    assert warn(f"{WEB}.restarts", container={"livenessProbe": PROBE}, **pod) == ""
    assert "readiness probe" in warn(f"{WEB}.ready", container={"readinessProbe": PROBE}, **pod)
    assert "program" in warn(f"{WEB}.containers.app.ended", container={"image": "nginx"}, cases=proxy_load)


@pytest.mark.parametrize("value", [f"{WEB}.restarts", f"{WEB}.phase", "steps.a.killed", "steps.a.duration_s", OUTPUT])
def test_a_load_on_one_container_does_not_hide_the_program_of_another(warn, value):
    cases = "[cases.web.load]\nproxy = { memory_mib = 20 }\n"
    assert "replaces the program of web/app" in warn(value, container={"command": ["false"]}, cases=cases)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "pod",
    [
        *(EXAMPLES[name][1] for name in ("image and command", "variables", "volumes", "devices", "page cache")),
        *(EXAMPLES[name][1] for name in ("new volumes", "persistent volumes", "missing objects")),
        {"container": {"securityContext": {"runAsNonRoot": True}}},
        {"container": {"securityContext": {"appArmorProfile": {"type": "RuntimeDefault"}}}, "cases": REAL},
    ],
)
def test_a_change_to_one_container_does_not_decide_the_values_of_another(warn, pod):
    assert "web/app" in warn(OUTPUT, **pod)
    assert warn("steps.beside.output", **pod) == ""
    assert warn(f"{WEB}.containers.proxy.exit_code", **pod) == ""
    assert warn(f"{WEB}.containers.proxy.ready", **pod) == ""


def test_a_printed_value_has_the_doubts_of_the_output(warn):
    pod = EXAMPLES["new volumes"][1]
    assert "web/app" in warn("steps.inside.values['size']", **pod)
    assert warn("steps.beside.values['size']", **pod) == ""


def test_a_change_to_the_pod_reaches_every_container(warn):
    assert "runs web as user" in warn("steps.beside.output", **EXAMPLES["user"][1])


@pytest.mark.parametrize(
    ("pod", "is_decided"),
    [
        ({"spec": {"initContainers": [{"name": "first", "image": "nginx"}]}}, True),
        ({"spec": {"initContainers": [{"name": "first", "restartPolicy": "Always", "startupProbe": PROBE}]}}, True),
        ({"spec": {"initContainers": [{"name": "first", "restartPolicy": "Always", "readinessProbe": PROBE}]}}, False),
        ({"container": {"lifecycle": {"postStart": PROBE}}}, True),
        ({"container": {"startupProbe": PROBE}}, False),
    ],
)
def test_a_container_waits_only_for_those_that_hold_up_its_start(warn, pod, is_decided):
    assert bool(warn(f"{WEB}.containers.proxy.ready", **pod)) == is_decided


NO_GRACE = {"spec": {"terminationGracePeriodSeconds": None}}
PRE_STOP = {"container": {"lifecycle": {"preStop": PROBE}}}
LIVENESS = {"container": {"livenessProbe": PROBE}}
READINESS = {"container": {"readinessProbe": PROBE}}
SERVER = {"container": {"command": ["server"]}}


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("step", "pod", "is_decided"),
    [
        ('delete = "web"', NO_GRACE, True),
        ('delete = "web"', PRE_STOP, True),
        ('delete = "web"', READINESS, False),
        ('delete = "other"', NO_GRACE, False),
        ('delete = "web"\nuntil_gone = false\nuntil = "5 s"', NO_GRACE, False),
        ('wait = "pod web gone"', NO_GRACE, True),
        ('apply = "web"', NO_GRACE, False),
        ('apply = "web"', PRE_STOP, False),
        ('apply = "web"', READINESS, True),
        ('apply = "web"\nuntil = "5 s"', READINESS, False),
        ('restart = "kubelet"\nuntil = "pod web Ready"', READINESS, True),
        ('restart = "kubelet"\nuntil = "pod other Ready"', READINESS, False),
        ('restart = "kubelet"\nafter = "pod web Ready"', READINESS, False),
        ('wait = "settled"', READINESS, True),
        ('wait = "pod web NotReady"', READINESS, True),
        ('wait = "pod web restarted"', READINESS, False),
        ('wait = "pod web restarted"', LIVENESS, True),
        ('wait = "pod web started"', LIVENESS, True),
        ('wait = "pod web Failed"', SERVER, True),
        ('wait = "killed 1"', SERVER, True),
        ('wait = "evicting 1"', SERVER, True),
        ('wait = "5 s"', SERVER, False),
        ('exec = { pod = "web", command = "id" }', SERVER, True),
    ],
)
def test_a_duration_is_decided_by_what_the_step_waits_for(warn, step, pod, is_decided):
    warning = warn("steps.last.duration_s", steps=f'[[steps]]\nname = "last"\n{step}\n', **pod)
    assert ("duration_s may differ in a cluster" in warning) == is_decided


def build_stateful_set(claim=(), container=(), spec=()):
    containers = [{"name": "redis", "image": "redis", **MOUNT, **dict(container)}]
    fields = {
        "template": {"spec": {"containers": containers, **dict(spec)}},
        "volumeClaimTemplates": [{"metadata": {"name": "data"}, "spec": dict(claim)}],
    }
    return {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": "db"}, "spec": fields}


RECREATE = """
[[steps]]
name = "first"
apply = "db"

[[steps]]
name = "stop"
delete = "db"

[[steps]]
name = "second"
apply = "db"
"""


@pytest.mark.parametrize(
    ("step", "fields", "action"),
    [
        ("stop", {}, ""),
        ("stop", {"spec": {"securityContext": {"runAsUser": 999, "fsGroup": 999}}}, ""),
        ("stop", {"spec": {"securityContext": {"runAsUser": 999}}}, "lets any user write"),
        ("stop", {"container": {"resources": {"limits": {"ephemeral-storage": "1Gi"}}}}, "replaces the new volumes"),
        ("stop", {"claim": {"dataSource": {"kind": "VolumeSnapshot", "name": "a"}}}, ""),
        ("second", {}, "loses the data"),
    ],
)
def test_a_claim_template_decides_an_exit_only_if_it_differs_from_an_empty_dir(warn, step, fields, action):
    expression = f"steps.{step}.pods.db.containers.redis.exit_code"
    warning = warn(expression, objects=[build_stateful_set(**fields)], cases=REAL, steps=RECREATE)
    assert action in warning
    assert bool(warning) == bool(action)


@pytest.mark.parametrize(
    ("volumes", "state", "is_decided"),
    [
        (CLAIM, PodState(), False),
        (CLAIM, PodState(has_failed_command=True), True),
        (CLAIM, PodState(is_recreated=True), True),
        (EPHEMERAL, PodState(has_failed_command=True), False),
        (EPHEMERAL, PodState(is_recreated=True), True),
    ],
)
def test_a_replaced_volume_decides_a_command_that_fails_or_may_miss_data(warn, tmp_path, volumes, state, is_decided):
    assert warn(OUTPUT, container=MOUNT, spec=volumes, objects=PROVIDED, cases=REAL) == ""

    planned = plan_stand_ins(by_name["steps"], read_experiment(tmp_path), has_article_threshold=False)
    measured = replace(planned, read_states=lambda: {"inside": ClusterState(pods={"web": state})})
    assert bool(measured.find_doubts([Read(owner="step", name="output", step="inside")])) == is_decided


def test_the_config_map_of_the_token_is_not_a_lost_object(warn, tmp_path):
    warn("True", container=MOUNT, spec=CLAIM, objects=PROVIDED)
    planned = plan_stand_ins(by_name["steps"], read_experiment(tmp_path), has_article_threshold=False)
    token = {"name": "kube-api-access", "projected": {"sources": [{"configMap": {"name": "kube-root-ca.crt"}}]}}
    planned.pods["web"].original["volumes"].append(token)

    assert planned.find_doubts([Read(owner="pod", name="phase", step="a", pod="web")]) == []


def test_the_added_user_decides_whether_a_pod_starts(warn):
    assert "set runAsUser" in warn(f"{WEB}.phase", spec={"securityContext": {"runAsNonRoot": True}})
    assert warn(f"{WEB}.phase", spec={"securityContext": {"runAsNonRoot": True, "runAsUser": 5}}) == ""


@pytest.mark.parametrize(("policy", "is_decided"), [({}, False), ({"restartPolicy": "Always"}, True)])
def test_of_the_init_containers_only_a_sidecar_decides_an_eviction_order(warn, policy, is_decided):
    spec = {"initContainers": [{"name": "first", "image": "nginx", **policy}]}
    assert bool(warn("orders[0] == ['other', 'web']", spec=spec, stage="eviction")) == is_decided
    assert bool(warn("steps.b.evicted == ['other', 'web']", spec=spec)) == is_decided


def test_an_init_container_can_fill_a_volume_with_a_limit(warn):
    volumes = [{"name": "data", "emptyDir": {"sizeLimit": "1Mi"}}]
    spec = {"initContainers": [{"name": "first", "image": "nginx", **MOUNT}], "volumes": volumes}
    assert "web/first" in warn("'web' in steps.b.evicted", spec=spec)


@pytest.mark.parametrize("value", ["restarts", "exit_code", "log_tail"])
def test_what_holds_back_an_init_container_decides_the_values_of_later_containers(warn, value):
    spec = {"initContainers": [{"name": "wait", "image": "any", **ABSENT}]}
    assert "web/wait" in warn(f"{WEB}.containers.app.{value}", spec=spec, cases=REAL)


def test_an_init_container_without_a_load_does_not_hide_the_program(warn):
    spec = {"initContainers": [{"name": "migrate", "image": "any"}]}
    assert "program" in warn(f"{WEB}.shutdown_s", container={"image": "nginx"}, spec=spec)


@pytest.mark.parametrize(
    ("expression", "is_decided"),
    [
        ("steps.a.pods.other.restarts", False),
        ("steps.a.pods.other.restarts > 0 and steps.a.pods.web.uid", False),
        (f"{WEB}.containers.proxy.restarts", False),
        (f"{WEB}.containers.app.restarts", True),
        ("all(steps.a.pods[name].restarts for name in steps.a.pods)", True),
        ("all(steps.a.pods[name].uid for name in steps.a.pods)", False),
        (f"{WEB} == steps.b.pods.web", True),
        ("steps.b.killed", True),
        ("steps.a.duration_s", True),
        ("steps.b.duration_s", False),
        ("steps.inside.exit_code", True),
        ("steps.elsewhere.exit_code", False),
        ("steps.outside.exit_code", False),
        ("steps.a.message", False),
    ],
)
def test_only_the_pods_and_containers_that_a_claim_reads_count(warn, expression, is_decided):
    assert bool(warn(expression, container={"command": ["server"]})) == is_decided


@pytest.mark.parametrize(
    ("container", "decided"),
    [
        ({"livenessProbe": PROBE}, {"restarts", "ready"}),
        ({"readinessProbe": PROBE}, {"ready"}),
        ({"startupProbe": PROBE}, {"restarts", "ready", "shutdown_s"}),
        ({"lifecycle": {"postStart": PROBE}}, {"restarts", "ready", "shutdown_s"}),
        ({"lifecycle": {"preStop": PROBE}}, {"shutdown_s"}),
    ],
)
def test_each_probe_and_hook_decides_its_own_values(warn, container, decided):
    names = ("restarts", "ready", "shutdown_s")
    assert {name for name in names if warn(f"{WEB}.{name}", container=container)} == decided


def test_the_remedy_removes_the_warning(warn):
    container = {"command": ["server"], "livenessProbe": PROBE}
    assert warn(f"{WEB}.restarts", container=container) == (
        "claim c will probably be UNKNOWN: the lab replaces the program of web/app and removes the liveness probe of "
        "web/app, so restarts may differ in a cluster: set real_images = true in [node]. "
        "To assume instead that the program idles, add busy = 0 under [cases.web]"
    )
    assert warn(f"{WEB}.restarts", container=container, cases=REAL) == ""
    assert warn(f"{WEB}.restarts", container=container, cases="[cases.web]\nbusy = 0\n") == ""


@pytest.mark.parametrize("policy", ["Never", "OnFailure"])
def test_the_load_for_a_job_lets_it_complete(warn, policy):
    pod = {"container": {"command": ["migrate"]}, "spec": {"restartPolicy": policy}}
    value = f"{WEB}.containers.app.exit_code"
    assert warn(value, **pod).endswith("that the program completes, add lives_s = 1 under [cases.web]")
    assert warn(value, cases="[cases.web]\nlives_s = 1\n", **pod) == ""


def test_the_remedy_names_what_the_plan_would_refuse_beside_real_images(warn):
    cases = "[stages]\nclass = {}\nsteps = {}\n[cases.other]\nmemory_mib = 5\n"
    warning = warn(f"{WEB}.restarts", cases=cases, **SERVER)
    assert "in an experiment of its own with only the steps or watch stage, and without loads" in warning
    assert "lab try manifests/ --keep" in warn(f"{WEB}.restarts", spec={"hostPID": True}, **SERVER)


def test_no_program_decides_an_unschedulable_pod(warn):
    container = {"image": "nginx", "readinessProbe": PROBE, "resources": {"requests": {"cpu": "64"}}}
    assert warn(f"{WEB}.phase", container=container) == ""


def test_no_program_decides_the_kill_of_another_container_at_its_own_limit(warn):
    containers = [
        {"name": "app", "image": "nginx"},
        {"name": "proxy", "image": "envoy", "resources": {"limits": {"memory": "32Mi"}}},
    ]
    pod = {"spec": {"containers": containers}, "cases": "[cases.web.load]\nproxy = { memory_mib = 64 }\n"}
    assert warn("'web' in steps.a.killed", **pod) == ""
    assert warn(f"{WEB}.containers.proxy.oom_kills", **pod) == ""
    assert "program of web/app" in warn(f"{WEB}.containers.app.oom_kills", **pod)


def require_node(key, operator, *values):
    term = {"matchExpressions": [{"key": key, "operator": operator, "values": list(values)}]}
    return {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}


PREFERRED = {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1}]}}


@pytest.mark.parametrize(
    ("spec", "is_decided"),
    [
        ({"nodeSelector": {"kubernetes.io/os": "linux"}}, False),
        ({"nodeSelector": {"kubernetes.io/os": "windows"}}, True),
        ({"affinity": PREFERRED}, False),
        ({"affinity": require_node("kubernetes.io/arch", "In", "amd64", "arm64")}, False),
        ({"affinity": require_node("kubernetes.io/arch", "In", "arm64")}, True),
        ({"affinity": require_node("spot", "DoesNotExist")}, False),
        ({"topologySpreadConstraints": [{"topologyKey": "zone", "whenUnsatisfiable": "ScheduleAnyway"}]}, False),
        ({"topologySpreadConstraints": [{"topologyKey": "zone", "whenUnsatisfiable": "DoNotSchedule"}]}, True),
    ],
)
def test_only_a_constraint_that_the_node_may_fail_decides_the_phase(warn, spec, is_decided):
    assert ("scheduling constraints" in warn(f"{WEB}.phase", spec=spec)) == is_decided


def test_a_pod_outside_the_stage_does_not_count(warn):
    pod = {"container": {"image": "nginx"}, "stage": "eviction"}
    assert "memory_mib" in warn("orders", **pod)
    assert warn("orders", cases='[stages.eviction]\npods = "other"\n', **pod) == ""


def test_an_attempt_records_the_substitutions_of_a_static_pod(warn, tmp_path):
    warn("True", container={"livenessProbe": PROBE}, cases="[cases.web]\nstatic = true\n")
    raw = {}
    ctx = StageContext(
        cluster=None,
        experiment=read_experiment(tmp_path),
        stamped=(),
        save=raw.__setitem__,
        params={},
        seed=0,
        progress=print,
    )
    record_static_pods(ctx)

    # A verdict does not depend on the wording.
    (file,) = raw
    raw[file] = json.dumps(json.loads(raw[file]) | {"substitutions": ["checks: dropped"]})

    stand_ins = StandIns(pods=read_edited_pods(raw), written=Written())
    doubts = stand_ins.find_doubts([Read(owner="pod", name="restarts", pod="web-node")])
    assert [doubt.decision.action for doubt in doubts] == ["removes the liveness probe of {pods}"]


def test_the_bundled_experiment_has_no_warning():
    assert list_warnings(history.read(ROOT / "CLAIM.md").claims, read_experiment(ROOT)) == []
