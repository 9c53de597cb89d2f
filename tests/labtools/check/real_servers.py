"""Fixtures that run `lab check` on the real API servers of two versions."""

import functools
import re
import shlex
import shutil
from contextlib import ExitStack, nullcontext

import pytest

from lab.cli.main import main
from lab.kubernetes.binaries.releases import Releases
from lab.kubernetes.upstream import api_server
from labtools.check.servers import _discover
from tests.conftest import NEWEST, require_version
from tests.labtools.check.samples import write_files

OLD = "v1.35.12"
ONE = f"--versions={NEWEST}"


@pytest.fixture(scope="module")
def servers(cache, artifacts):
    require_version(OLD)
    releases = Releases(cache=cache, artifacts=artifacts, progress=print)
    with ExitStack() as stack, pytest.MonkeyPatch.context() as patch:
        # A real check also sees what a new server serves.
        patch.setattr("labtools.check.servers._discover", functools.cache(_discover))

        @functools.cache
        def get_server(cell, start=api_server.start):
            return stack.enter_context(start(cache, releases, cell))

        yield get_server


@pytest.fixture
def check(servers, cache, tmp_path, monkeypatch, capfd):
    """Return a function that writes files and checks them. It returns the exit code, and both streams."""
    monkeypatch.setenv("LAB_CACHE", str(cache))
    monkeypatch.setattr(api_server, "start", lambda cache, releases, cell: nullcontext(servers(cell)))
    monkeypatch.chdir(tmp_path)

    def run(files, arguments):
        if any(name.endswith("Chart.yaml") for name in files) and not shutil.which("helm"):
            pytest.skip("helm is not installed")
        for version in re.findall(r"v1\.[\w.-]+", arguments):
            require_version(version)
        write_files(files)
        code = main(["check", *shlex.split(arguments)])
        return code, *capfd.readouterr()

    return run
