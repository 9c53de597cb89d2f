"""`lab try --real-images --keep` with Services: pods meet an ordinary Linux, find each other, and stay isolated."""

import json
import re
import select
import socket
from pathlib import Path

import pytest

from lab.experiment.isolation import find_node_access
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local.network import LOCAL_ADDRESS, NODE_ADDRESS
from lab.preparation.images.admission_policy import NETWORK_REASON, REASON
from tests.kubernetes.conftest import PATIENCE_S
from tests.kubernetes.kept import IMAGE, build_pod, build_service, keep_cluster

pytestmark = pytest.mark.scenario
# The API server runs outside the node, so the engine cannot change what it admits.
on_one_engine = pytest.mark.parametrize("engine", ["default"], indirect=True)

MANIFEST = str(Path(__file__).with_name("two_tiers.yaml"))
CONNECT = "for address; do nc -w 3 $address -e true 2>/dev/null && echo open || echo closed; done"
HANDLER = {"host": LOCAL_ADDRESS, "port": 80}
CAPABILITY = {"securityContext": {"capabilities": {"add": ["cap_sys_admin"]}}}
PODS = {
    "hostNetwork": build_pod("a", hostNetwork=True),
    "hostPID": build_pod("a", hostPID=True),
    "hostIPC": build_pod("a", hostIPC=True),
    "hostPath": build_pod("a", volumes=[{"name": "root", "hostPath": {"path": "/"}}]),
    "procMount": build_pod("a", {"securityContext": {"procMount": "Unmasked"}}, hostUsers=False),
    "capability": build_pod("a", CAPABILITY),
    "init container": build_pod("a", initContainers=[{"name": "init", "image": IMAGE, **CAPABILITY}]),
    "probe": build_pod("a", {"livenessProbe": {"tcpSocket": HANDLER}}),
    "hook": build_pod("a", {"lifecycle": {"preStop": {"httpGet": HANDLER}}}),
    "allowed capability": build_pod("a", {"securityContext": {"capabilities": {"add": ["NET_RAW", "CAP_CHOWN"]}}}),
    "allowed probe": build_pod("a", {"livenessProbe": {"httpGet": {"port": 80}}}, hostNetwork=False),
}

URL = {"url": "https://127.0.0.1:1/"}
SERVICE = {"service": {"namespace": "default", "name": "hook"}}
NFS = {"nfs": {"server": LOCAL_ADDRESS, "path": "/"}}


def build_object(api_version, kind, name="a", **fields):
    return {"apiVersion": api_version, "kind": kind, "metadata": {"name": name}, **fields}


def build_webhooks(kind, *clients):
    common = {"admissionReviewVersions": ["v1"], "sideEffects": "None"}
    webhooks = [{"name": f"h{i}.example.com", "clientConfig": client, **common} for i, client in enumerate(clients)]
    return build_object("admissionregistration.k8s.io/v1", f"{kind}WebhookConfiguration", webhooks=webhooks)


def build_definition(client=None):
    version = {"name": "v1", "served": True, "storage": True, "schema": {"openAPIV3Schema": {"type": "object"}}}
    spec = {"group": "example.com", "scope": "Cluster", "names": {"kind": "A", "plural": "as"}, "versions": [version]}
    if client:
        webhook = {"conversionReviewVersions": ["v1"], "clientConfig": client}
        spec["conversion"] = {"strategy": "Webhook", "webhook": webhook}
    return build_object("apiextensions.k8s.io/v1", "CustomResourceDefinition", "as.example.com", spec=spec)


def build_slice(*addresses):
    endpoints = [{"addresses": [address]} for address in addresses]
    return build_object("discovery.k8s.io/v1", "EndpointSlice", addressType="IPv4", endpoints=endpoints or None)


def build_endpoints(address):
    return build_object("v1", "Endpoints", subsets=[{"addresses": [{"ip": address}], "ports": [{"port": 80}]}])


def build_volume(source):
    spec = {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, **source}
    return build_object("v1", "PersistentVolume", spec=spec)


CONNECTIONS = {
    "validating webhook": build_webhooks("Validating", SERVICE, URL),
    "mutating webhook": build_webhooks("Mutating", URL),
    "conversion webhook": build_definition(URL),
    "EndpointSlice": build_slice("10.244.0.9", LOCAL_ADDRESS),
    "Endpoints": build_endpoints(LOCAL_ADDRESS),
    "volume": build_pod("a", volumes=[{"name": "data", **NFS}]),
    "PersistentVolume": build_volume(NFS),
    "allowed webhook": build_webhooks("Validating", SERVICE),
    "allowed empty configuration": build_webhooks("Mutating"),
    "allowed conversion webhook": build_definition(SERVICE),
    "allowed definition": build_definition(),
    "allowed EndpointSlice": build_slice("10.244.0.9", NODE_ADDRESS),
    "allowed empty EndpointSlice": build_slice(),
    "allowed Endpoints": build_endpoints("10.244.0.9"),
    "allowed empty Endpoints": build_object("v1", "Endpoints"),
    "allowed volumes": build_pod("a", volumes=[{"name": "default"}, {"name": "keys", "secret": {"secretName": "a"}}]),
    "allowed PersistentVolume": build_volume({"csi": {"driver": "example.com", "volumeHandle": "a"}}),
}


@pytest.fixture(scope="module")
def cluster(engine, cache, artifacts):
    # Beside other nodes, the kubelet reports the end of a pod late: under emulation, by more than two minutes.
    duration = f"--duration={max(45, 40 * engine.slowdown)}"
    with keep_cluster(engine, cache, artifacts, MANIFEST, "--real-images", duration) as kept:
        yield kept


def test_every_pod_works_as_on_an_ordinary_node(cluster):
    cluster.wait_ready("pod/web-2")
    assert cluster.kubectl("logs", "web-2", "-c", "wait").endswith("rows\n")
    assert cluster.kubectl("logs", "orphans-3") == "processes=2 first=pause\n"
    for text in (
        "StatefulSet db: ready for the",
        "Pod orphans: completed.",
        "Pod own-users: completed.",
    ):
        assert text in cluster.output
    assert re.search(r"Service without-ports \(.*\) was not created: .*spec.ports: Required value", cluster.output)
    assert "cannot reach" not in cluster.output


def test_pods_reach_services_but_nothing_behind_the_node(cluster):
    def build_route(name, address, port):
        endpoints = {
            "apiVersion": "discovery.k8s.io/v1",
            "kind": "EndpointSlice",
            "metadata": {"name": name, "labels": {"kubernetes.io/service-name": name}},
            "addressType": "IPv4",
            "endpoints": [{"addresses": [address]}],
            "ports": [{"name": "", "port": port}],
        }
        return build_service(name, selector=None), endpoints

    cluster.wait_ready("pod/web-2")
    cluster.apply(*build_route("ssh", NODE_ADDRESS, 22))
    address = cluster.kubectl("get", "service/ssh", "-o", "jsonpath={.spec.clusterIP}")
    cluster.run_on_node(f"until busybox nc -w 3 {address} 80 -e true; do sleep 1; done")
    cluster.retry_kubectl("exec", "web-2", "--", "nc", "web.default", "80", "-e", "true")
    link_local = json.loads(cluster.run_on_node("ip -6 -json address show cni0"))[0]["addr_info"][0]["local"]

    closed = ["ssh 80", "kubernetes 443", f"{NODE_ADDRESS} 10256", f"{link_local}%eth0 22"]
    connect = ("exec", "web-2", "--", "sh", "-c", CONNECT, "sh")
    assert cluster.kubectl(*connect, *closed).split() == ["closed"] * 4
    assert "REFUSED" in cluster.try_kubectl("exec", "web-2", "--", "nslookup", "outside.invalid.").stdout
    # Only the firewall keeps the pod from the node's IPv6 address.
    cluster.run_on_node("nft insert rule ip6 lab input accept")
    cluster.retry_kubectl("exec", "web-2", "--", "nc", "-w", "3", f"{link_local}%eth0", "22", "-e", "true")


@on_one_engine
@pytest.mark.parametrize("name", PODS)
def test_the_api_server_refuses_exactly_what_the_lab_refuses_in_the_input(cluster, name):
    result = cluster.try_kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(PODS[name]))
    is_allowed = name.startswith("allowed")
    assert (not any(find_node_access(PODS[name]["spec"]))) == is_allowed
    assert (result.returncode == 0) == is_allowed, result.stderr
    assert (REASON in result.stderr) != is_allowed


@on_one_engine
@pytest.mark.parametrize("name", CONNECTIONS)
def test_no_object_names_an_address_outside_the_cluster(cluster, name):
    result = cluster.try_kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(CONNECTIONS[name]))
    is_allowed = name.startswith("allowed")
    assert (result.returncode == 0) == is_allowed, result.stderr
    assert (NETWORK_REASON in result.stderr) != is_allowed


def test_the_api_server_may_publish_its_own_address(cluster):
    cluster.kubectl("delete", "endpointslice/kubernetes", "-n", "default")
    assert LOCAL_ADDRESS in cluster.retry_kubectl("get", "endpointslice/kubernetes", "-n", "default")


def test_the_api_server_does_not_follow_an_external_name(cluster):
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        service = build_object("v1", "Service", "hook", spec={"type": "ExternalName", "externalName": "localhost"})
        configuration = build_webhooks("Validating", {"service": {**SERVICE["service"], "port": port}})
        rule = {"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}
        configuration["webhooks"][0]["rules"] = [rule]
        cluster.apply(service, configuration)

        def probe():
            error = cluster.try_kubectl("create", "secret", "generic", "new", "--dry-run=server").stderr
            return "Only the node, pods and Services are reachable" in error, error

        wait_until("the refusal of the tunnel", probe, Deadline.after(PATIENCE_S), interval_s=1)
        cluster.kubectl("delete", "validatingwebhookconfiguration/a")
        assert select.select([server], [], [], 0)[0] == []


def test_access_to_the_node_cannot_be_added_later(cluster):
    volume = build_volume({"hostPath": {"path": "/"}})
    assert REASON in cluster.try_kubectl("create", "-f", "-", stdin=json.dumps(volume)).stderr
    assert REASON in cluster.try_kubectl("debug", "web-2", f"--image={IMAGE}", "--profile=netadmin").stderr
