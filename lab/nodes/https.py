"""Connections to servers on the internet: which certificate authorities they trust, and why one has failed."""

import ssl
from typing import Any

import requests
import truststore
from requests.adapters import HTTPAdapter
from urllib3 import ProxyManager
from urllib3.exceptions import ReadTimeoutError


class SystemTrustAdapter(HTTPAdapter):
    """Trusts the system's certificate authorities, in addition to those of requests or of REQUESTS_CA_BUNDLE.

    ``truststore.inject_into_ssl`` would also change the client of a node's API server, which must trust only its own.
    """

    def init_poolmanager(self, *args: Any, **options: Any) -> None:
        """Set up direct connections."""
        super().init_poolmanager(*args, **options, ssl_context=_create_context())

    def proxy_manager_for(self, proxy: str, **options: Any) -> ProxyManager:
        """Set up connections through a proxy."""
        manager: ProxyManager = super().proxy_manager_for(proxy, **options, ssl_context=_create_context())
        return manager


def _create_context() -> ssl.SSLContext:
    return truststore.SSLContext(ssl.PROTOCOL_TLS_CLIENT)


def open_session() -> requests.Session:
    """Return a session that trusts the system's certificate authorities."""
    session = requests.Session()
    session.mount("https://", SystemTrustAdapter())
    return session


def find_cause(error: BaseException) -> BaseException:
    """Return the innermost error, such as ConnectionRefusedError, which requests and urllib3 wrap several times."""
    if isinstance(error, ReadTimeoutError):
        # It names the time limit, and its own cause says only "timed out".
        return error
    for inner in (error.__cause__, *error.args):
        if isinstance(inner, BaseException):
            return find_cause(inner)
    return error


def explain_failure(error: BaseException) -> str:
    """Return the underlying reason why a request got no complete response."""
    cause = find_cause(error)
    reason = str(cause) or type(cause).__name__
    if isinstance(cause, ssl.SSLCertVerificationError):
        return f"{reason}; if a proxy inspects TLS, set REQUESTS_CA_BUNDLE to the file of its certificate authority"
    if isinstance(error, requests.exceptions.ProxyError):
        return f"the proxy failed: {reason}"
    return reason
