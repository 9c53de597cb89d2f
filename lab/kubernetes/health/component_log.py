"""Explain from a component's own log why it exited or did not become ready."""

import re
import signal
from collections.abc import Sequence

from lab.core.model import ComponentCrash, ComponentExit

EXCERPT_LINES = 12
CRASH = re.compile(r"^(panic: |fatal error: |SIG[A-Z]+: )")
"""The first line that the Go runtime prints before a goroutine dump."""
CONFIG_PANIC = "panic: failed to merge global and in-flight KubeletConfiguration while setting defaults, error: "
"""How the kubelet rejects the ``featureGates`` of its file, in ``SetDefaults_KubeletConfiguration``. It is no crash."""
FATAL = re.compile(
    r'^F\d{4} |^E\d{4} .*"command failed"|^Error: |^containerd: |level=fatal|"level":"(fatal|panic)"'
    # k3s logs this, and then stops its components, which log errors of their own.
    r"|Shutdown request received"
)
ERROR_LINE = re.compile(r'^E\d{4} |level=error|"level":"error"')
HARMLESS = re.compile(r'msg="(Remotedialer proxy error|Failed to connect to proxy)')
"""A healthy k3s logs these every three seconds: its agent dials the advertised address, and the API is on loopback."""
KLOG_HEADER = re.compile(r"\A[EF]\d{4} [\d:.]+ +\d+ \S+:\d+\] ")
UNIT_START = re.compile(r"^Starting \S+\.service")
UNIT_KILLED = re.compile(r"Main process exited, code=killed, status=\d+/(\w+)")
UNIT_FAILED = "Main process exited, code=exited, status=1/"
UNREACHABLE = r"connection refused|connect: no such file|context deadline exceeded"
UNIT_TIMED_OUT = "start operation timed out"
NODE_ADVICE = {
    r"no space left on device": "Free some disk space, and repeat the run.",
    r"address already in use": "Another program took the port. Repeat the run, which chooses other ports.",
    r"cannot allocate memory|out of memory": "Check the free memory.",
}
ADVICE_BY_PATTERN = {
    **NODE_ADVICE,
    r"feature.gate|depends on features": "Check --gate, --gate-leg, and featureGates under [kubelet] in cases.toml.",
    r"kubelet config": "Check [kubelet] and the steps in cases.toml.",
}
"""The advice for an error that matches a pattern. Any other error gets none."""
KILLED_ADVICE = "The OOM killer sends this signal: check the free memory and the kernel's log."


def build_exit_error(component: str, log: str, exit_status: int | None = None) -> ComponentExit:
    """Return the error for a component that has exited, which is a ComponentCrash if its log shows a crash."""
    # Whatever it has logged, a process that got SIGKILL has not ended by itself.
    if exit_status != -signal.SIGKILL and (dump := find_crash(log)):
        return ComponentCrash(f"{component} exited: {dump}", component, dump)
    return ComponentExit(explain_exit(component, log, exit_status))


def explain_exit(component: str, log: str, exit_status: int | None = None) -> str:
    """Return a message that opens with the cause. ``exit_status`` is negative after a signal, as in subprocess."""
    lines = select_last_start(log)
    if any(UNIT_TIMED_OUT in line for line in lines):
        return explain_delay(component, log)
    if signal_name := _find_signal(lines, exit_status):
        # A healthy component logs errors too, so the last of them would mislead.
        advice = KILLED_ADVICE if signal_name == "SIGKILL" else ""
        return f"{component} was killed by {signal_name}. {advice}".strip()
    if error := find_last_error(log):
        return f"{component} exited: {error}\n{_advise(error)}".strip()
    excerpt = "\n".join(lines[-EXCERPT_LINES:]) or "(empty)"
    return f"{component} exited without logging an error. The end of its log:\n{excerpt}"


def explain_delay(component: str, log: str) -> str:
    """Return a message for a component that ran, but did not become ready in time."""
    lines = []
    for line in select_last_start(log):
        # What follows is the result of systemd stopping the component.
        if UNIT_TIMED_OUT in line:
            break
        lines.append(line)
    if error := _find_last_entry(lines, ERROR_LINE):
        return f"{component} did not become ready. Its last error: {error}"
    return f"{component} did not become ready, and logged no error."


def find_crash(log: str) -> str:
    """Return the start of a goroutine dump; empty if there is none, or it is due to a setting or a faulty node."""
    error = find_last_error(log)
    if not CRASH.match(error) or error.startswith(CONFIG_PANIC):
        return ""
    if any(re.search(pattern, error, re.IGNORECASE) for pattern in NODE_ADVICE):
        return ""
    return error


def find_refusal(log: str) -> str:
    """Return the error with which a unit gave up by itself; empty if it crashed, was killed or met a faulty node."""
    error = find_last_error(log)
    if error.startswith(CONFIG_PANIC):
        return error.removeprefix(CONFIG_PANIC)
    if not any(UNIT_FAILED in line for line in select_last_start(log)):
        return ""
    if any(re.search(pattern, error, re.IGNORECASE) for pattern in (*NODE_ADVICE, UNREACHABLE)):
        return ""
    return KLOG_HEADER.sub("", error)


def find_last_error(log: str) -> str:
    """Return the start of a crash, else the last fatal entry, else the last error; empty if there is none."""
    lines = select_last_start(log)
    for index, line in enumerate(lines):
        if line.startswith(CONFIG_PANIC):
            return line
        if CRASH.match(line):
            return "\n".join(lines[index : index + EXCERPT_LINES])
    return _find_last_entry(lines, FATAL) or _find_last_entry(lines, ERROR_LINE)


def select_last_start(log: str) -> list[str]:
    """Return the lines that are neither blank nor harmless errors, since systemd last started the unit."""
    lines: list[str] = []
    for line in log.splitlines():
        if UNIT_START.match(line):
            lines = []
        elif line.strip() and not HARMLESS.search(line):
            lines.append(line)
    return lines


def _find_last_entry(lines: Sequence[str], pattern: re.Pattern[str]) -> str:
    """Return the last matching line with the indented lines after it, which klog uses for a multi-line value."""
    entry: list[str] = []
    is_open = False
    for line in lines:
        if pattern.search(line):
            entry = [line]
            is_open = True
        elif is_open and line[0].isspace():
            entry.append(line)
        else:
            is_open = False
    return "\n".join(entry)


def _find_signal(lines: Sequence[str], exit_status: int | None) -> str:
    if exit_status is not None and exit_status < 0:
        return signal.Signals(-exit_status).name
    for line in lines:
        if match := UNIT_KILLED.search(line):
            return f"SIG{match[1]}"
    return ""


def _advise(error: str) -> str:
    for pattern, advice in ADVICE_BY_PATTERN.items():
        if re.search(pattern, error, re.IGNORECASE):
            return advice
    return ""
