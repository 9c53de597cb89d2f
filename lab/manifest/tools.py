"""Run the user's helm and kubectl in parallel, without plugins and without a cluster."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import NamedTuple

TIMEOUT_S = 120
MAX_PROCESSES = 8
_MAX_REASON = 400
_NO_CLUSTER = """\
apiVersion: v1
kind: Config
current-context: none
contexts: [{name: none, context: {cluster: none}}]
clusters: [{name: none, cluster: {server: "none://none"}}]
"""
"""The kubectl of the Google Cloud CLI asks the cluster for its version, and an empty kubeconfig means localhost."""
_ERROR = re.compile(r"^error: ", re.IGNORECASE | re.MULTILINE)
_LOGGED_ERROR = re.compile(r'"command failed" err=(?:<(.+)>|"(.+)")', re.DOTALL)
"""Some builds of kubectl log the error, with a timestamp."""
_BOILERPLATE = re.compile(
    r"Use --debug flag to render out invalid YAML|an error occurred while checking for chart dependencies\..*?: ",
    re.IGNORECASE,
)


class Outcome(NamedTuple):
    """What a tool printed, or else why it failed."""

    output: str = ""
    error: str = ""


def run_all(commands: Sequence[Sequence[str]]) -> list[Outcome]:
    """Return the outcomes of commands, in their order."""
    with tempfile.TemporaryDirectory(prefix="lab-render-") as folder:
        environment = _make_environment(Path(folder))
        pool = ThreadPoolExecutor(min(os.cpu_count() or 1, MAX_PROCESSES))
        try:
            return list(pool.map(lambda command: _run(command, environment), commands))
        finally:
            pool.shutdown(cancel_futures=True)


def _make_environment(folder: Path) -> dict[str, str]:
    kubeconfig = folder / "kubeconfig"
    kubeconfig.touch(0o600)
    kubeconfig.write_text(_NO_CLUSTER, encoding="utf-8")
    inherited = {}
    for name, value in os.environ.items():
        if not name.startswith(("HELM_", "KUBERNETES_")):
            inherited[name] = value
    return {
        **inherited,
        "KUBECONFIG": str(kubeconfig),
        "HELM_PLUGINS": str(folder / "no-plugins"),
        # A kuberc file can add flags such as --enable-helm.
        "KUBERC": "off",
        # Kustomize versions differ in what they take for a Git repository.
        "GIT_ALLOW_PROTOCOL": "none",
    }


def _run(command: Sequence[str], environment: Mapping[str, str]) -> Outcome:
    tool, *arguments = command
    program = shutil.which(tool)
    if program is None:
        return Outcome(error=f"{tool} is not on PATH")
    try:
        result = subprocess.run(
            [program, *arguments],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            encoding="utf-8",
            errors="replace",
            env=environment,
            timeout=TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        return Outcome(error=f"{tool} did not finish in {TIMEOUT_S} s")
    except OSError as error:
        return Outcome(error=f"{tool} cannot be started: {error.strerror}")
    if result.returncode != 0:
        return Outcome(error=_extract_reason(result.stderr) or f"{tool} exited with {result.returncode}")
    if not result.stdout.strip():
        return Outcome(error=f"{tool} rendered no object")
    return Outcome(result.stdout)


def _extract_reason(stderr: str) -> str:
    """Return an error message on one line, without the warnings before it."""
    if logged := _LOGGED_ERROR.search(stderr):
        message = logged[1] or logged[2].replace('\\"', '"')
    else:
        message = _ERROR.split(stderr, maxsplit=1)[-1]
    words = _BOILERPLATE.sub("", message).split()
    reason = shorten_paths(" ".join(words))
    if len(reason) <= _MAX_REASON:
        return reason
    # Both tools put the place first and the cause last.
    half = _MAX_REASON // 2
    return f"{reason[:half]} … {reason[-half:]}"


def shorten_paths(message: str) -> str:
    """Make the paths in a message relative to the working directory."""
    prefix = re.escape(os.getcwd() + os.sep)
    return re.sub(rf"(?<![\w:/.-]){prefix}", "", message)
