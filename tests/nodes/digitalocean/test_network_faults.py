"""No fault of the network leaves a resource in silence.

The cases come from a recording of a droplet's undisturbed life, so a new request of the provider gets its own.
"""

import os
import re
import socket
import tempfile
import time
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

import pytest
from urllib3.connection import HTTPSConnection
from urllib3.util import connection

from lab.core.model import EXIT_LEFT_BEHIND, EXIT_OK, LabError
from lab.nodes.digitalocean import provider as droplet
from lab.nodes.digitalocean import resources
from lab.nodes.preflight import require
from tests.helpers.servers import AUTHORITY, Tunnel, serve
from tests.nodes import cloud as mock
from tests.nodes.digitalocean.clock import Clock
from tests.nodes.digitalocean.machine import Machine

DAMAGED_RECORD = bytes([23, 3, 3, 0, 40]) + b"x" * 40
"""TLS application data that cannot be decrypted."""
MOMENTS = ("before", "after")
"""Whether the fault comes before the API has acted, or after it."""
ROUTES = ("direct", "proxy")
METHODS = ("GET", "POST", "DELETE")
FAULTS = {
    # The connection closes without a response.
    "closed": (METHODS, MOMENTS, ROUTES),
    # The same, for this request and all later ones.
    "outage": (METHODS, ["after"], ROUTES),
    "damaged": (METHODS, ["after"], ["direct"]),
    # A proxy that inspects TLS responds with a page of its own.
    "307": (["POST"], ["after"], ["proxy"]),
    "408": (["POST"], ["after"], ["proxy"]),
    "302": (["DELETE"], ["before"], ["proxy"]),
    "404": (["DELETE"], ["before"], ["proxy"]),
}
SHORT_DELAYS = {"lag": 1, "key_lag": 3, "create_delay": 1, "delete_delay": 1, "firewall_delay": 1}
"""The mock still lags, but the recording has few repetitions."""
LOST_RESPONSES = ("closed", "damaged")


class Case(NamedTuple):
    """A fault of the request with this number in the recording."""

    number: int
    request: str
    fault: str
    moment: str
    route: str


class FaultyHandler(mock.Handler):
    """Adds each request to the ``requests`` of its server, and fails the one of the server's ``case``."""

    def handle_any(self):
        case = self.server.case
        text = self.read_body()
        number = len(self.server.requests)
        path = re.sub(r"/(nlab-[^/]+|[-\d]+)", "/ID", self.api_path)
        self.server.requests.append(f"{self.command} {path}")
        if case is None or number < case.number:
            self.respond(*self.act(text))
        elif number == case.number:
            self.fail(case, text)
        elif case.fault == "outage":
            self.close_connection = True
        else:
            self.respond(*self.act(text))

    do_GET = do_POST = do_DELETE = handle_any

    def fail(self, case, text):
        if case.moment == "after":
            self.act(text)
        if case.fault.isdigit():
            self.respond(int(case.fault), b"<html>A page of the proxy</html>")
            return
        if case.fault == "damaged":
            os.write(self.connection.fileno(), DAMAGED_RECORD)
        self.close_connection = True


class QuietTunnel(Tunnel):
    disable_nagle_algorithm = True

    def log_message(self, *_):
        pass


def disable_nagle(connect):
    """Through a proxy, each request with a body would otherwise wait for a delayed acknowledgment."""

    def connect_without_delay(*args, **options):
        opened = connect(*args, **options)
        opened.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        return opened

    return connect_without_delay


@contextmanager
def serve_account():
    """Yield the API's server and the proxy's, and point the lab at the API."""
    with (
        pytest.MonkeyPatch.context() as patch,
        tempfile.TemporaryDirectory() as folder,
        serve(FaultyHandler) as api,
        serve(QuietTunnel, is_tls=False) as proxy,
    ):
        for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
            patch.delenv(name)
        authority = f"{folder}/authority.pem"
        AUTHORITY.cert_pem.write_to_path(authority)
        patch.setenv("REQUESTS_CA_BUNDLE", authority)
        patch.setenv("SSL_CERT_FILE", authority)
        patch.setenv("LAB_DIGITALOCEAN_API", f"{api.url}/v2/")
        patch.setenv("DIGITALOCEAN_TOKEN", mock.TOKEN)
        # Validation is slow, and test_provider.py does it for the same requests.
        patch.setattr(mock, "DESCRIPTION", None)
        for module in (socket, connection):
            patch.setattr(module, "create_connection", disable_nagle(module.create_connection))
        patch.setattr(droplet, "RemoteHost", Machine)
        patch.setattr(resources, "LAG_S", 12)
        patch.setattr(resources, "DELETE_S", 18)
        yield api, proxy


@contextmanager
def close_connections():
    """The lab leaves that to its exit. Here, the sockets of all cases would add up to more than select() can take."""
    connect = HTTPSConnection.connect
    with ExitStack() as opened, pytest.MonkeyPatch.context() as patch:

        def connect_and_record(self):
            opened.callback(self.close)
            connect(self)

        patch.setattr(HTTPSConnection, "connect", connect_and_record)
        yield


class Outcome(NamedTuple):
    exit_code: int
    message: str
    cloud: mock.Cloud
    requests: list[str]


def rent_droplet(api, proxy, case):
    """Check the account, create a droplet and delete it, as a run does."""
    api.cloud = mock.Cloud()
    vars(api.cloud).update(SHORT_DELAYS)
    api.case = case
    api.requests = []
    proxy.connections = 0
    is_proxied = case is not None and case.route == "proxy"
    exit_code = EXIT_OK
    message = ""
    with close_connections(), pytest.MonkeyPatch.context() as patch, tempfile.TemporaryDirectory() as cache:
        clock = Clock.install(patch)
        if is_proxied:
            patch.setenv("HTTPS_PROXY", proxy.url)
        provider = droplet.DropletProvider(Path(cache), None, droplet.DropletOptions(allow_from="198.51.100.4"), print)
        try:
            require(provider.checks())
            with provider.node("v1.37.1", expires_s=time.time() + 3600, files={}, keep=lambda: False):
                if case is not None and case.fault == "404":
                    # The lab distrusts every 404 for a new resource.
                    clock.sleep(resources.LAG_S + 1)
        except LabError as error:
            exit_code = error.exit_code
            message = str(error)
    assert bool(proxy.connections) == is_proxied
    return Outcome(exit_code, message, api.cloud, api.requests)


def generate_cases():
    with serve_account() as servers:
        recording = rent_droplet(*servers, None).requests
    return [
        Case(number, request, fault, moment, route)
        for number, request in enumerate(recording)
        for fault, (methods, moments, routes) in FAULTS.items()
        if request.split()[0] in methods
        for moment in moments
        for route in routes
    ]


def name_case(case):
    return "-".join(map(str, case)).replace(" ", "-")


CASES = generate_cases()
LOST_CREATION = [case for case in CASES if case[1:] == ("POST droplets", "closed", "after", "proxy")][-1]
"""The API may reject earlier ones, until it knows the key."""


@pytest.fixture(scope="module")
def servers():
    with serve_account() as started:
        yield started


@pytest.mark.matrix(name_case(LOST_CREATION))
@pytest.mark.parametrize("case", CASES, ids=name_case)
def test_the_account_is_empty_or_what_is_left_is_named(servers, case):
    outcome = rent_droplet(*servers, case)

    assert outcome.requests[case.number] == case.request
    left = {path: by_id for path, by_id in outcome.cloud.resources.items() if by_id}
    if case.fault != "outage":
        assert left == {}
        assert outcome.exit_code != EXIT_LEFT_BEHIND, outcome.message
    for kind in resources.RESOURCE_KINDS:
        for key, resource in left.get(kind.path, {}).items():
            assert outcome.exit_code == EXIT_LEFT_BEHIND
            assert kind.title in outcome.message
            assert f"{kind.title} {key}" in outcome.message or resource["name"] in outcome.message
    if "droplets" in left:
        assert "firewalls" in left

    later_requests = outcome.requests[case.number + 1 :]
    if case.request.startswith("POST"):
        assert case.request not in later_requests
    elif case.fault in LOST_RESPONSES:
        assert later_requests[0] == case.request
        assert outcome.exit_code == EXIT_OK, outcome.message
