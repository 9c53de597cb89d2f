"""The flags and configuration files of the components of upstream Kubernetes.

``folder`` is the control plane's folder on this machine, which has its certificates and kubeconfig files.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Any

from lab.kubernetes.contract import KUBELET_VERBOSITY, SANDBOX_IMAGE
from lab.kubernetes.upstream import pod_network
from lab.kubernetes.upstream.pki import CERTIFICATE_SUBJECTS
from lab.nodes.local import network

CREDENTIALS = "/etc/lab"
CONTROL_PLANE_ENVIRONMENT = {
    # These processes are short-lived, so they trade memory for a quicker start.
    "GOGC": "400",
    # They only connect to each other and to the node.
    "NO_PROXY": "*",
}

CONTAINERD = f"""\
version = 3
[plugins.'io.containerd.cri.v1.images'.pinned_images]
  sandbox = "{SANDBOX_IMAGE}"
[plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
  [plugins.'io.containerd.cri.v1.runtime'.containerd.runtimes.runc.options]
    SystemdCgroup = true
"""

UPSTREAM_KUBELET: Mapping[str, Any] = {
    # Every authenticated client is authorized, so only the lab's certificates may authenticate, and no tokens.
    "authentication": {
        "anonymous": {"enabled": False},
        "webhook": {"enabled": False},
        "x509": {"clientCAFile": f"{CREDENTIALS}/ca.crt"},
    },
    "authorization": {"mode": "AlwaysAllow"},
    "tlsCertFile": f"{CREDENTIALS}/reader.crt",
    "tlsPrivateKeyFile": f"{CREDENTIALS}/reader.key",
    "containerRuntimeEndpoint": "unix:///run/containerd/containerd.sock",
    "failSwapOn": False,
    "logging": {"verbosity": KUBELET_VERBOSITY},
}

KUBELET_WITH_TOKENS: Mapping[str, Any] = {
    "authentication": {**UPSTREAM_KUBELET["authentication"], "webhook": {"enabled": True}},
    "authorization": {"mode": "Webhook"},
}
"""Those of a stock kubelet, which asks the API server. A measurement must not depend on that: steps restart it."""

_KUBELET_USER, _ = CERTIFICATE_SUBJECTS["kubelet"]
READER_BINDING = f"""\
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: "lab:kubelet-reader"}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "system:kubelet-api-admin"}}
subjects: [{{apiGroup: rbac.authorization.k8s.io, kind: User, name: "{_KUBELET_USER}"}}]
"""
"""The lab queries the kubelet with the kubelet's own certificate."""

CONTROLLERS = (
    "resourcequota-controller", "namespace-controller", "node-lifecycle-controller", "taint-eviction-controller",
    "pod-garbage-collector-controller", "serviceaccount-controller", "root-ca-certificate-publisher-controller",
    "resourceclaim-controller",
)  # fmt: skip
"""Those that measurements need."""


def format_etcd_flags(folder: Path) -> list[str]:
    """Return the flags of an etcd that listens only on Unix sockets in its working directory."""
    return [
        "--name=lab",
        f"--data-dir={folder}/etcd",
        # The data is deleted with the node, so fsync would only slow down the API server.
        "--unsafe-no-fsync",
        "--log-level=error",
        "--listen-client-urls=unix://etcd:0",
        "--listen-peer-urls=unix://peer:0",
        "--advertise-client-urls=http://localhost:1",
        "--initial-advertise-peer-urls=http://localhost:2",
        "--initial-cluster=lab=http://localhost:2",
    ]


def format_apiserver_flags(folder: Path, port: int, *, user_access: bool, isolated: bool) -> list[str]:
    """Return the flags of the API server, without feature gates."""
    access = ["--authorization-mode=AlwaysAllow"]
    if user_access:
        access = [
            "--authorization-mode=Node,RBAC",
            "--kubelet-preferred-address-types=InternalIP",
            f"--egress-selector-config-file={folder}/egress.yaml",
        ]
    return [
        "--bind-address=127.0.0.1",
        f"--secure-port={port}",
        # By default, the API server needs a default route to find its address.
        f"--advertise-address={network.LOCAL_ADDRESS}",
        "--etcd-servers=unix://etcd:0",
        f"--client-ca-file={folder}/ca.crt",
        f"--tls-cert-file={folder}/apiserver.crt",
        f"--tls-private-key-file={folder}/apiserver.key",
        f"--kubelet-client-certificate={folder}/admin.crt",
        f"--kubelet-client-key={folder}/admin.key",
        f"--service-account-key-file={folder}/sa.key",
        f"--service-account-signing-key-file={folder}/sa.key",
        "--service-account-issuer=https://kubernetes.default.svc",
        f"--service-cluster-ip-range={pod_network.SERVICE_SUBNET}",
        f"--allow-privileged={not isolated}",
        "--anonymous-auth=false",
        *access,
        "--profiling=false",
    ]


def format_scheduler_flags(folder: Path, metrics_port: int | None) -> list[str]:
    """Return the flags of the scheduler, without feature gates."""
    return [
        f"--kubeconfig={folder}/scheduler.kubeconfig",
        "--leader-elect=false",
        *_format_serving_flags(folder, "scheduler", metrics_port),
    ]


def format_controller_manager_flags(
    folder: Path, metrics_port: int | None, *, user_access: bool, all_controllers: bool
) -> list[str]:
    """Return the flags of the controller manager, without feature gates."""
    return [
        "--leader-elect=false",
        *_format_serving_flags(folder, "controller-manager", metrics_port),
        f"--kubeconfig={folder}/controller-manager.kubeconfig",
        *_format_controller_flags(folder, user_access=user_access, all_controllers=all_controllers),
        f"--root-ca-file={folder}/ca.crt",
        f"--service-account-private-key-file={folder}/sa.key",
    ]


def _format_controller_flags(folder: Path, *, user_access: bool, all_controllers: bool) -> list[str]:
    if all_controllers:
        return [
            "--controllers=*",
            f"--cluster-signing-cert-file={folder}/ca.crt",
            f"--cluster-signing-key-file={folder}/ca.key",
            # It creates this folder, by default under /usr/libexec.
            f"--flex-volume-plugin-dir={folder}/volume-plugins",
        ]
    controllers = list(CONTROLLERS)
    if user_access:
        # The roles view, edit and admin are empty without aggregation.
        controllers.append("clusterrole-aggregation-controller")
    return [f"--controllers={','.join(controllers)}"]


def _format_serving_flags(folder: Path, component: str, metrics_port: int | None) -> list[str]:
    """A component listens only if its gates have to be verified. Only the group system:masters may read them."""
    if metrics_port is None:
        return ["--secure-port=0"]
    return [
        "--bind-address=127.0.0.1",
        f"--secure-port={metrics_port}",
        f"--client-ca-file={folder}/ca.crt",
        f"--tls-cert-file={folder}/{component}.crt",
        f"--tls-private-key-file={folder}/{component}.key",
        "--profiling=false",
    ]
