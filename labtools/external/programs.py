"""Run the user's helm and kubectl in parallel, with limits on time and output, and leave no process behind."""

import enum
import errno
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

from lab.core.files import explain_os_error
from lab.core.model import NodeError
from lab.core.signals import interrupt_on_signal, wait_for_result
from labtools.unjudged.gaps import Gap

TIMEOUT_S = 120
MAX_OUTPUT_MIB = 64
MAX_PROCESSES = 8
OLDEST_HELM = (3, 16)
"""The first release with ``--skip-schema-validation``."""
_SHORTAGES = [os.strerror(number).lower() for number in (errno.ENOSPC, errno.EDQUOT, errno.EFBIG, errno.ENOMEM)]
_BROKEN = (*_SHORTAGES, "runtime: out of memory", "signal: killed")
"""Both tools exit with 1 for every error, so only these words of the system tell a fault of the machine."""
_SIGNAL_BASE = 128
"""A script exits with this plus the signal that has killed its program."""
_KUBECONFIG = """\
apiVersion: v1
kind: Config
current-context: lab
contexts: [{name: lab, context: {cluster: lab}}]
clusters: [{name: lab, cluster: {server: "%s"}}]
"""
_NO_CLUSTER = "none://none"
"""The kubectl of the Google Cloud CLI asks the cluster for its version, and an empty kubeconfig means localhost."""
_ERROR = re.compile(r"^error: ", re.IGNORECASE | re.MULTILINE)
_LOGGED_ERROR = re.compile(r'"command failed" err=(?:<(.+)>|"(.+)")', re.DOTALL)
"""Some builds of kubectl log the error, with a timestamp."""
_BOILERPLATE = re.compile(
    r"Use --debug flag to render out invalid YAML|an error occurred while checking for chart dependencies\..*?: ",
    re.IGNORECASE,
)


class Fault(enum.Enum):
    """Why the failure of a program says nothing about its input."""

    MISSING = enum.auto()
    """It is not installed, cannot be started or is too old."""
    BROKEN = enum.auto()
    """It was killed, or has run out of disk or memory."""
    TIMEOUT = enum.auto()

    @property
    def gap(self) -> Gap:
        return Gap.TOOL_MISSING if self is Fault.MISSING else Gap.TOOL_FAILED


class Access(enum.Enum):
    """What a program may use beyond its input."""

    NOTHING = enum.auto()
    DOWNLOADS = enum.auto()
    """The network and the user's credentials, but no plugin and no cluster."""
    EVERYTHING = enum.auto()


class ToolResult(NamedTuple):
    """What a tool printed, or else why it failed. :mod:`labtools.external.redaction` makes an error fit to print."""

    output: str = ""
    error: str = ""
    fault: Fault | None = None
    log: str = ""
    """What it printed on standard output before it failed."""

    @classmethod
    def from_os_error(cls, error: OSError) -> ToolResult:
        """Return the result of a tool for which the lab could not prepare the files."""
        return cls(error=explain_os_error(error), fault=_find_fault(0, str(error)))


class ToolFailure(NodeError):
    """A step that prepares the input of a tool has failed."""

    def __init__(self, result: ToolResult) -> None:
        super().__init__(result.error)
        self.result = result


def run_all(
    commands: Sequence[Sequence[str]], *, access: Access = Access.NOTHING, may_blame_helm: bool = True
) -> list[ToolResult]:
    """Return the results of commands, in their order.

    With ``may_blame_helm``, an error of helm costs one more call, which asks for its version.
    """
    surroundings = nullcontext(dict(os.environ)) if access is Access.EVERYTHING else _isolate(access)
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
    """Return the results, with the version of a helm that is too old. One that has reached a limit is not asked."""
    failed = [index for index, result in enumerate(results) if commands[index][0] == "helm" and result.error]
    if not failed or runner.has_reached_limit:
        return results
    match = re.search(r"\bv?(\d+)\.(\d+)(?:\.\d+)?", runner.run(["helm", "version", "--short"]).output)
    if match is None or (int(match[1]), int(match[2])) >= OLDEST_HELM:
        return results
    advice = f"the lab needs helm {OLDEST_HELM[0]}.{OLDEST_HELM[1]} or later, and yours is {match[0]}"
    for index in failed:
        results[index] = ToolResult(error=f"{results[index].error} ({advice})", fault=Fault.MISSING)
    return results


@contextmanager
def _isolate(access: Access) -> Iterator[dict[str, str]]:
    withheld = ("HELM_KUBE" if access is Access.DOWNLOADS else "HELM_", "KUBERNETES_")
    inherited = {name: value for name, value in os.environ.items() if not name.startswith(withheld)}
    if access is Access.NOTHING:
        # Kustomize versions differ in what they take for a Git repository.
        inherited["GIT_ALLOW_PROTOCOL"] = "none"
    with tempfile.TemporaryDirectory(prefix="lab-render-") as folder:
        yield {
            **inherited,
            "KUBECONFIG": str(write_kubeconfig(folder, _NO_CLUSTER)),
            "HELM_PLUGINS": os.path.join(folder, "no-plugins"),
            # A kuberc file can add flags such as --enable-helm.
            "KUBERC": "off",
            "GIT_TERMINAL_PROMPT": "0",
            # A Kustomize that is stopped leaves its clones behind.
            "TMPDIR": folder,
        }


def write_kubeconfig(folder: str, server: str) -> Path:
    """Return a new kubeconfig without credentials. Helm warns about one that others can read."""
    kubeconfig = Path(folder, "kubeconfig")
    kubeconfig.touch(0o600)
    kubeconfig.write_text(_KUBECONFIG % server, encoding="utf-8")
    return kubeconfig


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
            return ToolResult(error=f"{tool} is not on PATH", fault=Fault.MISSING)
        with self._lock:
            if self._is_stopped:
                return ToolResult(error="stopped", fault=Fault.MISSING)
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
                return ToolResult(error=f"{tool} cannot be started: {error.strerror}", fault=Fault.MISSING)
            self._running.add(process)
        return self._finish(os.path.basename(tool), process)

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
            return ToolResult(error=f"{tool} {limit}", fault=Fault.TIMEOUT if has_timed_out else None)
        if status := process.returncode:
            ending = f"was killed by signal {-status}" if status < 0 else f"exited with {status}"
            reason = "" if status < 0 else _extract_reason(errors)
            return ToolResult(error=reason or f"{tool} {ending}", fault=_find_fault(status, errors), log=output)
        return ToolResult(output)


def _find_fault(status: int, errors: str) -> Fault | None:
    is_killed = status < 0 or _SIGNAL_BASE < status < _SIGNAL_BASE + signal.NSIG
    return Fault.BROKEN if is_killed or any(words in errors.lower() for words in _BROKEN) else None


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
    return shorten_paths(" ".join(words))


def shorten_paths(message: str) -> str:
    """Return a message whose paths are relative to the working directory."""
    prefix = re.escape(os.getcwd() + os.sep)
    return re.sub(rf"(?<![\w:/.-]){prefix}", "", message)
