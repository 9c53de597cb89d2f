"""Calls to DigitalOcean's API (docs.digitalocean.com/reference/api) through python-digitalocean.

Only ``Manager.get_data`` is used: the library's resource objects fall back to the default endpoint and have no timeout.
"""

import os
from http import HTTPStatus
from typing import Any, Self, cast
from urllib.parse import urlsplit

import digitalocean
import requests
from digitalocean.baseapi import DELETE, GET, POST
from urllib3.util import Retry

from lab.core.model import JSON, NodeError, UsageError
from lab.nodes import https

ENDPOINT_VARIABLES = ("LAB_DIGITALOCEAN_API", "DIGITALOCEAN_END_POINT")
"""Environment variables that override the API endpoint, in order of precedence."""
DEFAULT_ENDPOINT = "https://api.digitalocean.com/v2/"
CALL_S = 20.0
CREATE_REQUEST_S = 60.0
"""Request timeouts. Creation gets longer, because after a timeout the resource has to be searched for by name."""


def end_point() -> str:
    """Return the API endpoint. An invalid override raises UsageError and never falls back to the real API."""
    for variable in ENDPOINT_VARIABLES:
        address = os.environ.get(variable)
        if not address:
            continue
        url = urlsplit(address)
        if url.scheme not in ("http", "https") or not url.netloc:
            raise UsageError(f"{variable}={address}: expected a URL such as http://127.0.0.1:8080/v2/")
        return address.rstrip("/") + "/"
    return DEFAULT_ENDPOINT


class ApiError(NodeError):
    """An error response of the API itself, with its HTTP status."""

    def __init__(self, text: str, status: int) -> None:
        super().__init__(text)
        self.status = status

    @property
    def is_client_error(self) -> bool:
        """Whether the request was rejected without effect. After a server error or a timeout, it may have had one."""
        return 400 <= self.status < 500 and self.status != HTTPStatus.REQUEST_TIMEOUT

    @property
    def is_auth_error(self) -> bool:
        """Whether the token is invalid or lacks a scope, so that a retry cannot succeed."""
        return self.status in (HTTPStatus.UNAUTHORIZED, HTTPStatus.FORBIDDEN)


class _Retry(Retry):
    """Retries GET and DELETE on transient errors, and POST only if it was rate limited or could not connect."""

    def is_retry(self, method: str, status_code: int, has_retry_after: bool = False) -> bool:
        return status_code == HTTPStatus.TOO_MANY_REQUESTS or super().is_retry(method, status_code, has_retry_after)

    def increment(self, method: str | None = None, *args: Any, **options: Any) -> Self:
        # Behind a proxy or after a damaged TLS record, a lost response is an "other" error. urllib3 retries those
        # regardless of allowed_methods, which rented a second droplet.
        if method == POST and self.other != 0:
            return self.new(other=0).increment(method, *args, **options)
        return super().increment(method, *args, **options)


class _Manager(digitalocean.Manager):  # type: ignore[misc]
    """Adds timeouts, retries and the HTTP status of errors. The library has a public hook only for the timeout."""

    def __init__(self, token: str, timeout_s: float, retries: int) -> None:
        super().__init__(token=token, end_point=end_point())
        self._timeout_s = timeout_s
        # Use an auth callback, because .netrc would override a plain header.
        self._session.auth = self._authorize
        # After a redirect, requests would repeat a POST, or turn a DELETE into a GET.
        self._session.max_redirects = 0
        retry = _Retry(
            retries,
            backoff_factor=1,
            allowed_methods={"GET", "DELETE"},
            status_forcelist=(HTTPStatus.TOO_MANY_REQUESTS, 500, 502, 503, 504),
            raise_on_status=False,
        )
        for scheme in ("https://", "http://"):
            self._session.mount(scheme, https.SystemTrustAdapter(max_retries=retry))

    def _authorize(self, request: requests.PreparedRequest) -> requests.PreparedRequest:
        request.headers["Authorization"] = f"Bearer {self.token}"
        return request

    def get_timeout(self) -> float:
        return self._timeout_s

    def _BaseAPI__perform_request(self, url: str, method: str, params: JSON) -> requests.Response:
        if method == POST:
            # The library would bypass its session, and log the body, which contains the droplet's private host key.
            response: requests.Response = self._session.post(
                self.end_point + url, json=params, timeout=CREATE_REQUEST_S
            )
        else:
            response = cast(requests.Response, super()._BaseAPI__perform_request(url, method, params))
        if not response.ok:
            raise _build_status_error(method, url, response)
        return response


def _describe(method: str, path: str) -> str:
    return f"DigitalOcean, {method} {path.partition('?')[0]}"


def _build_status_error(method: str, path: str, response: requests.Response) -> NodeError:
    """Return an ApiError, unless the response is a proxy's, whose status does not tell what the API has done."""
    prefix = f"{_describe(method, path)}: {response.status_code}"
    try:
        message = response.json()["message"]
    except ValueError, LookupError, TypeError:
        if response.status_code != HTTPStatus.NOT_FOUND or response.content:
            return NodeError(f"{prefix}, possibly from a proxy: {response.text[:200] or response.reason}")
        message = response.reason
    return ApiError(f"{prefix}: {message}", response.status_code)


def _name_token(error: ApiError, variable: str) -> ApiError:
    message = str(error).rstrip(".")
    if error.status == HTTPStatus.UNAUTHORIZED:
        return ApiError(f"{message}; set {variable} to a valid API token", error.status)
    return ApiError(f"{message} (with the token in {variable})", error.status)


def _build_response_error(method: str, path: str, expected: str) -> NodeError:
    return NodeError(
        f"{_describe(method, path)}: expected {expected} in the response; check your proxy and {ENDPOINT_VARIABLES[0]}"
    )


class Client:
    """A client for one account. ``key`` is the response field that holds the resource or list.

    ``variable`` is the environment variable that the token came from.
    """

    def __init__(
        self, token: str, *, variable: str = "DIGITALOCEAN_TOKEN", timeout_s: float = CALL_S, retries: int = 5
    ) -> None:
        self._manager = _Manager(token, timeout_s, retries)
        self._variable = variable

    def _call(self, method: str, path: str, params: JSON | None = None) -> JSON:
        try:
            data = self._manager.get_data(path, type=method, params=params)
        except ApiError as error:
            if error.is_auth_error:
                raise _name_token(error, self._variable) from error
            raise
        except requests.TooManyRedirects as error:
            raise _build_response_error(method, path, "no redirect") from error
        except OSError as error:
            raise NodeError(f"{_describe(method, path)}: request failed: {https.explain_failure(error)}") from error
        except (digitalocean.Error, AttributeError) as error:
            # The library raises AttributeError for JSON that is not an object.
            raise _build_response_error(method, path, "a JSON object") from error
        return data if isinstance(data, dict) else {}

    def _call_for_resource(self, method: str, path: str, key: str, params: JSON | None = None) -> JSON:
        resource = self._call(method, path, params).get(key)
        if not isinstance(resource, dict):
            raise _build_response_error(method, path, f"the field {key!r}")
        return resource

    def create(self, path: str, key: str, **body: Any) -> JSON:
        """Create a resource. It may exist even after an error, unless the API has rejected the request."""
        return self._call_for_resource(POST, path, key, body)

    def post(self, path: str, **body: Any) -> None:
        """Send a POST request whose response has no body."""
        self._call(POST, path, body)

    def find(self, path: str, key: str) -> JSON | None:
        """Get a resource; None if the API returns 404."""
        try:
            return self._call_for_resource(GET, path, key)
        except ApiError as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return None
            raise

    def all(self, path: str, key: str, **filters: str) -> list[JSON]:
        resources: list[JSON] = []
        page = 1
        while True:
            # Without an explicit page the library follows the `next` link, which may leave the configured endpoint.
            data = self._call(GET, path, {**filters, "page": page, "per_page": 200})
            if key not in data and data.get("meta") != {"total": 0}:
                raise _build_response_error(GET, path, f"the field {key!r}")
            resources += data.get(key) or []
            pages = data.get("links", {}).get("pages", {})
            if not pages.get("next"):
                return resources
            page += 1

    def delete(self, path: str) -> bool:
        """Request deletion of a resource. Return False if the API returns 404."""
        try:
            self._call(DELETE, path)
        except ApiError as error:
            if error.status == HTTPStatus.NOT_FOUND:
                return False
            raise
        return True
