"""A PersistentVolumeClaim of several pods decides an `exec` that names its mount path."""

import pytest

from tests.claims.stand_ins.measured import (
    OWN_CLUSTER,
    REAL,
    build_object,
    explain,
    format_exec,
    format_steps,
    to_stateful_set,
)
from tests.helpers.replicated_workloads import build_deployment

CLAIMS = [build_object("PersistentVolumeClaim", name, spec={}) for name in ("uploads", "reports")]
MOUNT = {"volumeMounts": [{"name": "data", "mountPath": "/data/"}]}


def build_user(name, replicas=1, claim="uploads"):
    volumes = [{"name": "data", "persistentVolumeClaim": {"claimName": claim}}]
    return build_deployment(name, replicas, spec={"volumes": volumes}, container=MOUNT)


@pytest.fixture
def ask(tmp_path):
    def ask(workloads, command="ls /data", before=('apply = ["web", "other"]', 'wait = "1 s"')):
        cases = format_steps(*before, format_exec("web", command), 'apply = "other"') + REAL
        return explain(tmp_path, "steps.c.output == ''", [*workloads, *CLAIMS], cases)

    return ask


@pytest.mark.parametrize(
    ("command", "is_decided"),
    [
        ("echo files=$(ls /data | wc -l)", True),
        ("cat '/data/report'", True),
        ("cat /database /data.old /var/data", False),
        ("id", False),
    ],
)
def test_only_a_command_that_names_the_mount_path_is_decided(ask, command, is_decided):
    reason = ask([build_user("web"), build_user("other")], command)
    assert ("PersistentVolumeClaim uploads" in reason and reason.endswith(OWN_CLUSTER)) if is_decided else reason == ""


def test_the_replicas_of_a_deployment_share_its_claim(ask):
    other = build_user("other", claim="reports")
    assert ask([build_user("web"), other]) == ""
    assert "PersistentVolumeClaim uploads" in ask([build_user("web", 2), other])


def test_each_replica_of_a_stateful_set_has_its_own_claim(ask):
    templates = [{"metadata": {"name": "data"}, "spec": {}}]
    web = to_stateful_set(build_deployment("web", 3, container=MOUNT), volumeClaimTemplates=templates)
    assert ask([web, build_user("other")]) == ""
    assert "PersistentVolumeClaim data-web-0" in ask([web, build_user("other", claim="data-web-0")])


def test_a_pod_that_has_gone_counts_but_a_later_one_does_not(ask):
    users = [build_user("web"), build_user("other")]
    assert ask(users, before=('apply = "web"', 'wait = "1 s"')) == ""
    assert "uploads" in ask(users, before=('apply = ["web", "other"]', 'delete = "other"'))
