"""An API server client with a persistent connection, which avoids the startup cost of kubectl."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Self

import requests
import yaml
from requests.adapters import HTTPAdapter
from urllib3.util import Retry

from lab.core.model import CommandError

_PATHS = {
    "Namespace": "api/v1/namespaces",
    "Pod": "api/v1/namespaces/{namespace}/pods",
    "LimitRange": "api/v1/namespaces/{namespace}/limitranges",
    "ResourceQuota": "api/v1/namespaces/{namespace}/resourcequotas",
    "RuntimeClass": "apis/node.k8s.io/v1/runtimeclasses",
}
"""API paths by kind. Other kinds are left to kubectl."""
_RESOURCES = {"node": "Node", "nodes": "Node", "pod": "Pod", "pods": "Pod", "serviceaccounts": "ServiceAccount"}
_TIMEOUT_S = 60.0


class Api:
    """A client for a local API server, using the admin credentials in ``folder``."""

    def __init__(self, url: str, folder: Path) -> None:
        self._url = url
        self._session = requests.Session()
        # Ignore proxy environment variables.
        self._session.trust_env = False
        self._session.verify = f"{folder}/ca.crt"
        self._session.cert = (f"{folder}/admin.crt", f"{folder}/admin.key")
        # A server restart closes the connection. These requests are idempotent, so they can be retried.
        self._session.mount("https://", HTTPAdapter(max_retries=Retry(2, allowed_methods={"GET", "PATCH"})))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._session.close()

    def get(self, path: str, timeout_s: float = _TIMEOUT_S) -> str:
        """Return the response body of a GET request, or raise CommandError."""
        return self._request("GET", path, timeout_s=timeout_s)

    def list_objects(self, *args: str) -> dict[str, Any] | None:
        """Emulate ``kubectl get KINDS`` with -A or -n NAMESPACE. Return None for unsupported arguments."""
        kinds, scope = args[0].split(","), args[1:]
        is_list = scope == ("-A",) or (len(scope) == 2 and scope[0] == "-n")
        if not is_list or any(kind not in _RESOURCES for kind in kinds):
            return None
        items = []
        for kind in kinds:
            prefix = f"namespaces/{scope[1]}/" if scope[0] == "-n" else ""
            resource = f"{_RESOURCES[kind].lower()}s"
            objects = json.loads(self.get(f"api/v1/{'' if resource == 'nodes' else prefix}{resource}"))["items"]
            items += [{"apiVersion": "v1", "kind": _RESOURCES[kind], **item} for item in objects]
        return {"items": items}

    def apply(self, manifest: str) -> bool:
        """Apply all objects server-side. If any kind is unsupported, apply nothing and return False."""
        documents = [document for document in yaml.safe_load_all(manifest) if document]
        if any(document["kind"] not in _PATHS for document in documents):
            return False
        for document in documents:
            metadata = document["metadata"]
            prefix = _PATHS[document["kind"]].format(namespace=metadata.get("namespace", "default"))
            self._request(
                "PATCH", f"{prefix}/{metadata['name']}?fieldManager=kubectl&force=true&fieldValidation=Strict", document
            )
        return True

    def _request(self, method: str, path: str, body: Any = None, timeout_s: float = _TIMEOUT_S) -> str:
        url = f"{self._url}/{path.lstrip('/')}"
        headers = {"Content-Type": "application/apply-patch+yaml"} if body is not None else {}
        data = None if body is None else json.dumps(body)
        try:
            response = self._session.request(method, url, data=data, headers=headers, timeout=timeout_s)
        except requests.RequestException as error:
            raise CommandError(f"cannot reach the API server: {error}") from error
        if not response.ok:
            raise CommandError(_extract_message(response))
        return response.text


def _extract_message(response: requests.Response) -> str:
    try:
        return str(response.json()["message"])
    except (ValueError, LookupError, TypeError):
        return f"{response.status_code} {response.text.strip()[-400:]}"
