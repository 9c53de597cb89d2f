"""The Makefile's targets, with fake package tools."""

import os
import shlex
import shutil
import subprocess

import pytest

from tests.conftest import ROOT

pytestmark = pytest.mark.skipif(not shutil.which("make"), reason="needs make")


def run_make(*args, path=os.defpath):
    argv = [shutil.which("make"), "--silent", f"--directory={ROOT}", *args]
    return subprocess.run(argv, env={"PATH": path}, capture_output=True, text=True, check=True).stdout


@pytest.mark.parametrize(("flags", "is_local"), [("", True), ("-v", True), ("--host me@203.0.113.7", False)])
def test_make_run_uses_local_nodes_unless_its_flags_select_others(flags, is_local):
    commands = run_make("--dry-run", "run", f"RUN_FLAGS={flags}").replace("\\\n", "").splitlines()
    (command,) = [line for line in commands if line.startswith(".venv/bin/lab run")]
    assert ("--provider local" in command) == is_local


@pytest.mark.parametrize(("missing", "installed"), [("vdeplug", []), ("bc|qemu-utils|vdeplug", ["bc", "qemu-utils"])])
def test_an_unknown_optional_package_is_skipped(tmp_path, missing, installed):
    scripts = {
        "dpkg-query": f"case $3 in {missing}) echo config-files;; *) echo installed;; esac",
        "apt-cache": '[ "$2" = vdeplug ] || echo "  Candidate: 1.0"',
        "apt-get": 'echo "apt-get $DEBIAN_FRONTEND $*"',
        "id": "echo 1000",
        "sudo": 'exec env -u DEBIAN_FRONTEND "$@"',
    }
    for name, script in scripts.items():
        (tmp_path / name).write_text(f"#!/bin/sh\n{script}\n")
        (tmp_path / name).chmod(0o755)
    output = run_make("packages", path=f"{tmp_path}:{os.defpath}")
    arguments = shlex.split(output.partition("apt-get noninteractive install")[2])
    assert [name for name in arguments if name in missing.split("|")] == installed
    assert bool(output) == bool(installed)
