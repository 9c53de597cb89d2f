"""A volume that a cluster could not mount decides whether its pod starts."""

import pytest

from tests.claims.stand_ins.measured import OWN_CLUSTER, REAL, build_object, explain, format_steps, to_stateful_set
from tests.helpers.replicated_workloads import build_deployment

PHASE = "steps.a.pods.web.phase == 'Running'"
START = format_steps('apply = "web"')
TEMPLATES = [{"metadata": {"name": "data"}, "spec": {}}]
DATABASE = to_stateful_set(build_deployment("db", 2), volumeClaimTemplates=TEMPLATES)


def build_web(*, is_mounted=True, **source):
    mounts = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]} if is_mounted else {}
    return build_deployment("web", spec={"volumes": [{"name": "data", **source}]}, container=mounts)


def build_claim(name, namespace=None):
    return build_object("PersistentVolumeClaim", name, namespace, spec={})


@pytest.mark.parametrize("node", ["", REAL])
@pytest.mark.parametrize(
    ("name", "other", "is_missing"),
    [
        ("uploads", build_claim("uploads"), False),
        ("upload", build_claim("uploads"), True),
        ("data-db-1", DATABASE, False),
        ("data-db-2", DATABASE, True),
    ],
)
def test_a_claim_that_nothing_provides_decides_the_start(tmp_path, name, other, is_missing, node):
    web = build_web(persistentVolumeClaim={"claimName": name})
    start = format_steps('apply = ["web", "db"]') if other is DATABASE else START
    reason = explain(tmp_path, PHASE, [web, other], start + node)

    assert f"without the PersistentVolumeClaim {name}," in reason if is_missing else reason == ""
    assert explain(tmp_path, "steps.a.pods.web.qos == 'BestEffort'", [web, other], start + node) == ""


def test_a_claim_of_another_namespace_does_not_count(tmp_path):
    objects = [build_web(persistentVolumeClaim={"claimName": "uploads"}), build_claim("uploads", "other")]
    assert "PersistentVolumeClaim uploads" in explain(tmp_path, PHASE, objects, f'namespace = "shop"\n{START}')


@pytest.mark.parametrize("api_version", ["apps/v1", "apps.kruise.io/v1beta1"])
def test_a_stateful_set_provides_its_own_claims(tmp_path, api_version):
    web = to_stateful_set(build_web(persistentVolumeClaim={"claimName": "unused"}), volumeClaimTemplates=TEMPLATES)
    assert "PersistentVolumeClaim" not in explain(tmp_path, PHASE, [web | {"apiVersion": api_version}], START)


@pytest.mark.parametrize(
    ("path", "kind", "is_decided"),
    [
        ("/var/run/docker.sock", "Socket", True),
        ("/etc/machine-id", "File", True),
        ("/dev/kvm", "CharDevice", True),
        ("/var/log/containers", "Directory", True),
        ("/var/log/", "Directory", False),
        ("/", "Directory", False),
        ("/var/lib/agent", "DirectoryOrCreate", False),
        ("/var/lib/agent", "", False),
    ],
)
def test_a_host_path_that_has_to_exist_decides_the_start(tmp_path, path, kind, is_decided):
    reason = explain(tmp_path, PHASE, [build_web(hostPath={"path": path, "type": kind})], START)
    assert (f"hostPath {path}," in reason and reason.endswith(OWN_CLUSTER)) if is_decided else reason == ""


def test_a_host_path_that_no_container_mounts_decides_nothing(tmp_path):
    web = build_web(hostPath={"path": "/absent", "type": "Directory"}, is_mounted=False)
    assert explain(tmp_path, PHASE, [web], START) == ""
