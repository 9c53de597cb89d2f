"""What a user can do with kubectl after `lab try --keep`."""

import base64
import json
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest
import trustme

from lab.kubernetes.client.api import Api
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local.network import NODE_ADDRESS
from lab.rules.quantities import parse_quantity
from tests.helpers.images import build_shell_image
from tests.kubernetes.conftest import PATIENCE_S
from tests.kubernetes.kept import build_pod, build_service, keep_cluster

pytestmark = pytest.mark.scenario

SERVE = ["sh", "-c", "echo hello >/tmp/index.html; exec httpd -f -p 8080 -h /tmp"]
WEBHOOK = """\
import http.server, json, ssl

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        review = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        review["response"] = {"uid": review.pop("request")["uid"], "allowed": False, "status": {"message": "not today"}}
        self.send_response(200)
        self.send_header("Content-Type", "application/json")
        self.end_headers()
        self.wfile.write(json.dumps(review).encode())

context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
context.load_cert_chain("/run/webhook.pem")
server = http.server.HTTPServer(("", 8443), Handler)
server.socket = context.wrap_socket(server.socket, server_side=True)
server.serve_forever()
"""


@pytest.fixture(scope="module")
def cluster(engine, cache, artifacts, tmp_path_factory):
    folder = tmp_path_factory.mktemp("kept")
    idle = build_pod("idle", {"ports": [{"containerPort": 80}]}, hostUsers=False, hostnameOverride="other.example")
    (folder / "idle.json").write_text(json.dumps(idle))
    archive = f"--image-archive=example.com/mine:1={build_shell_image(folder / 'mine.tar')}"
    with keep_cluster(engine, cache, artifacts, str(folder / "idle.json"), archive, "--node-memory=2Gi") as kept:
        web = {"command": SERVE, "ports": [{"containerPort": 8080, "hostPort": 18080}]}
        client = {"image": "example.com/mine:1", "command": ["sleep", "9999"]}
        kept.apply(
            build_pod("web", web),
            build_service("web", sessionAffinity="ClientIP"),
            # kube-proxy applies none of its rules if the kernel rejects one of those for these two.
            build_service("without-pods"),
            build_service("sctp", selector={"app": "web"}, ports=[{"port": 9, "protocol": "SCTP"}]),
            build_pod("client", client),
        )
        kept.wait_ready("pod/web", "pod/client")
        yield kept


def test_the_closing_lines_and_lab_nodes_say_how_to_use_it(cluster):
    assert cluster.exit_code == 0
    lacking = cluster.output.partition("This cluster lacks ")[2]
    assert lacking.startswith("AppArmor, so pods that ask for a profile do not start; a storage provisioner,")
    assert f"export KUBECONFIG={cluster.kubeconfig}\n" in cluster.lab("nodes").stdout
    records = json.loads(cluster.lab("nodes", "--json").stdout)
    assert {record["id"]: record["kubeconfig"] for record in records}[cluster.node] == cluster.kubeconfig


@pytest.mark.parametrize(
    ("pod", "host"),
    [
        ("client", "web"),
        ("client", "web.default.svc.cluster.local"),
        ("web", "web.default"),
        ("client", f"{NODE_ADDRESS}:18080"),
    ],
)
def test_a_pod_reaches_a_service_and_a_host_port(cluster, pod, host):
    assert cluster.retry_kubectl("exec", pod, "--", "wget", "-qO-", f"http://{host}/") == "hello\n"


def test_a_pod_reaches_the_api_and_its_certificate_has_the_usual_names(cluster):
    cluster.retry_kubectl("exec", "web", "--", "nc", "kubernetes.default.svc", "443", "-e", "true")
    token = cluster.kubectl("create", "token", "default").strip()
    for host in ("10.96.0.1", "kubernetes.default.svc", "kubernetes.default.svc.cluster.local"):
        curl = f"curl -sS -H @- --cacert /etc/lab/ca.crt --connect-to ::10.96.0.1: https://{host}/version"
        assert "gitVersion" in cluster.run_on_node(curl, stdin=f"Authorization: Bearer {token}")


def test_the_kubelet_accepts_a_token_for_what_rbac_allows(cluster):
    cluster.kubectl("create", "serviceaccount", "scraper")
    cluster.kubectl("create", "clusterrole", "scraper", "--verb=get", "--resource=nodes/metrics")
    cluster.kubectl(
        "create", "clusterrolebinding", "scraper", "--clusterrole=scraper", "--serviceaccount=default:scraper"
    )
    scraper = cluster.kubectl("create", "token", "scraper").strip()
    other = cluster.kubectl("create", "token", "default").strip()

    def get(path, token):
        curl = f"curl -sS -H @- --cacert /etc/lab/ca.crt -o /dev/null -w '%{{http_code}}' https://{NODE_ADDRESS}:10250"
        return cluster.run_on_node(curl + path, stdin=f"Authorization: Bearer {token}")

    assert get("/metrics", scraper) == "200"
    assert get("/pods", scraper) == "403"
    assert get("/metrics", other) == "403"
    assert get("/metrics", "invalid") == "401"


def test_the_measured_pod_keeps_its_network(cluster):
    (pod,) = json.loads(cluster.kubectl("get", "pods", "-n", "lab", "-o", "json"))["items"]
    assert pod["spec"]["containers"][0]["ports"][0]["containerPort"] == 80
    script = "hostname; cat /proc/self/uid_map"
    hostname, _, host_uid, _ = cluster.kubectl(
        "exec", "-n", "lab", pod["metadata"]["name"], "--", "sh", "-c", script
    ).split()
    assert hostname == "other.example"
    assert host_uid != "0"


@pytest.mark.parametrize("target", ["pods/web:8080", "services/web:80"])
def test_the_api_server_proxies_to_pods(cluster, target):
    assert cluster.retry_kubectl("get", "--raw", f"/api/v1/namespaces/default/{target}/proxy/") == "hello\n"


def test_the_tunnel_survives_a_refused_connection_and_a_burst(cluster):
    path = "/api/v1/namespaces/default/pods/web:{}/proxy/"
    assert cluster.try_kubectl("get", "--raw", path.format(81)).returncode == 1
    server = cluster.kubectl("config", "view", "-o", "jsonpath={.clusters[0].cluster.server}")

    def fetch(_):
        with Api(server, Path(cluster.kubeconfig).parent) as api:
            return api.get(path.format(8080))

    with ThreadPoolExecutor(30) as pool:
        assert set(pool.map(fetch, range(30))) == {"hello\n"}


def test_a_webhook_behind_a_service_is_called(cluster):
    authority = trustme.CA()
    pem = authority.issue_cert("hook.default.svc").private_key_and_cert_chain_pem.bytes().decode()
    cluster.run_on_node("cat >/run/webhook.pem", stdin=pem)
    cluster.run_on_node("cat >/run/webhook.py; systemd-run python3 /run/webhook.py", stdin=WEBHOOK)
    endpoints = {
        "apiVersion": "discovery.k8s.io/v1",
        "kind": "EndpointSlice",
        "metadata": {"name": "hook", "labels": {"kubernetes.io/service-name": "hook"}},
        "addressType": "IPv4",
        "endpoints": [{"addresses": [NODE_ADDRESS]}],
        "ports": [{"name": "", "port": 8443}],
    }
    webhook = {
        "name": "hook.example.com",
        "admissionReviewVersions": ["v1"],
        "sideEffects": "None",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}],
        "clientConfig": {
            "service": {"name": "hook", "namespace": "default"},
            "caBundle": base64.b64encode(authority.cert_pem.bytes()).decode(),
        },
    }
    configuration = {
        "apiVersion": "admissionregistration.k8s.io/v1",
        "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": "hook"},
        "webhooks": [webhook],
    }
    cluster.apply(build_service("hook", selector=None, ports=[{"port": 443}]), endpoints, configuration)

    def probe():
        error = cluster.try_kubectl("create", "secret", "generic", "new", "--dry-run=server").stderr
        return "denied the request: not today" in error, error

    assert wait_until("the webhook's answer", probe, Deadline.after(PATIENCE_S), interval_s=1)


def test_a_generic_ephemeral_volume_is_claimed_and_mounted(cluster):
    modes = {"accessModes": ["ReadWriteOnce"]}
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "disk"},
        "spec": {**modes, "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/var/disk"}},
    }
    claim = {"spec": {**modes, "resources": {"requests": {"storage": "1Gi"}}}}
    mount = {"volumeMounts": [{"name": "data", "mountPath": "/data"}]}
    cluster.apply(
        volume, build_pod("db", mount, volumes=[{"name": "data", "ephemeral": {"volumeClaimTemplate": claim}}])
    )
    cluster.wait_ready("pod/db")
    assert cluster.kubectl("get", "pvc/db-data", "-o", "jsonpath={.spec.volumeName}") == "disk"


def test_a_pod_that_asks_for_an_apparmor_profile_does_not_start(cluster):
    cluster.apply(build_pod("confined", securityContext={"appArmorProfile": {"type": "RuntimeDefault"}}))

    def probe():
        status = cluster.kubectl("get", "pod/confined", "-o", "jsonpath={.status}")
        assert '"running"' not in status
        return "apparmor" in status.lower(), status

    wait_until("the refusal", probe, Deadline.after(PATIENCE_S), interval_s=1)
    cluster.kubectl("delete", "pod/confined", "--wait=false")


def test_the_kubelet_keeps_a_tenth_of_the_disk_free(cluster):
    status = json.loads(cluster.kubectl("get", "node/node", "-o", "json"))["status"]
    capacity, allocatable = (parse_quantity(status[key]["ephemeral-storage"]) for key in ("capacity", "allocatable"))
    assert float(allocatable / capacity) == pytest.approx(0.9)


def test_kubectl_cp_works_with_the_image_of_the_lab(cluster, tmp_path):
    cluster.kubectl("cp", "web:/tmp/index.html", str(tmp_path / "copy"))
    assert (tmp_path / "copy").read_text() == "hello\n"
