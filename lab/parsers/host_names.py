"""Recognize a Service, the API server or a failed name lookup in a command, a setting or a line of a log."""

import re
from collections.abc import Iterator

from lab.experiment.services import DOMAIN
from lab.kubernetes.upstream.pod_network import API_ADDRESS

FAILED_LOOKUP = re.compile(
    r"UnknownHost|no such host|ENOTFOUND|EAI_AGAIN|bad address '|name resolution|Name or service not known|"
    r"(not|n't) (resolve|translate) host|lookup \S+ on |host not found|Unknown \w+ server host|"
    r"Name does not resolve|can't find \S+: NXDOMAIN"
)
API_SERVER = re.compile(rf"\b{re.escape(API_ADDRESS)}\b|\bkubernetes\.default\b|//kubernetes(?![\w.-])")
API_VARIABLE = re.compile(r"\bKUBERNETES_(SERVICE_HOST|PORT)")
"""The kubelet gives every container the address of the API server in these variables."""
_HOST_CUE = re.compile(
    r"host|serv(er|ice)|svc|addr|endpoint|ur[li]|upstream|backend|peer|target|master|primary|broker|seed|"
    r"connect|resolv|lookup|n't find|\b(nc|ncat|telnet|ping|dig|wget|ssh|traceroute)\b|(?<!\S)-h\b|/dev/(tcp|udp)/",
    re.IGNORECASE,
)
"""The names of settings, programs and errors that take a host."""
_CUE_CHARS = 200
_PORT = re.compile(r"[: ]\d{2,5}\b")
_ORDINAL = re.compile(r"-(\d+$|\$)")
_LABEL = r"[\w-]{1,63}(?:\$[\w{}()]{1,63})?"


def find_service_hosts(text: str, name: str, namespace: str, *, is_local: bool) -> Iterator[str]:
    """Yield an empty string wherever a text has a Service as a host, and the pod's hostname for one of its members.

    ``is_local`` says whether the client is in the Service's namespace, so that the name alone is enough. That name can
    also be a program, a user or a file. So it counts only in a URL, before a port, or after a word such as ``host``.

    >>> list(find_service_hosts("nc db 5432; ping db-1.db.shop.svc", "db", "shop", is_local=True))
    ['', 'db-1']
    >>> list(find_service_hosts("db: cannot write /var/db or app.db", "db", "shop", is_local=True))
    []
    """
    if name not in text:
        return
    suffix = rf"\.{re.escape(namespace)}(?:\.svc(?:\.{re.escape(DOMAIN)})?)?"
    host = rf"(?<![\w.$-])(?:(?P<member>{_LABEL})\.)?{re.escape(name)}(?P<suffix>{suffix})?(?![\w-]|\.\w)"
    for match in re.finditer(host, text):
        member = match["member"] or ""
        before = text[max(0, match.start() - _CUE_CHARS) : match.start()].rpartition("\n")[2]
        if before.endswith("/") and not before.endswith(("//", "/dev/tcp/", "/dev/udp/")):
            continue
        is_address = before.endswith(("//", "@")) or _PORT.match(text, match.end()) or _ORDINAL.search(member)
        if match["suffix"] or (is_local and (is_address or _HOST_CUE.search(before))):
            yield member


def names_service(text: str, name: str, namespace: str, *, is_local: bool) -> bool:
    """Return whether a text has a Service or one of its members as a host, or a variable like ``DB_SERVICE_HOST``."""
    variable = f"{name.upper().replace('-', '_')}_SERVICE_HOST"
    if is_local and re.search(rf"\b{re.escape(variable)}\b", text):
        return True
    return any(True for _ in find_service_hosts(text, name, namespace, is_local=is_local))
