"""The fixtures of the command line, with API servers that accept every object."""

import pytest

from labtools.check.servers import Servers
from tests.cli.conftest import experiment, no_cloud, only_class  # noqa: F401
from tests.cli.conftest import node as fake_node  # noqa: F401
from tests.labtools.check.fakes import accept_objects


@pytest.fixture
def node(fake_node, monkeypatch):
    monkeypatch.setattr(Servers, "_ask_together", accept_objects)
    return fake_node
