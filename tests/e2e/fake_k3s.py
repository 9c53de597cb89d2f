#!/usr/bin/python3 -S
"""A fake k3s: upstream components behind the files, defaults and packaged pods that k3s's sources describe.

It is written from the sources in lab/kubernetes/k3s.md, not from the lab, so a wrong configuration fails here as it
would there. The kubelet and containerd run on the node; fake_control_plane.py provides the rest.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import threading
import time
from pathlib import Path

HOME = Path("/opt/fake-k3s")
DATA = Path("/var/lib/rancher/k3s")
TLS = DATA / "server/tls"
DROP_INS = DATA / "agent/etc/kubelet.conf.d"
KUBECONFIG = "/etc/rancher/k3s/k3s.yaml"
SOCKET = "/run/k3s/containerd/containerd.sock"
SETTINGS = json.loads((HOME / "settings.json").read_text())
RELEASE = SETTINGS["release"]
# Public measurements of k3s reach 690 MiB, and Ubuntu's services use more than the local image's. Together they leave
# 2,800 to 3,000 MiB of a 4 GB droplet available.
CONTROL_PLANE_MIB = 690
UBUNTU_MIB = 290
ACTIVE_CACHE_MIB = 500
CONTAINERD = """\
version = 3
root = "{data}/agent/containerd"
[grpc]
  address = "{socket}"
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "{sandbox}"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
    SystemdCgroup = {systemd}
"""
# manifests/ in k3s: the name that `disable` takes, the first minor version, the pod, and whether Helm installs it.
PACKAGED = [
    ("coredns", 0, "coredns-7f496c8d7d-q4x8z", False),
    ("local-storage", 0, "local-path-provisioner-578895bd58-m2w9c", False),
    ("metrics-server", 0, "metrics-server-7b9c9c4b9c-h6t5n", False),
    ("traefik", 0, "helm-install-traefik-b8r4d", True),
    ("gateway-api-crd", 37, "helm-install-gateway-api-crd-x7k2p", True),
]
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized"


def log(level, message, error=""):
    line = f'time="{time.strftime("%FT%TZ")}" level={level} msg="{message}"'
    if error:
        line += f' error="{error}"'
    # One write, so that the lines of the kubelet cannot split it.
    os.write(2, f"{line}\n".encode())


def fail(message):
    log("fatal", message)
    sys.exit(1)


def start(*argv, **options):
    """Start a component that does not outlive this process, as in k3s."""
    subprocess.Popen(["setpriv", "--pdeathsig=KILL", *argv], **options)


def request(*call):
    with socket.create_connection(tuple(SETTINGS["backend"])) as backend:
        backend.sendall(json.dumps(call).encode() + b"\n")
        return json.load(backend.makefile())


def run_kubectl(args):
    kubeconfig = next((arg.partition("=")[2] for arg in args if arg.startswith("--kubeconfig=")), KUBECONFIG)
    if not Path(kubeconfig).exists():
        sys.exit(f"error: stat {kubeconfig}: no such file or directory")
    result = request("kubectl", args, sys.stdin.read() if "-" in args else "")
    sys.stdout.write(result["stdout"])
    sys.stderr.write(result["stderr"])
    sys.exit(result["status"])


def write_files(config, credentials):
    """Write what k3s generates at every start. The kubelet's defaults are those of pkg/daemons/agent/agent.go."""
    binaries = DATA / "data/current/bin"
    for folder in (TLS, DROP_INS, binaries, DATA / "agent/etc/containerd", Path(SOCKET).parent, Path("/etc/cni/net.d")):
        folder.mkdir(parents=True, exist_ok=True)
    for name, text in credentials.items():
        (TLS / name).write_text(text)
    shutil.copy(TLS / "admin.kubeconfig", KUBECONFIG)
    for name in ("containerd", "runc"):
        (binaries / name).unlink(missing_ok=True)
        (binaries / name).symlink_to(shutil.which(name))
    network = {"cniVersion": "1.0.0", "name": "cbr0", "plugins": [{"type": "loopback"}]}
    Path("/etc/cni/net.d/10-flannel.conflist").write_text(json.dumps(network))
    has_systemd = "INVOCATION_ID" in os.environ
    sandbox = config.get("pause-image", "rancher/mirrored-pause:3.6")
    (DATA / "agent/etc/containerd/config.toml").write_text(
        CONTAINERD.format(data=DATA, socket=SOCKET, sandbox=sandbox, systemd=json.dumps(has_systemd))
    )
    defaults = {
        "apiVersion": "kubelet.config.k8s.io/v1beta1",
        "kind": "KubeletConfiguration",
        "address": config.get("bind-address", "0.0.0.0"),
        "authentication": {
            "anonymous": {"enabled": False},
            "webhook": {"enabled": True},
            "x509": {"clientCAFile": f"{TLS}/client-ca.crt"},
        },
        "authorization": {"mode": "Webhook"},
        "cgroupDriver": "systemd" if has_systemd else "cgroupfs",
        "clusterDNS": ["10.43.0.10"],
        "clusterDomain": "cluster.local",
        "containerRuntimeEndpoint": f"unix://{SOCKET}",
        "evictionHard": {"imagefs.available": "5%", "nodefs.available": "5%"},
        "evictionMinimumReclaim": {"imagefs.available": "10%", "nodefs.available": "10%"},
        "evictionPressureTransitionPeriod": "5m0s",
        "failSwapOn": False,
        "logging": {"format": "text", "verbosity": config.get("v", 0)},
        "nodeStatusReportFrequency": "5m0s",
        "nodeStatusUpdateFrequency": "10s",
        "tlsCertFile": f"{TLS}/serving.crt",
        "tlsPrivateKeyFile": f"{TLS}/serving.key",
    }
    (DROP_INS / "00-k3s-defaults.conf").write_text(json.dumps(defaults))


def deploy_packaged(config):
    """Create the pods of the packaged components. None can reach an API server on loopback, so they all crash."""
    minor = int(RELEASE.split(".")[1])
    for component, since, name, needs_helm in PACKAGED:
        if minor < since or component in config.get("disable", ()):
            continue
        if needs_helm and config.get("disable-helm-controller"):
            continue
        container = {
            "name": "main",
            "image": config.get("pause-image", "rancher/klipper-helm"),
            "command": ["sh", "-c", "sleep 1; exit 1"],
            "resources": {"requests": {"cpu": "100m", "memory": "10M"}},
        }
        spec = {"priorityClassName": "system-cluster-critical", "hostNetwork": True, "containers": [container]}
        pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": "kube-system"}, "spec": spec}
        while request("kubectl", ["apply", "-f", "-"], json.dumps(pod))["status"]:
            time.sleep(1)


def fill_page_cache():
    """Leave active page cache, as unpacking and running k3s's programs does. The kubelet counts it as used."""
    with (DATA / "data/unpacked").open("w+b", buffering=0) as file:
        file.truncate(ACTIVE_CACHE_MIB << 20)
        # The kernel activates a page when it is read again.
        for _ in range(3):
            file.seek(0)
            while file.read(4 << 20):
                pass


def log_tunnel_errors():
    """The agent dials the advertised address, on which nothing listens (pkg/agent/tunnel/tunnel.go)."""
    refused = "dial tcp 203.0.113.1:6443: connect: connection refused"
    while True:
        log("error", "Failed to connect to proxy. Empty dialer response", error=refused)
        log("error", "Remotedialer proxy error; reconnecting...", error=refused)
        time.sleep(3)


def serve():
    config = json.loads(Path("/etc/rancher/k3s/config.yaml").read_text())
    log("info", f"Starting k3s {RELEASE}")
    arguments = [config.get(f"kube-{name}-arg", []) for name in ("apiserver", "scheduler", "controller-manager")]
    write_files(config, request("start", *arguments))
    # k3s reports readiness for the API server alone, before the node exists.
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.connect(os.environ.pop("NOTIFY_SOCKET"))
        systemd.send(b"READY=1")
    if config.get("bind-address") == "127.0.0.1":
        threading.Thread(target=log_tunnel_errors, daemon=True).start()
    if (HOME / "exit-once").exists():
        # k3s-io/k3s#7328: a controller loses a race on the first start, and the installer's unit hides that.
        (HOME / "exit-once").unlink()
        fail("a controller exited during the first start")
    if config.get("flannel-backend", "vxlan") == "vxlan" and (HOME / "no-vxlan").exists():
        fail("flannel exited: operation not supported")
    # The memory that the control plane and Ubuntu would use decides whether the eviction stage fits on a small droplet.
    _ballast = b"x" * ((CONTROL_PLANE_MIB + UBUNTU_MIB) << 20)
    fill_page_cache()
    # Under User-Mode Linux, more threads only cost context switches.
    os.environ["GOMAXPROCS"] = "1"
    node = config.get("node-name", socket.gethostname())
    has_cloud_controller = not config.get("disable-cloud-controller")
    with (DATA / "agent/containerd.log").open("a") as output:
        start("containerd", f"--config={DATA}/agent/etc/containerd/config.toml", stderr=output)
    while not Path(SOCKET).exists():
        time.sleep(0.2)
    start(
        HOME / "kubelet", f"--kubeconfig={TLS}/kubelet.kubeconfig", f"--config-dir={DROP_INS}", "--read-only-port=0",
        f"--hostname-override={node}", *["--cloud-provider=external"] * has_cloud_controller,
        *(f"--{arg}" for arg in config.get("kubelet-arg", [])),
    )  # fmt: skip
    while has_cloud_controller and request("kubectl", ["taint", "node", node, f"{UNINITIALIZED}-"], "")["status"]:
        time.sleep(5)
    deploy_packaged(config)
    fail(f"process {os.wait()[0]} of a component exited")


if Path(sys.argv[0]).name == "ctr":
    os.execvp("ctr", ["ctr", *sys.argv[1:]])
elif sys.argv[1] == "kubectl":
    run_kubectl(sys.argv[2:])
elif sys.argv[1] == "server":
    serve()
else:
    # The lab excludes results whose k3s reports this suffix.
    print(f"k3s version {RELEASE} (stand-in)")
