"""Run the user's helm and kubectl in parallel, with limits on time and output, and leave no process behind."""

from __future__ import annotations

import os
import re
import shutil
import signal
import subprocess
import tempfile
import threading
from collections.abc import Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, nullcontext, suppress
from pathlib import Path
from typing import IO, NamedTuple

from lab.core.signals import interrupt_on_signal, wait_for_result

TIMEOUT_S = 120
MAX_OUTPUT_MIB = 64
MAX_PROCESSES = 8
OLDEST_HELM = (3, 16)
"""The first release with ``--skip-schema-validation``."""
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


class ToolResult(NamedTuple):
    """What a tool printed, or else why it failed. ``has_run`` is False if it is missing."""

    output: str = ""
    error: str = ""
    has_run: bool = True


def run_all(
    commands: Sequence[Sequence[str]], *, is_isolated: bool = True, may_blame_helm: bool = True
) -> list[ToolResult]:
    """Return the results of commands, in their order. If ``is_isolated``, they get no plugins and no cluster.

    With ``may_blame_helm``, an error of helm costs one more call, which asks for its version.
    """
    surroundings = _isolate() if is_isolated else nullcontext(dict(os.environ))
    with interrupt_on_signal(), surroundings as environment:
        runner = _Runner(environment)
        pool = ThreadPoolExecutor(min(os.cpu_count() or 1, MAX_PROCESSES))
        try:
            futures = [pool.submit(runner.run, command) for command in commands]
            results = [wait_for_result(future) for future in futures]
            return _blame_old_helm(commands, results, runner) if may_blame_helm else results
        finally:
            runner.stop()
            pool.shutdown(cancel_futures=True)


def _blame_old_helm(commands: Sequence[Sequence[str]], results: list[ToolResult], runner: _Runner) -> list[ToolResult]:
    """Add the version of helm to its errors, if it is too old. One that has reached a limit is not asked."""
    failed = [index for index, result in enumerate(results) if commands[index][0] == "helm" and result.error]
    if not failed or runner.has_reached_limit:
        return results
    match = re.search(r"\bv?(\d+)\.(\d+)(?:\.\d+)?", runner.run(["helm", "version", "--short"]).output)
    if match is None or (int(match[1]), int(match[2])) >= OLDEST_HELM:
        return results
    advice = f"the lab needs helm {OLDEST_HELM[0]}.{OLDEST_HELM[1]} or later, and yours is {match[0]}"
    for index in failed:
        results[index] = ToolResult(error=f"{results[index].error} ({advice})", has_run=False)
    return results


@contextmanager
def _isolate() -> Iterator[dict[str, str]]:
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(("HELM_", "KUBERNETES_"))}
    with tempfile.TemporaryDirectory(prefix="lab-render-") as folder:
        kubeconfig = Path(folder, "kubeconfig")
        kubeconfig.touch(0o600)
        kubeconfig.write_text(_NO_CLUSTER, encoding="utf-8")
        yield {
            **inherited,
            "KUBECONFIG": str(kubeconfig),
            "HELM_PLUGINS": os.path.join(folder, "no-plugins"),
            # A kuberc file can add flags such as --enable-helm.
            "KUBERC": "off",
            # Kustomize versions differ in what they take for a Git repository.
            "GIT_ALLOW_PROTOCOL": "none",
        }


class _Runner:
    """Runs each command in a process group of its own, because a tool may be a script that starts the real one."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self.has_reached_limit = False
        self._environment = environment
        self._lock = threading.Lock()
        self._running: set[subprocess.Popen[bytes]] = set()
        self._is_stopped = False

    def run(self, command: Sequence[str]) -> ToolResult:
        tool, *arguments = command
        program = shutil.which(tool)
        if program is None:
            return ToolResult(error=f"{tool} is not on PATH", has_run=False)
        with self._lock:
            if self._is_stopped:
                return ToolResult(error="stopped", has_run=False)
            try:
                process = subprocess.Popen(
                    [program, *arguments],
                    stdin=subprocess.DEVNULL,
                    stdout=subprocess.PIPE,
                    stderr=subprocess.PIPE,
                    env=self._environment,
                    start_new_session=True,
                )
            except OSError as error:
                return ToolResult(error=f"{tool} cannot be started: {error.strerror}", has_run=False)
            self._running.add(process)
        return self._finish(tool, process)

    def stop(self) -> None:
        with self._lock:
            self._is_stopped = True
            for process in self._running:
                _kill(process)

    def _finish(self, tool: str, process: subprocess.Popen[bytes]) -> ToolResult:
        stdout = _PipeReader(process, process.stdout)
        stderr = _PipeReader(process, process.stderr)
        # `process.wait(timeout)` polls, and would notice the end of each command up to 50 ms late.
        waiter = threading.Thread(target=process.wait, daemon=True)
        waiter.start()
        waiter.join(TIMEOUT_S)
        has_timed_out = waiter.is_alive()
        with self._lock:
            _kill(process)
            self._running.remove(process)
        process.wait()
        output = stdout.finish()
        errors = stderr.finish()
        if has_timed_out or output is None or errors is None:
            self.has_reached_limit = True
            limit = f"did not finish in {TIMEOUT_S} s" if has_timed_out else f"printed more than {MAX_OUTPUT_MIB} MiB"
            return ToolResult(error=f"{tool} {limit}")
        if process.returncode != 0:
            return ToolResult(error=_extract_reason(errors) or f"{tool} exited with {process.returncode}")
        return ToolResult(output)


class _PipeReader:
    """Reads a pipe in the background, and kills the process if it prints too much."""

    def __init__(self, process: subprocess.Popen[bytes], pipe: IO[bytes] | None) -> None:
        assert pipe is not None
        self._data = bytearray()
        self._thread = threading.Thread(target=self._read, args=(process, pipe), daemon=True)
        self._thread.start()

    def finish(self) -> str | None:
        """Return the text, or None if it is too long. A daemon that a plugin has started may keep the pipe open."""
        self._thread.join(timeout=2)
        if len(self._data) > MAX_OUTPUT_MIB << 20:
            return None
        return self._data.decode(errors="replace").replace("\r\n", "\n")

    def _read(self, process: subprocess.Popen[bytes], pipe: IO[bytes]) -> None:
        with pipe:
            while chunk := os.read(pipe.fileno(), 1 << 16):
                self._data += chunk
                if len(self._data) > MAX_OUTPUT_MIB << 20:
                    _kill(process)
                    return


def _kill(process: subprocess.Popen[bytes]) -> None:
    with suppress(OSError):
        if hasattr(os, "killpg"):
            os.killpg(process.pid, signal.SIGKILL)
        else:
            # On Windows, this is the same as kill().
            process.terminate()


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
