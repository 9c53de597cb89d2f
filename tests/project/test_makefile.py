"""The Makefile's targets, with fake package tools."""

import os
import re
import shlex
import shutil
import subprocess
import sys
import tomllib
from itertools import chain

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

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


@pytest.mark.parametrize(
    ("variables", "is_local"),
    [
        ([], True),
        (["DIGITALOCEAN_TOKEN=a"], False),
        (["DIGITALOCEAN_TOKEN=a", "RUN_FLAGS=--provider local"], True),
        (["RUN_FLAGS=--host me@203.0.113.7"], False),
    ],
)
def test_make_article_installs_debian_packages_only_for_local_nodes(variables, is_local):
    assert ("mmdebstrap" in run_make("--dry-run", "article", *variables)) == is_local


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


@pytest.mark.parametrize("target", ["article", "summary", "confirm-k3s", "test-fast", "lint"])
def test_a_target_without_local_nodes_needs_no_apt(tmp_path, target):
    """The fake Python creates an environment whose programs only print their arguments."""
    tools = tmp_path / "bin"
    tools.mkdir()
    for name in ("sh", "mkdir", "ln", "test", "touch"):
        (tools / name).symlink_to(shutil.which(name))
    links = "pip lab pytest ruff mypy lint-imports shellcheck"
    script = (
        f'[ "$1" = -m ] || exit 0; mkdir -p .venv/bin; for name in {links}; do ln -s {tools}/echo .venv/bin/$name; done'
    )
    for name, text in {"python3": script, "echo": 'echo "$@"'}.items():
        (tools / name).write_text(f"#!/bin/sh\n{text}\n")
        (tools / name).chmod(0o755)
    (tmp_path / "scripts").symlink_to(ROOT / "scripts")
    (tmp_path / "tests/e2e").mkdir(parents=True)
    for name in ("pyproject.toml", "constraints.txt", "tests/e2e/confirm_k3s.sh"):
        (tmp_path / name).touch()
    argv = [shutil.which("make"), "--silent", f"--file={ROOT}/Makefile", target]
    result = subprocess.run(argv, cwd=tmp_path, env={"PATH": str(tools)}, capture_output=True, text=True)

    assert (result.returncode, result.stderr) == (0, "")
    assert "--constraint constraints.txt" in result.stdout


NEWER_SYNTAX = re.compile(
    r"\b(private|undefine)\s|^-?load\s|^define .*=|^[\w ]+(::=|:::=|!=)|&:|\$\((file|guile|let|intcmp)\s"
    r"|\.(ONESHELL|RECIPEPREFIX|SHELLFLAGS|SHELLSTATUS|EXTRA_PREREQS|WAIT|NOTINTERMEDIATE)\b"
    r"|^[^\t].*:\s*(export|override)\s+(export|override)\s"
)
"""What the releases of GNU Make after 3.81 have added."""


def test_the_makefile_has_only_the_syntax_of_the_make_of_macos():
    lines = [line.partition("#")[0] for line in (ROOT / "Makefile").read_text().splitlines()]
    assert list(filter(NEWER_SYNTAX.search, lines)) == []


@pytest.fixture
def make_with_python(tmp_path):
    """Runs `make summary` with a Python that claims a version. Its environments have programs that do nothing."""
    for name in ("pyproject.toml", "constraints.txt"):
        (tmp_path / name).touch()
    (tmp_path / "fake.py").write_text(
        """
import os, shutil, sys, venv
version, option, *sys.argv = sys.argv[1:]
if option == "-m":
    venv.create(".venv", clear="--clear" in sys.argv, symlinks=True)
    for name in ("pip", "lab"):
        os.symlink(shutil.which("true"), f".venv/bin/{name}")
elif "ensurepip" not in sys.argv[0]:
    sys.version, sys.version_info = version, tuple(map(int, version.split(".")))
    exec(sys.argv[0])
"""
    )

    def run(version):
        argv = ["make", "--silent", f"--file={ROOT}/Makefile", "summary", f"PYTHON={sys.executable} fake.py {version}"]
        return subprocess.run(argv, cwd=tmp_path, env={"PATH": os.environ["PATH"]}, capture_output=True, text=True)

    return run


def test_an_old_python_is_named_with_a_remedy_that_replaces_its_environment(tmp_path, make_with_python):
    oldest = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]["requires-python"].removeprefix(">=")
    (tmp_path / ".venv/bin").mkdir(parents=True)
    (tmp_path / ".venv/bin/python3.10").touch()

    refused = make_with_python("3.10.13")

    assert refused.returncode != 0
    line = refused.stderr.splitlines()[0]
    assert f"is Python 3.10.13, but the lab needs {oldest} or later" in line
    assert "make summary PYTHON=" in line
    assert make_with_python(f"{oldest}.0").returncode == 0
    assert not (tmp_path / ".venv/bin/python3.10").exists()


def test_an_environment_with_an_old_python_stays_until_there_is_a_newer_one(tmp_path, make_with_python):
    python = tmp_path / ".venv/bin/python"
    python.parent.mkdir(parents=True)
    python.write_text(f'#!/bin/sh\nexec {sys.executable} fake.py 3.11.2 "$@"\n')
    python.chmod(0o755)
    (tmp_path / ".venv/.installed").touch()
    os.utime(tmp_path / ".venv/.installed", (0, 0))

    assert "is Python 3.11.2, but the lab needs" in make_with_python("3.11.2").stderr
    assert not python.is_symlink()
    assert make_with_python("3.15.0").returncode == 0
    assert python.is_symlink()


@pytest.mark.parametrize(
    ("versions", "chosen"),
    [
        ({"python3": "3.11.2", "python3.15": "3.15.0"}, "python3.15"),
        ({"python3": "3.16.0", "python3.15": "3.15.0"}, "python3"),
        ({"python3": "3.11.2"}, "python3"),
    ],
)
def test_python3_is_the_default_unless_only_the_other_is_new_enough(tmp_path, make_with_python, versions, chosen):
    for name, version in versions.items():
        (tmp_path / name).write_text(f'#!/bin/sh\nexec {sys.executable} {tmp_path}/fake.py {version} "$@"\n')
        (tmp_path / name).chmod(0o755)
    assert f"\n{chosen} -m venv build/uv" in run_make("--dry-run", "constraints", path=str(tmp_path))


def test_a_complete_environment_is_updated_whatever_the_default_python(tmp_path, make_with_python):
    assert make_with_python("3.15.0").returncode == 0
    (tmp_path / ".venv/bin/other").touch()
    os.utime(tmp_path / ".venv/.installed", (0, 0))

    assert make_with_python("3.9.6").returncode == 0
    assert (tmp_path / ".venv/bin/other").exists()


def test_an_environment_that_the_user_has_created_keeps_its_packages(tmp_path, make_with_python):
    assert make_with_python("3.15.0").returncode == 0
    (tmp_path / ".venv/bin/other").touch()
    (tmp_path / ".venv/.installed").unlink()

    assert make_with_python("3.15.0").returncode == 0
    assert (tmp_path / ".venv/bin/other").exists()


def test_every_dependency_is_pinned_within_its_range():
    project = tomllib.loads((ROOT / "pyproject.toml").read_text())["project"]
    lines = [line for line in (ROOT / "constraints.txt").read_text().splitlines() if not line.startswith("#")]
    pins = [pin for pin in map(Requirement, lines) if pin.marker is None or pin.marker.evaluate()]
    versions = {canonicalize_name(pin.name): str(pin.specifier).removeprefix("==") for pin in pins}

    for wanted in map(Requirement, chain(project["dependencies"], *project["optional-dependencies"].values())):
        if wanted.name != "node-lab" and (wanted.marker is None or wanted.marker.evaluate()):
            assert versions.get(canonicalize_name(wanted.name), "0") in wanted.specifier, "run `make constraints`"
