"""The control plane and kubectl of the fake k3s, which run on this machine.

Inside User-Mode Linux they would use several times the CPU that k3s uses on a droplet, and invalidate every CPU window.
"""

import json
import shutil
import subprocess
import time
from pathlib import Path
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread

from lab.kubernetes.binaries.releases import ETCD, KNOWN, KUBERNETES, Releases
from lab.kubernetes.upstream.pki import Pki
from lab.nodes.host import find_free_ports
from lab.nodes.local import processes
from lab.nodes.local.network import LOCAL_ADDRESS

HOME = "/opt/fake-k3s"


class ControlPlane(ThreadingTCPServer):
    """Serves one machine on loopback: a request is a line of JSON with a method's name and its arguments."""

    daemon_threads = True

    def __init__(self, folder: Path, releases: Releases, version: str) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        self.folder = folder
        self.version = version
        self.binaries = releases.get(KUBERNETES, version)
        self.etcd = releases.get(ETCD, KNOWN["etcd"])["etcd"]
        Thread(target=self.serve_forever, daemon=True).start()

    def close(self) -> None:
        self.shutdown()
        self.server_close()
        processes.kill_all(self.folder)

    def list_files(self, *faults: str):
        """Return the texts and the binaries that the fake needs on its machine."""
        settings = {"release": f"{self.version}+k3s1", "backend": [LOCAL_ADDRESS, self.server_address[1]]}
        texts = {"settings.json": json.dumps(settings), **dict.fromkeys(faults, "")}
        binaries = {f"{HOME}/kubelet": self.binaries["kubelet"].resolve()}
        return {f"{HOME}/{name}": (text, 0o600) for name, text in texts.items()}, binaries

    def start(self, apiserver_args, scheduler_args, manager_args):
        """Start an empty cluster with the flags of pkg/daemons/control/server.go. Return the files of server/tls."""
        processes.kill_all(self.folder)
        shutil.rmtree(self.folder, ignore_errors=True)
        self.folder.mkdir()
        (port,) = find_free_ports(1)
        # k3s signs servers and clients with different CAs.
        server = Pki.make(LOCAL_ADDRESS).texts
        client = Pki.make().texts
        access = Pki({**client, "ca.crt": server["ca.crt"]})
        files = {
            "server-ca.crt": server["ca.crt"],
            "serving.crt": server["apiserver.crt"],
            "serving.key": server["apiserver.key"],
            "service.key": server["sa.key"],
            "client-ca.crt": client["ca.crt"],
            "client-admin.crt": client["admin.crt"],
            "client-admin.key": client["admin.key"],
            "admin.kubeconfig": access.kubeconfig(f"https://127.0.0.1:{port}", "admin"),
            "kubelet.kubeconfig": access.kubeconfig(f"https://{LOCAL_ADDRESS}:{port}", "kubelet"),
        }
        for name, text in files.items():
            (self.folder / name).write_text(text)
        self._spawn(
            self.etcd, "--data-dir=db", "--listen-client-urls=unix://etcd:0", "--listen-peer-urls=unix://peer:0",
            "--advertise-client-urls=http://localhost:1", "--unsafe-no-fsync",
        )  # fmt: skip
        self._spawn(
            self.binaries["kube-apiserver"],
            "--bind-address=127.0.0.1",
            f"--secure-port={port}",
            f"--advertise-address={LOCAL_ADDRESS}",
            "--etcd-servers=unix://etcd:0",
            "--client-ca-file=client-ca.crt",
            "--tls-cert-file=serving.crt",
            "--tls-private-key-file=serving.key",
            "--service-account-key-file=service.key",
            "--service-account-signing-key-file=service.key",
            "--service-cluster-ip-range=10.43.0.0/16",
            "--service-account-issuer=https://kubernetes.default.svc.cluster.local",
            "--authorization-mode=Node,RBAC",
            "--enable-admission-plugins=NodeRestriction",
            "--anonymous-auth=false",
            "--allow-privileged=true",
            *(f"--{arg}" for arg in apiserver_args),
        )
        while self.kubectl(["get", "--raw=/readyz"], "")["status"]:
            time.sleep(1)
        common = "--kubeconfig=admin.kubeconfig", "--leader-elect=false", "--secure-port=0"
        self._spawn(self.binaries["kube-scheduler"], *common, *(f"--{arg}" for arg in scheduler_args))
        self._spawn(
            self.binaries["kube-controller-manager"], *common, "--service-account-private-key-file=service.key",
            "--root-ca-file=server-ca.crt", *(f"--{arg}" for arg in manager_args),
        )  # fmt: skip
        return files

    def _spawn(self, binary: Path, *args: str) -> None:
        log = self.folder / f"{binary.name}.log"
        processes.start([str(binary), *args], folder=self.folder, log=log, env={"NO_PROXY": "*"})

    def kubectl(self, args, stdin):
        """Run kubectl. The paths in ``args`` are the machine's, so they are replaced."""
        args = [arg for arg in args if not arg.startswith(("--kubeconfig=", "--cache-dir="))]
        argv = [self.binaries["kubectl"], "--kubeconfig=admin.kubeconfig", "--cache-dir=cache", *args]
        result = subprocess.run(argv, cwd=self.folder, env={}, input=stdin, capture_output=True, text=True, check=False)
        return {"status": result.returncode, "stdout": result.stdout, "stderr": result.stderr}


class Handler(StreamRequestHandler):
    def handle(self) -> None:
        method, *args = json.loads(self.rfile.readline())
        result = {"start": self.server.start, "kubectl": self.server.kubectl}[method](*args)
        self.wfile.write(json.dumps(result).encode())
