"""Certificates for one control plane."""

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass

import trustme

from lab.core.model import register_secret

CERTIFICATE_SUBJECTS: Mapping[str, tuple[str, str]] = {
    "apiserver": ("kube-apiserver", "system:masters"),
    "admin": ("lab-admin", "system:masters"),
    "scheduler": ("system:kube-scheduler", "lab"),
    "controller-manager": ("system:kube-controller-manager", "system:masters"),
    "kubelet": ("system:node:node", "system:nodes"),
    "kube-proxy": ("system:kube-proxy", "lab"),
    "coredns": ("system:coredns", "lab"),
}
"""Common name and organization of each certificate, which Kubernetes uses as user and group."""


@dataclass(frozen=True, slots=True)
class Pki:
    """PEM files by name: ``NAME.crt`` and ``NAME.key`` for ``ca`` and each subject, and ``sa.key`` for tokens."""

    texts: Mapping[str, str]

    @classmethod
    def make(cls, *addresses: str) -> Pki:
        """Create a CA and certificates that are valid for loopback and ``addresses``."""
        authority = trustme.CA()
        texts = {
            "ca.crt": _decode(authority.cert_pem),
            "ca.key": _decode(authority.private_key_pem),
        }
        register_secret(texts["ca.key"])
        for subject, (name, group) in CERTIFICATE_SUBJECTS.items():
            pair = authority.issue_cert("localhost", "127.0.0.1", *addresses, common_name=name, organization_name=group)
            texts[f"{subject}.crt"] = _decode(pair.cert_chain_pems[0])
            texts[f"{subject}.key"] = _decode(pair.private_key_pem)
            register_secret(texts[f"{subject}.key"])
        texts["sa.key"] = texts["apiserver.key"]
        return cls(texts)

    def kubeconfig(self, url: str, subject: str) -> str:
        """Return a kubeconfig for a subject. It contains the private key."""

        def encode(name: str) -> str:
            return base64.b64encode(self.texts[name].encode()).decode()

        cluster = {"server": url, "certificate-authority-data": encode("ca.crt")}
        user = {
            "client-certificate-data": encode(f"{subject}.crt"),
            "client-key-data": encode(f"{subject}.key"),
        }
        return json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "lab", "cluster": cluster}],
                "users": [{"name": subject, "user": user}],
                "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": subject}}],
                "current-context": "lab",
            }
        )


def _decode(pem: trustme.Blob) -> str:
    return pem.bytes().decode()
