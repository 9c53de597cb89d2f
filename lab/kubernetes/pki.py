"""Certificates of one control plane, for as long as its node lives.

Kubernetes goes by common name and organization: ``system:node:NAME`` in ``system:nodes`` is a kubelet, and who is in
``system:masters`` may do anything.
"""

from __future__ import annotations

import base64
import json
from collections.abc import Mapping
from dataclasses import dataclass

import trustme

from lab.core.model import keep_secret

HOLDERS: Mapping[str, tuple[str, str]] = {
    "apiserver": ("kube-apiserver", "system:masters"),
    "admin": ("lab-admin", "system:masters"),
    "scheduler": ("system:kube-scheduler", "lab"),
    "controller-manager": ("system:kube-controller-manager", "lab"),
    "kubelet": ("system:node:node", "system:nodes"),
}
"""Who has a certificate: common name and organization."""


@dataclass(frozen=True, slots=True)
class Pki:
    """PEM texts by file name: ``ca.crt``, ``HOLDER.crt`` and ``HOLDER.key``, ``sa.key`` for the tokens of pods."""

    texts: Mapping[str, str]

    @classmethod
    def make(cls, *addresses: str) -> Pki:
        """A new authority; every server of it answers on loopback and at ``addresses``."""
        authority = trustme.CA()
        texts = {"ca.crt": authority.cert_pem.bytes().decode()}
        for holder, (name, group) in HOLDERS.items():
            pair = authority.issue_cert("localhost", "127.0.0.1", *addresses, common_name=name, organization_name=group)
            texts[f"{holder}.crt"] = pair.cert_chain_pems[0].bytes().decode()
            texts[f"{holder}.key"] = pair.private_key_pem.bytes().decode()
        texts["sa.key"] = texts["apiserver.key"]
        for name, text in texts.items():
            if name.endswith(".key"):
                keep_secret(text)
        return cls(texts)

    def kubeconfig(self, url: str, holder: str) -> str:
        """How a holder reaches the API server; JSON is YAML. A secret."""

        def text(name: str) -> str:
            return base64.b64encode(self.texts[name].encode()).decode()

        cluster = {"server": url, "certificate-authority-data": text("ca.crt")}
        user = {"client-certificate-data": text(f"{holder}.crt"), "client-key-data": text(f"{holder}.key")}
        return json.dumps(
            {
                "apiVersion": "v1",
                "kind": "Config",
                "clusters": [{"name": "lab", "cluster": cluster}],
                "users": [{"name": holder, "user": user}],
                "contexts": [{"name": "lab", "context": {"cluster": "lab", "user": holder}}],
                "current-context": "lab",
            }
        )
