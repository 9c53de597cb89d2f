"""Fixtures for runs on Debian's kernel under QEMU."""

import os
import subprocess

import pytest

from lab.results.store import Store
from tests.conftest import NEWEST, ROOT

STAGES = ("class", "kernel", "quota", "eviction")
PROGRAMS = {
    "buffer": "dd if=/dev/zero bs=70M count=1 | sleep 9999",
    # The kernel never kills it: under a low limit, it reads the file from disk again and again.
    "files": "dd if=/dev/zero of=/a bs=1M count=60 conv=fsync; while dd if=/a of=/dev/null bs=1M; do sleep 2; done",
}


@pytest.fixture(scope="module")
def run_lab(qemu, cache, artifacts):
    """Return a function that runs a command of the lab on a new node."""
    environment = {**os.environ, "LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts)}

    def run(*args):
        argv = [*qemu.lab, *args, f"--versions={NEWEST}", "--provider=local"]
        return subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=900 * qemu.slowdown)

    return run


@pytest.fixture(scope="module")
def attempts(run_lab, tmp_path_factory):
    results = tmp_path_factory.mktemp("results")
    result = run_lab("run", str(ROOT), "--quick", f"--stages={','.join(STAGES)}", f"--results={results}")
    print(result.stdout, result.stderr)
    return {attempt.stage: attempt for attempt in Store(results).attempts(quick=True)}
