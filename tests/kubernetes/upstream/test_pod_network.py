"""The isolation of real images, on a real node."""

import json
import threading
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

import pytest

from lab.core.model import Cell, CommandError
from lab.kubernetes.contract import KUBELET_PORT
from lab.nodes.host import Command
from lab.nodes.local.network import NODE_ADDRESS
from tests.conftest import NEWEST
from tests.kubernetes.conftest import wait_for_condition

CELL = Cell(distro="upstream", version=NEWEST)
CONNECT = "for address; do busybox nc -w 5 $address -e busybox true && echo open || echo closed; done"


@pytest.fixture
def host_port(tmp_path):
    (tmp_path / "file").write_text("on the host")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield server.server_port
        server.shutdown()


def build_pod(name, **fields):
    spec = {"containers": [{"name": "app", "image": "lab.local/busybox:1", "imagePullPolicy": "Never", **fields}]}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "lab"}, "spec": spec})


@pytest.mark.scenario
def test_isolated_pods_reach_only_each_other(kubernetes, node_with, host_port, tmp_path):
    def run(*args):
        return kubectl.call("-n", "lab", *args).stdout

    def run_on_node(*argv, stdin=""):
        return node.host.run(Command(argv=argv, stdin=stdin, check=False)).stdout

    with node_with(kubernetes.prepare(CELL)) as node:
        kubectl = kubernetes.install(node, CELL, isolated=True).kubectl
        probe = {"httpGet": {"port": 80, "path": "/etc/hostname"}, "periodSeconds": 1, "timeoutSeconds": 10}
        kubectl.apply(build_pod("server", command=["busybox", "httpd", "-f"], readinessProbe=probe))
        kubectl.apply(build_pod("client"))
        wait_for_condition(kubectl, "Ready", "pods", "--all")

        api = json.loads(Path(kubectl.kubeconfig).read_text())["clusters"][0]["cluster"]["server"]
        api_port = api.rpartition(":")[2]
        host = node.local_address
        addresses = [
            run("get", "pod/server", "-o", "jsonpath={.status.podIP} 80"),
            f"{host} {host_port}",
            f"{host} {api_port}",
            f"{NODE_ADDRESS} {KUBELET_PORT}",
            "10.244.0.1 22",
        ]
        connect = ("sh", "-c", CONNECT, "sh", *addresses)
        assert run_on_node(*connect).split() == ["open"] * 5
        assert run("exec", "client", "--", *connect).split() == ["open", *["closed"] * 4]

        token = run("exec", "client", "--", "cat", "/var/run/secrets/kubernetes.io/serviceaccount/token")
        for resource in ("pods", "secrets"):
            url = f"https://{host}:{api_port}/api/v1/namespaces/lab/{resource}"
            response = json.loads(run_on_node("curl", "-sk", "-H", "@-", url, stdin=f"Authorization: Bearer {token}"))
            assert 'User "system:serviceaccount:lab:default" cannot list' in response["message"]

        with pytest.raises(CommandError, match="disallowed by cluster policy"):
            kubectl.apply(build_pod("privileged", securityContext={"privileged": True}))
        mount = 'busybox mount -t hostfs -o "$0" none /mnt && cat /mnt/file || echo unreadable'
        assert run_on_node("sh", "-c", mount, str(tmp_path)) == "unreadable\n"
