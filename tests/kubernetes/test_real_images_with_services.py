"""`lab try --real-images --keep` with Services: pods meet an ordinary Linux, find each other, and stay isolated."""

import json
import re
from pathlib import Path

import pytest

from lab.experiment.isolation import find_node_access
from lab.kubernetes.admission_policy import REASON
from lab.nodes.local.network import CONTROLLER_ADDRESS, NODE_ADDRESS
from tests.kubernetes.kept import IMAGE, build_pod, build_service, keep_cluster

MANIFEST = str(Path(__file__).with_name("two_tiers.yaml"))
CONNECT = "for address; do nc -w 3 $address -e true 2>/dev/null && echo open || echo closed; done"
HANDLER = {"host": CONTROLLER_ADDRESS, "port": 80}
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


@pytest.fixture(scope="module")
def cluster(cache, artifacts):
    with keep_cluster(cache, artifacts, MANIFEST, "--real-images", "--duration=15") as kept:
        yield kept


def test_every_pod_works_as_on_an_ordinary_node(cluster):
    cluster.wait_ready("pod/web-2")
    assert cluster.kubectl("logs", "web-2", "-c", "wait").endswith("rows\n")
    for text in (
        "StatefulSet db: ready.",
        "Pod orphans: completed.",
        "Pod own-users: completed.",
        "processes=2 first=pause",
    ):
        assert text in cluster.output
    assert "with the Services of the input" in cluster.output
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


@pytest.mark.parametrize("name", PODS)
def test_the_api_server_refuses_exactly_what_the_lab_refuses_in_the_input(cluster, name):
    result = cluster.try_kubectl("create", "--dry-run=server", "-f", "-", stdin=json.dumps(PODS[name]))
    is_allowed = name.startswith("allowed")
    assert (not any(find_node_access(PODS[name]["spec"]))) == is_allowed
    assert (result.returncode == 0) == is_allowed, result.stderr
    assert (REASON in result.stderr) != is_allowed


def test_access_to_the_node_cannot_be_added_later(cluster):
    volume = {
        "apiVersion": "v1",
        "kind": "PersistentVolume",
        "metadata": {"name": "root"},
        "spec": {"accessModes": ["ReadWriteOnce"], "capacity": {"storage": "1Gi"}, "hostPath": {"path": "/"}},
    }
    assert REASON in cluster.try_kubectl("create", "-f", "-", stdin=json.dumps(volume)).stderr
    assert REASON in cluster.try_kubectl("debug", "web-2", f"--image={IMAGE}", "--profile=netadmin").stderr
