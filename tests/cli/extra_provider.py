"""A copy of the lab with one more provider of nodes."""

import subprocess
import sys

import pytest

PROVIDER = """
from dataclasses import dataclass
from typing import Annotated

from lab.nodes.contract import NodeOptions
from lab.nodes.folders import FolderProvider


@dataclass(frozen=True, slots=True, kw_only=True)
class Options(NodeOptions):
    rack: Annotated[int, "Rack of the server."] = 1
    size: Annotated[str | None, "Model of the server."] = None


class Servers(FolderProvider):
    name = "servers"
    title = "Servers"
    subfolder = "servers"
    options = Options

    def list_warnings(self):
        return [f"rack {self._options.rack!r}, size {self._options.size}"]

    def checks(self):
        return []

    def describe_node(self):
        return {"provider": self.name}

    node = delete_node = None


PROVIDER = Servers
"""
LAB = "import lab.nodes; lab.nodes.PROVIDERS['servers'] = 'servers'; from lab.cli.main import start; start()"


@pytest.fixture
def lab(tmp_path, monkeypatch):
    (tmp_path / "servers.py").write_text(PROVIDER)
    monkeypatch.setenv("COLUMNS", "200")

    def run(line):
        argv = [sys.executable, "-c", LAB, *line.split()]
        result = subprocess.run(argv, cwd=tmp_path, capture_output=True, text=True, timeout=300)
        return result.returncode, result.stdout + result.stderr

    return run


def check_a_shared_flag_has_the_help_of_each_provider(lab, subcommand):
    _, output = lab(f"{subcommand} --help")
    for text in (
        "Servers (--provider servers)",
        "Rack of the server (default: 1).",
        "Droplet size",
        "Model of the server.",
    ):
        assert text in output
