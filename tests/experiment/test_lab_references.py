"""Which texts show that an experiment expects its pods in the namespace lab."""

import base64

import pytest

from tests.stages.common.admissions.test_placement import build, build_binding, build_pod, load

DB = build("Service", "db", "shop")


def build_role_binding(subject):
    return build("RoleBinding", "readers", "shop") | {"subjects": [subject]}


@pytest.mark.parametrize(
    ("text", "is_reference"),
    [
        ("db.lab.svc.cluster.local", True),
        ("postgres://db.lab:5432", True),
        ("db-0.db.lab", True),
        ("servers:\ndb.lab.svc", True),
        ("$(SERVICE).lab.svc", True),
        ("lab.svc.cluster.local", True),
        ("metrics.lab.svc:9090", False),
        ("db.shop.svc", False),
        ("shop.home.lab", False),
        ("db.lab.example.com", False),
        ("db.lab-2.svc", False),
        ("lab.local/busybox:1", False),
    ],
)
def test_a_host_name(tmp_path, text, is_reference):
    experiment = load(tmp_path, DB, build_pod("web", "shop", {"env": [{"name": "DB", "value": text}]}))
    assert bool(experiment.lab_reference) == is_reference
    assert len(experiment.warnings) == is_reference


@pytest.mark.parametrize(
    ("action", "is_reference"),
    [
        ('patch = { object = "namespace/lab", body = {} }', True),
        ('exec = { node = true, command = "ls /var/log/pods/lab_web_*" }', True),
        ('exec = { node = true, command = "k3s kubectl get pods -n lab" }', True),
        ('exec = { node = true, command = ["k3s", "kubectl", "--namespace", "lab"] }', True),
        ("""exec = { node = true, command = 'kubectl get pods -n "lab"' }""", True),
        ('exec = { node = true, command = "kubectl -nlab get pods" }', True),
        ('exec = { node = true, command = "kubectl label ns lab tier=prod" }', True),
        ('exec = { node = true, command = "kubectl get pods | grep -n lab" }', False),
        ('exec = { node = true, command = "echo -n lab" }', False),
        ('patch = { object = "namespace/lab-2", body = {} }', False),
        ('exec = { node = true, command = "ls /opt/lab" }', False),
    ],
)
def test_a_step(tmp_path, action, is_reference):
    experiment = load(tmp_path, build_pod("web", "shop"), cases=f'steps = [{{ name = "lab", {action} }}]')
    assert bool(experiment.lab_reference) == is_reference


@pytest.mark.parametrize(
    ("objects", "is_reference"),
    [
        ([build_role_binding({"kind": "ServiceAccount", "name": "reader", "namespace": "lab"})], True),
        ([build_role_binding({"kind": "Group", "name": "system:serviceaccounts:lab"})], True),
        ([build_binding({"matchLabels": {"kubernetes.io/metadata.name": "lab"}})], True),
        ([build_binding({"matchLabels": {"team": "lab"}})], False),
        ([build("ConfigMap", "settings", "lab")], False),
        ([build("Service", "db", "lab"), build_pod("client", "shop", {"args": ["db.lab.svc"]})], False),
    ],
)
def test_an_object(tmp_path, objects, is_reference):
    assert bool(load(tmp_path, build_pod("web", "shop"), *objects).lab_reference) == is_reference


def test_nothing_is_said_if_no_manifest_names_another_namespace(tmp_path):
    assert load(tmp_path, build_pod("web", "", {"args": ["db.lab.svc"]})).warnings == ()


@pytest.mark.parametrize(
    ("obj", "words"),
    [
        (
            build("Secret", "url", "shop") | {"data": {"url": base64.b64encode(b"pg://me:pw@db.lab.svc/x").decode()}},
            "(db.lab.svc in Secret url)",
        ),
        (build_role_binding({"name": "ci", "namespace": "lab"}), "(name: ci, namespace: lab in RoleBinding readers)"),
        (build_pod("job", "shop", {"args": ["kubectl --token=pw get pods -n lab"]}), "(-n lab in pod job)"),
    ],
)
def test_the_warning_says_where_the_reference_is(tmp_path, obj, words):
    (warning,) = load(tmp_path, DB, obj).warnings
    assert words in warning
