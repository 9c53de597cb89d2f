#!/usr/bin/python3
"""In the place of k3s on a node: upstream components behind its files, its unit and its command line (docs/k3s.md).

/opt/standin has them, with certificates by the names of lab/kubernetes/pki.py. It shows that the lab does what is
written there, not that k3s does.
"""

import json
import os
import shutil
import socket
import subprocess
import sys
import time
from pathlib import Path

HOME = Path("/opt/standin")
DATA = Path("/var/lib/rancher/k3s")
SOCKET = "/run/k3s/containerd/containerd.sock"
CONTAINERD = """\
version = 3
[grpc]
  address = "{socket}"
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "{sandbox}"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
    SystemdCgroup = true
"""


def run(name, *words):
    """All of Kubernetes is one program, which goes by the name that it is called by."""
    return subprocess.Popen([name, *words], executable=HOME / ("etcd" if name == "etcd" else "hyperkube"), cwd=HOME)


def serve():
    config = json.loads(Path("/etc/rancher/k3s/config.yaml").read_text())
    for folder in (DATA / "server/tls", DATA / "data/current/bin", Path(SOCKET).parent, Path("/etc/cni/net.d")):
        folder.mkdir(parents=True, exist_ok=True)
    for source, target in (
        ("ca.crt", "server-ca.crt"),
        ("admin.crt", "client-admin.crt"),
        ("admin.key", "client-admin.key"),
    ):
        shutil.copy(HOME / source, DATA / "server/tls" / target)
    shutil.copy(HOME / "admin.kubeconfig", "/etc/rancher/k3s/k3s.yaml")
    for name in ("containerd", "runc"):
        (DATA / "data/current/bin" / name).symlink_to(shutil.which(name))
    network = {"cniVersion": "1.0.0", "name": "standin", "plugins": [{"type": "loopback"}]}
    Path("/etc/cni/net.d/10.conflist").write_text(json.dumps(network))
    (HOME / "containerd.toml").write_text(CONTAINERD.format(socket=SOCKET, sandbox=config["pause-image"]))
    kubelet = {
        "authentication": {"anonymous": {"enabled": False}, "x509": {"clientCAFile": f"{HOME}/ca.crt"}},
        "authorization": {"mode": "AlwaysAllow"},
        "cgroupDriver": "systemd",
        "containerRuntimeEndpoint": f"unix://{SOCKET}",
        "failSwapOn": False,
        "tlsCertFile": f"{HOME}/kubelet.crt",
        "tlsPrivateKeyFile": f"{HOME}/kubelet.key",
    }
    kubelet |= json.loads((DATA / "agent/etc/kubelet.conf.d/50-lab.conf").read_text())
    (HOME / "kubelet.json").write_text(json.dumps(kubelet))

    subprocess.Popen(["containerd", f"--config={HOME}/containerd.toml"])
    run(
        "etcd",
        f"--data-dir={DATA}/server/db",
        "--listen-client-urls=unix://etcd:0",
        "--advertise-client-urls=http://localhost:1",
        "--log-level=error",
    )
    api = f"--kubeconfig={HOME}/admin.kubeconfig"
    run(
        "kube-apiserver", f"--bind-address={config['bind-address']}", "--etcd-servers=unix://etcd:0",
        "--client-ca-file=ca.crt", "--tls-cert-file=apiserver.crt", "--tls-private-key-file=apiserver.key",
        "--service-account-key-file=sa.key", "--service-account-signing-key-file=sa.key",
        "--service-account-issuer=https://kubernetes.default.svc", "--authorization-mode=AlwaysAllow",
        "--service-cluster-ip-range=10.43.0.0/16", *(f"--{word}" for word in config.get("kube-apiserver-arg", [])),
    )  # fmt: skip
    while run("kubectl", api, "get", "--raw=/readyz").wait():
        time.sleep(1)
    run("kube-scheduler", api, "--leader-elect=false", "--secure-port=0")
    run(
        "kube-controller-manager",
        api,
        "--leader-elect=false",
        "--secure-port=0",
        "--service-account-private-key-file=sa.key",
    )
    last = run(
        "kubelet", api, "--config=kubelet.json", f"--hostname-override={config['node-name']}", f"--v={config['v']}"
    )
    with socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM) as systemd:
        systemd.connect(os.environ["NOTIFY_SOCKET"])
        systemd.send(b"READY=1")
    sys.exit(last.wait())


if Path(sys.argv[0]).name == "ctr":
    os.execvp("ctr", ["ctr", *sys.argv[1:]])
elif sys.argv[1] == "kubectl":
    os.execv(HOME / "hyperkube", sys.argv[1:])
elif sys.argv[1] == "server":
    serve()
else:
    print(f"k3s version {(HOME / 'release').read_text()} (stand-in)")
