"""Where User-Mode Linux differs from a stock kernel without kernel.patch."""

import subprocess
import time
from pathlib import Path

import pytest

from lab.nodes.contract import NodeOptions
from lab.nodes.host import Command
from lab.nodes.local.provider import LocalProvider
from tests.helpers.images import require_program

SOURCE = Path(__file__).with_name("stock_behaviour.c")
PROGRAM = "/opt/lab/stock-behaviour"


@pytest.fixture(scope="module")
def node(cache, artifacts, tmp_path_factory):
    provider = LocalProvider(cache, artifacts, NodeOptions(vcpus=2, memory_mib=512), print)
    program = tmp_path_factory.mktemp("program") / "stock-behaviour"
    subprocess.run([require_program("gcc"), "-static", "-pthread", "-o", program, SOURCE], check=True)
    with provider.node("stock", expires_s=time.time() + 3600, files={PROGRAM: program}, keep=lambda: False) as node:
        yield node


@pytest.mark.matrix("dirty-pages", "page-tables")
@pytest.mark.parametrize("check", ["flush", "dirty-pages", "page-tables", "user-time"])
def test_the_kernel_behaves_as_a_stock_one(node, check):
    assert node.host.run(Command(argv=(PROGRAM, check), timeout_s=300, check=False)).exit_status == 0
