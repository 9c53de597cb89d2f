"""Runs `lab` on a system that tests/helpers/simulated_system/sitecustomize.py simulates."""

import os
import subprocess
import sys

from tests.conftest import ROOT


def simulate(system):
    """Return the environment variables of the simulation."""
    return {
        "LAB_TEST_SYSTEM": system,
        "PYTHONPATH": f"{ROOT / 'tests/helpers/simulated_system'}:{ROOT}",
        "PYTHONUTF8": "0",
    }


def run_lab(system, *args, code=0, cwd=None):
    """Check the exit code and return standard output, or standard error after a failure."""
    argv = [sys.executable, "-m", "lab", *map(str, args)]
    env = {**os.environ, **simulate(system)}
    result = subprocess.run(argv, env=env, cwd=cwd, capture_output=True, encoding="utf-8", check=False)
    print(result.stderr, result.stdout)
    assert result.returncode in (code if isinstance(code, tuple) else (code,))
    return result.stdout if result.returncode in (0, 1) else result.stderr
