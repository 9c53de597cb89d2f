"""The substitution table. tests/rules/test_api_servers.py checks it against the API server's schema."""

import pytest

from lab.experiment.cases import Case
from lab.experiment.loading import assemble_experiment
from lab.experiment.render import render_pod
from lab.experiment.substitution.table import substitute


def apply(load=None, objects=None, **spec):
    case = Case(name="web", spec={"containers": [{"name": "a"}], **spec}, **(load or {}))
    return substitute(case, ["sleep"], objects or {}, False)


@pytest.mark.parametrize(("key", "expected"), [("requests", (["a.io/gpu"], "node")), ("limits", ([], None))])
def test_devices_count_against_the_quota_of_their_namespace(tmp_path, key, expected):
    quota = {"kind": "ResourceQuota", "metadata": {"name": "gpus"}, "spec": {"hard": {f"{key}.a.io/gpu": 1}}}
    spec = {"containers": [{"name": "a", "resources": {"limits": {"a.io/gpu": 1, "a.io/nic": 1}}}]}
    cases = {"web": Case(name="web", spec=spec), "gpus": Case(template="", objects=(quota,))}
    experiment = assemble_experiment(tmp_path, {}, cases)

    def read(**changes):
        spec = experiment.substitute("web", **changes).pod["spec"]
        return list(spec["containers"][0]["resources"]["limits"]), spec.get("nodeName")

    assert read() == expected
    assert read(namespace="lab-quota", scheduled=False) == (expected[0], None)


def test_only_network_sysctls_need_the_pod_network():
    sysctls = [{"name": name, "value": "1"} for name in ("kernel.msgmax", "net.core.somaxconn")]
    result = apply(securityContext={"sysctls": sysctls})
    assert result.pod["spec"]["securityContext"]["sysctls"] == sysctls
    assert "hostNetwork" not in result.pod["spec"]
    assert apply(securityContext={"sysctls": sysctls[:1]}).pod["spec"]["hostNetwork"]


def test_an_empty_image_counts_as_missing():
    assert apply(containers=[{"name": "a", "image": ""}]).original == apply().original


def test_an_unknown_field_is_kept():
    assert "futureField: 1" in render_pod(apply(futureField=1))


def test_an_optional_reference_is_kept_without_its_object():
    volumes = [{"name": "a", "configMap": {"name": "absent", "optional": True}}]
    assert apply(volumes=volumes).pod["spec"].get("volumes") == volumes


def test_a_volume_is_kept_if_its_object_exists():
    volumes = [{"name": "a", "secret": {"secretName": "tls"}}]
    assert apply(volumes=volumes, objects={("Secret", "tls"): {}}).pod["spec"]["volumes"] == volumes
    assert apply(volumes=volumes, objects={("ConfigMap", "tls"): {}}).pod["spec"].get("volumes") is None


@pytest.mark.parametrize(
    ("load", "written", "policy"),
    [({}, None, None), ({}, "OnFailure", "OnFailure"), ({"busy": 1}, None, "Never"), ({"lives_s": 1}, None, "Always")],
)
def test_the_restart_policy_is_defaulted_only_for_a_load(load, written, policy):
    assert apply(load, restartPolicy=written).pod["spec"].get("restartPolicy") == policy


def test_a_removed_field_is_part_of_the_stamp():
    assert render_pod(apply(nodeSelector={"a": "valid"})) != render_pod(apply(nodeSelector={"a": "not valid"}))


@pytest.mark.parametrize(
    ("source", "is_read_only"),
    [
        ({"persistentVolumeClaim": {"claimName": "assets", "readOnly": True}}, True),
        ({"nfs": {"server": "files", "path": "/", "readOnly": True}}, True),
        ({"persistentVolumeClaim": {"claimName": "assets", "readOnly": False}}, False),
        ({"persistentVolumeClaim": {"claimName": "assets"}}, False),
    ],
)
def test_a_replaced_volume_stays_read_only_in_every_container(source, is_read_only):
    data, cache = ({"name": name, "mountPath": f"/{name}"} for name in ("data", "cache"))
    spec = {
        "initContainers": [{"name": "setup", "image": "app:1", "volumeMounts": [data]}],
        "containers": [{"name": "app", "image": "app:1", "volumeMounts": [data, cache]}],
        "volumes": [{"name": "data", **source}, {"name": "cache", "emptyDir": {}}],
    }

    pod = substitute(Case(name="web", spec=spec), ["sleep"], {}, False, real_images=True).pod["spec"]

    expected = data | {"readOnly": True} if is_read_only else data
    assert pod["volumes"][0] == {"name": "data", "emptyDir": {}}
    assert pod["initContainers"][0]["volumeMounts"] == [expected]
    assert pod["containers"][0]["volumeMounts"] == [expected, cache]
