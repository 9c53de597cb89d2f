"""An incomplete Service, or the API server, decides only an `exec` that may have used it."""

import pytest

from lab.claims.language import Claim
from lab.results.stand_ins import find_written
from lab.results.store import Store
from lab.runner.claim_check import list_warnings
from tests.claims.stand_ins.measured import (
    KEPT_CLUSTER,
    OWN_CLUSTER,
    REAL,
    build_object,
    explain,
    format_exec,
    format_steps,
    to_stateful_set,
)
from tests.conftest import ROOT
from tests.helpers.replicated_workloads import build_deployment, load

EXIT_CODE = "steps.b.exit_code == 0"
START = 'apply = ["client", "shop"]'
SERVICE = build_object("Service", "shop", spec={"selector": {"app": "shop"}, "ports": [{"port": 80}]})
HEADLESS = build_object("Service", "shop", spec={**SERVICE["spec"], "clusterIP": "None"})
SETTINGS = build_object("ConfigMap", "settings", data={"BACKEND": "shop", "TITLE": "shop"})
TWO_REPLICAS = build_deployment("shop", 2)


@pytest.fixture
def ask(tmp_path):
    def ask(command, *, output="", fails=True, server=TWO_REPLICAS, service=SERVICE, client=(), node=REAL, start=START):
        objects = [build_deployment("client", container=client), server, service, SETTINGS]
        cases = format_steps(start, format_exec("client", command), 'apply = "shop"') + node
        failure = {"has_failed_command": fails}
        return explain(tmp_path, EXIT_CODE, objects, cases, pod_fields=failure, command_output=output)

    return ask


def read_key(key):
    return {"env": [{"name": "VALUE", "valueFrom": {"configMapKeyRef": {"name": "settings", "key": key}}}]}


@pytest.mark.parametrize(
    ("command", "fields", "is_decided"),
    [
        ("wget http://shop/", {}, True),
        ("nslookup shop-1.shop", {}, True),
        ("wget http://$SHOP_SERVICE_HOST/", {}, True),
        ("./check", {"output": "dial tcp: lookup shop: no such host"}, True),
        ("./check", {"client": {"envFrom": [{"configMapRef": {"name": "settings"}}]}}, True),
        ("./check", {"client": read_key("BACKEND")}, True),
        ("ping $OTHER", {"client": {"env": [{"name": "OTHER", "value": "shop"}]}}, True),
        ("./check", {"client": read_key("TITLE")}, False),
        ("touch /etc/shop", {"output": "touch: /etc/shop: Read-only file system"}, False),
        ("wget http://shop/", {"fails": False}, False),
        ("wget http://shop/", {"server": build_deployment("shop")}, False),
        ("wget http://shop/", {"start": 'apply = "client"'}, False),
    ],
)
def test_missing_replicas_decide_a_failed_command_that_names_their_service(ask, command, fields, is_decided):
    reason = ask(command, **fields)
    assert ("behind the Service shop" in reason and KEPT_CLUSTER in reason) if is_decided else reason == ""


@pytest.mark.parametrize(
    ("command", "is_decided"),
    [
        ("nslookup shop", True),
        ("nslookup shop-0.shop", False),
        ("wget http://shop-1.shop/; echo code=$?", True),
        ("for i in 0 1; do wget -O- http://shop-$i.shop/; done | wc -l", True),
        ("cat /etc/shop", False),
    ],
)
def test_a_success_is_decided_only_if_it_names_further_replicas_of_a_headless_service(ask, command, is_decided):
    assert bool(ask(command, fails=False, service=HEADLESS)) == is_decided


def test_a_kept_cluster_is_no_remedy_for_a_workload_that_needs_storage(ask):
    server = to_stateful_set(TWO_REPLICAS, volumeClaimTemplates=[{"metadata": {"name": "data"}, "spec": {}}])
    assert ask("nslookup shop-1.shop", server=server).endswith(OWN_CLUSTER)


def test_a_service_does_not_run_without_real_images(ask, tmp_path):
    fields = {"server": build_deployment("shop"), "node": ""}
    assert ask("touch /etc/test", **fields) == ""
    assert "does not run the Service shop" in ask("wget http://shop/", **fields)

    claim = Claim(id="c", stage="steps", title="T", when="True", predict=EXIT_CODE, falsify="False", line=1)
    cases = format_steps(START, format_exec("client", "wget http://shop/"))
    experiment = load(tmp_path, [build_deployment("client"), fields["server"], SERVICE], cases)
    [warning] = list_warnings([claim], experiment)
    assert "set real_images = true" in warning


@pytest.mark.parametrize(("host", "is_decided"), [("shop", False), ("shop.sales", True), ("shop.other", False)])
def test_a_service_of_another_namespace_needs_that_in_its_name(ask, host, is_decided):
    server, service = ({**obj, "metadata": {"name": "shop", "namespace": "sales"}} for obj in (TWO_REPLICAS, SERVICE))
    assert bool(ask(f"wget http://{host}/", server=server, service=service)) == is_decided


def test_an_attempt_of_0_21_takes_its_services_from_the_current_files(tmp_path):
    attempt = Store(ROOT / "tests/released/0.21.1/results").attempts(stage="steps")[0]
    cases = format_steps(START, format_exec("client", "true"))
    experiment = load(tmp_path, [build_deployment("client"), TWO_REPLICAS, SERVICE], cases)

    written = find_written(attempt, experiment)

    assert [(service.name, service.pods) for service in written.services] == [("shop", ("shop",))]
    assert written.pods == find_written(attempt, None).pods


def build_api_client():
    return [build_deployment("client", spec={"serviceAccountName": "reader"}), build_object("ServiceAccount", "reader")]


@pytest.mark.parametrize(
    ("command", "output", "is_decided"),
    [
        ("wget https://kubernetes.default.svc/", "", True),
        ("wget https://$KUBERNETES_SERVICE_HOST/", "", True),
        ("kubectl get pods", "dial tcp 10.96.0.1:443: connect: connection refused", True),
        ("touch /var/run/secrets/kubernetes.io/serviceaccount/a", "Read-only file system", False),
        ("ping 10.96.0.12", "", False),
    ],
)
def test_an_account_decides_a_failed_command_only_if_that_names_the_api_server(tmp_path, command, output, is_decided):
    cases = format_steps('apply = "client"', format_exec("client", command)) + REAL
    failure = {"has_failed_command": True}
    reason = explain(tmp_path, EXIT_CODE, build_api_client(), cases, pod_fields=failure, command_output=output)
    assert KEPT_CLUSTER in reason if is_decided else reason == ""


@pytest.mark.parametrize("fails_only_probes", [True, False])
def test_an_account_does_not_decide_a_definite_failure_of_a_probe(tmp_path, fails_only_probes):
    failure = {"has_failed": True, "fails_only_probes": fails_only_probes}
    cases = format_steps('apply = "client"') + REAL
    reason = explain(tmp_path, "steps.a.pods.client.restarts > 0", build_api_client(), cases, pod_fields=failure)
    assert ("from the API server" in reason) != fails_only_probes


STATUS = "steps.b.values.status == 0"


@pytest.fixture
def ask_values(tmp_path):
    """The command succeeds, whatever it has found."""

    def ask(command, *, claim=STATUS, was_unready=False, server=TWO_REPLICAS, client=(), node=REAL):
        objects = [build_deployment("client", container=client), server, SERVICE]
        cases = format_steps(START, format_exec("client", f"{command}; echo status=$?")) + node
        return explain(tmp_path, claim, objects, cases, pod_fields={"was_unready": was_unready})

    return ask


@pytest.mark.parametrize(
    ("command", "fields", "cause"),
    [
        ("wget http://shop/", {"was_unready": True}, "one pod of shop behind the Service shop"),
        ("wget http://shop/", {"node": "", "server": build_deployment("shop")}, "does not run the Service shop"),
        ("wget https://kubernetes.default/", {}, "from the API server"),
        ("nc $DB_HOST 5432", {"client": {"env": [{"name": "DB_HOST", "value": "db"}]}}, "cannot provide some hosts"),
    ],
)
def test_printed_values_get_the_doubts_of_a_failed_command(ask_values, command, fields, cause):
    assert cause in ask_values(command, **fields)
    assert ask_values(command, claim=EXIT_CODE, **fields) == ""
    assert ask_values("ls /srv/shop", **fields) == ""


def test_printed_values_keep_their_verdict_while_the_service_is_whole(ask_values):
    assert ask_values("wget http://shop/") == ""
    assert ask_values("wget http://shop/", was_unready=True, server=build_deployment("shop")) == ""
