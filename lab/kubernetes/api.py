"""The API server over one kept connection: each start of kubectl costs more than the answer."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any, Self

import requests
import yaml
from requests.adapters import HTTPAdapter
from urllib3.util import Retry

from lab.core.model import CommandError

_PLACES = {
    "Namespace": "api/v1/namespaces",
    "Pod": "api/v1/namespaces/{namespace}/pods",
    "LimitRange": "api/v1/namespaces/{namespace}/limitranges",
    "ResourceQuota": "api/v1/namespaces/{namespace}/resourcequotas",
    "RuntimeClass": "apis/node.k8s.io/v1/runtimeclasses",
}
"""Where objects of a kind are; for others kubectl knows the way."""
_RESOURCES = {"node": "Node", "nodes": "Node", "pod": "Pod", "pods": "Pod", "serviceaccounts": "ServiceAccount"}
_TIMEOUT_S = 60.0


class Api:
    """An API server on this machine, as the administrator whose files are in ``folder``."""

    def __init__(self, url: str, folder: Path) -> None:
        self._url = url
        self._session = requests.Session()
        # A proxy of the environment leads elsewhere.
        self._session.trust_env = False
        self._session.verify = f"{folder}/ca.crt"
        self._session.cert = (f"{folder}/admin.crt", f"{folder}/admin.key")
        # A server that is started anew closes the connection; none of these requests does harm a second time.
        self._session.mount("https://", HTTPAdapter(max_retries=Retry(2, allowed_methods={"GET", "PATCH"})))

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self._session.close()

    def get(self, path: str) -> str:
        """The answer to GET of a path, as it came; CommandError with the server's words when it refuses."""
        return self._ask("GET", path)

    def listed(self, *words: str) -> dict[str, Any] | None:
        """What ``kubectl get`` gives for these words, as far as they are known here: kinds and -A or -n NAMESPACE."""
        kinds, where = words[0].split(","), words[1:]
        is_list = where == ("-A",) or (len(where) == 2 and where[0] == "-n")
        if not is_list or any(kind not in _RESOURCES for kind in kinds):
            return None
        items = []
        for kind in kinds:
            place = f"namespaces/{where[1]}/" if where[0] == "-n" else ""
            resource = f"{_RESOURCES[kind].lower()}s"
            found = json.loads(self.get(f"api/v1/{'' if resource == 'nodes' else place}{resource}"))["items"]
            items += [{"apiVersion": "v1", "kind": _RESOURCES[kind], **item} for item in found]
        return {"items": items}

    def apply(self, manifest: str) -> bool:
        """Server-side apply of every object; False, and nothing done, when it holds a kind that is not known here."""
        documents = [document for document in yaml.safe_load_all(manifest) if document]
        if any(document["kind"] not in _PLACES for document in documents):
            return False
        for document in documents:
            metadata = document["metadata"]
            place = _PLACES[document["kind"]].format(namespace=metadata.get("namespace", "default"))
            self._ask(
                "PATCH", f"{place}/{metadata['name']}?fieldManager=kubectl&force=true&fieldValidation=Strict", document
            )
        return True

    def _ask(self, method: str, path: str, body: Any = None) -> str:
        url = f"{self._url}/{path.lstrip('/')}"
        kind = {"Content-Type": "application/apply-patch+yaml"} if body is not None else {}
        data = None if body is None else json.dumps(body)
        try:
            answer = self._session.request(method, url, data=data, headers=kind, timeout=_TIMEOUT_S)
        except requests.RequestException as error:
            raise CommandError(f"the API server does not answer: {error}") from error
        if not answer.ok:
            raise Refused(_message(answer))
        return answer.text


class Refused(CommandError):
    """The API server answered, and said no; the text is its own."""


def _message(answer: requests.Response) -> str:
    try:
        return str(answer.json()["message"])
    except (ValueError, LookupError, TypeError):
        return f"{answer.status_code} {answer.text.strip()[-400:]}"
