"""An API server client with a persistent connection, which avoids the startup cost of kubectl."""

import json
import re
from pathlib import Path
from typing import Any, Self

import requests
from requests.adapters import HTTPAdapter
from urllib3.util import Retry

from lab.core.formatting import keep_end
from lab.core.model import CommandError
from lab.kubernetes.client.replies import Reply
from lab.kubernetes.client.responses import Response
from lab.manifest.documents import dump_request, load_documents

_PATHS = {
    "Namespace": "api/v1/namespaces",
    "Pod": "api/v1/namespaces/{namespace}/pods",
    "LimitRange": "api/v1/namespaces/{namespace}/limitranges",
    "ResourceQuota": "api/v1/namespaces/{namespace}/resourcequotas",
    "RuntimeClass": "apis/node.k8s.io/v1/runtimeclasses",
}
"""API paths by kind. Other kinds are left to kubectl."""
_KINDS = {"node": "Node", "nodes": "Node", "pod": "Pod", "pods": "Pod", "serviceaccounts": "ServiceAccount"}
_APPLY_QUERY = "fieldManager={field_manager}&force=true&fieldValidation=Strict"
_TIMEOUT_S = 60.0
_MAX_BODY_BYTES = 3 * 1024 * 1024
"""The API server's ``MaxRequestBodyBytes``, which no flag changes."""
_WARNING = re.compile(r'299 \S+ "((?:[^"\\]|\\.)*)"')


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
        retry = Retry(2, allowed_methods={"GET", "PATCH"})
        self._session.mount("https://", HTTPAdapter(max_retries=retry))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._session.close()

    def get(self, path: str, timeout_s: float = _TIMEOUT_S) -> str:
        """Return the response body of a GET request, or raise CommandError."""
        return self._request("GET", path, timeout_s=timeout_s)

    def list_objects(self, *args: str) -> dict[str, Any] | None:
        """Emulate ``kubectl get KINDS`` with -A or -n NAMESPACE. Return None for unsupported arguments."""
        resources = args[0].split(",")
        match args[1:]:
            case ("-A",):
                prefix = ""
            case ("-n", namespace):
                prefix = f"namespaces/{namespace}/"
            case _:
                return None
        if any(resource not in _KINDS for resource in resources):
            return None
        items = []
        for resource in resources:
            items += self._list_kind(_KINDS[resource], prefix)
        return {"items": items}

    def _list_kind(self, kind: str, namespace_prefix: str) -> list[dict[str, Any]]:
        prefix = "" if kind == "Node" else namespace_prefix
        response = self.get(f"api/v1/{prefix}{kind.lower()}s")
        objects = json.loads(response)["items"]
        return [{"apiVersion": "v1", "kind": kind, **obj} for obj in objects]

    def apply(self, manifest: str, field_manager: str = "") -> bool:
        """Apply all objects server-side. If any kind is unsupported, apply nothing and return False."""
        documents = load_documents(manifest)
        if any(document["kind"] not in _PATHS for document in documents):
            return False
        query = _APPLY_QUERY.format(field_manager=field_manager or "kubectl")
        for document in documents:
            metadata = document["metadata"]
            namespace = metadata.get("namespace", "default")
            collection = _PATHS[document["kind"]].format(namespace=namespace)
            self._request("PATCH", f"{collection}/{metadata['name']}?{query}", document)
        return True

    def post(self, path: str, body: Any) -> Response:
        """Emulate ``kubectl create --raw``, which prints warnings and a rejection on standard error."""
        response = self._send("POST", path, body, _TIMEOUT_S)
        lines = [f"Warning: {text}" for text in _list_warnings(response)]
        if not response.ok:
            lines += _describe_rejection(response)
        return Response(
            status=response.status_code,
            exit_status=0 if response.ok else 1,
            stdout=response.text if response.ok else "",
            stderr="".join(f"{line}\n" for line in lines),
            seconds=response.elapsed.total_seconds(),
        )

    def submit(self, path: str, body: Any) -> Reply:
        """Send an object, and return the reply with its causes."""
        response = self._send("POST", path, body, _TIMEOUT_S)
        return Reply.from_http(
            response.status_code, response.content.decode(errors="replace"), _list_warnings(response)
        )

    def _request(self, method: str, path: str, body: Any = None, timeout_s: float = _TIMEOUT_S) -> str:
        response = self._send(method, path, body, timeout_s)
        if not response.ok:
            raise CommandError(_extract_message(response))
        return response.text

    def _send(self, method: str, path: str, body: Any, timeout_s: float) -> requests.Response:
        url = f"{self._url}/{path.lstrip('/')}"
        headers = {}
        data = None
        if body is not None:
            headers["Content-Type"] = "application/apply-patch+yaml" if method == "PATCH" else "application/json"
            # The server reads one byte beyond its limit, refuses the request, and closes the connection.
            # A client that is still sending then loses the reply.
            data = dump_request(body).encode()[: _MAX_BODY_BYTES + 1]
        try:
            return self._session.request(method, url, data=data, headers=headers, timeout=timeout_s)
        except requests.RequestException as error:
            raise CommandError(f"cannot reach the API server: {error}") from error


def _list_warnings(response: requests.Response) -> list[str]:
    """Each header has the form ``299 - "text"``, and requests joins them with commas."""
    quoted = _WARNING.findall(response.headers.get("Warning", ""))
    return [re.sub(r"\\(.)", r"\1", text) for text in quoted]


def _describe_rejection(response: requests.Response) -> list[str]:
    """Return kubectl's lines for a Status. It lists the causes of an invalid object."""
    try:
        status = response.json()
        if status["reason"] != "Invalid":
            return [f"Error from server ({status['reason']}): {status['message']}"]
        details = status["details"]
        causes = dict.fromkeys(map(_describe_cause, details["causes"]))
        return [f'The {details["kind"]} "{details.get("name", "")}" is invalid: ', *causes]
    except ValueError, LookupError, TypeError:
        return [f"Error from server: {_extract_message(response)}"]


def _describe_cause(cause: dict[str, str]) -> str:
    """The refusal of an admission policy is about no field."""
    return f"* {cause['field']}: {cause['message']}" if cause.get("field") else f"* {cause['message']}"


def _extract_message(response: requests.Response) -> str:
    try:
        return str(response.json()["message"])
    except ValueError, LookupError, TypeError:
        return f"{response.status_code} {keep_end(response.text.strip(), 400)}"
