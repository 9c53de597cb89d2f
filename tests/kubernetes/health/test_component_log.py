"""The message about a component that exited opens with its own error, and has advice only where that fits."""

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import ComponentCrash, ComponentExit
from lab.kubernetes.health.component_log import (
    ADVICE_BY_PATTERN,
    CONFIG_PANIC,
    build_exit_error,
    explain_delay,
    explain_exit,
    find_refusal,
)

ROUTINE_ERROR = 'E1226 07:00:01.000000 90 kubelet.go:10] "Image garbage collection failed once"'
NOISE = 'I1226 07:00:09.000000 90 controller.go:1] "Shutting down controller"'
LONG_PATH = "/var/lib/kubelet/" + "a" * 600 + "/cpu_manager_state"
FATAL_LINES = [
    'time="2026-12-26T07:00:04Z" level=error msg="Shutdown request received: \\"apiserver exited\\""',
    'time="2026-12-26T07:00:04Z" level=fatal msg="starting kubernetes: preparing server"',
    f'E1226 07:00:04.000000 90 run.go:72] "command failed" err="delete the file {LONG_PATH}"',
    "F1226 07:00:04.000000 90 hooks.go:204] PostStartHook failed",
    "Error: unknown flag: --nothing",
    '{"level":"fatal","msg":"discovery failed"}',
]


@pytest.mark.parametrize("fatal", FATAL_LINES)
@given(
    before=st.lists(st.sampled_from([ROUTINE_ERROR, NOISE, ""])),
    after=st.lists(st.sampled_from([ROUTINE_ERROR, NOISE])),
)
def test_the_fatal_line_is_the_whole_message_whatever_surrounds_it(fatal, before, after):
    assert explain_exit("k3s", "\n".join([*before, fatal, *after])) == f"k3s exited: {fatal}"


@given(st.text())
def test_any_log_gives_a_message_about_the_component(log):
    assert explain_exit("etcd", log).startswith("etcd ")


def test_without_a_fatal_line_the_last_error_is_quoted_with_all_its_lines():
    error = 'E1226 07:00:04.000000 90 kubelet.go:20] "Failed to start ContainerManager" err=<\n\tdrain this node\n >'
    assert explain_exit("kubelet", f"{ROUTINE_ERROR}\n{error}\n{NOISE}\n\tunrelated") == f"kubelet exited: {error}"


def test_a_panic_is_shown_from_its_first_line():
    message = explain_exit("kubelet", f"{ROUTINE_ERROR}\npanic: nil pointer\n\ngenerateHints\n" + "goroutine\n" * 500)
    assert message.splitlines()[:2] == ["kubelet exited: panic: nil pointer", "generateHints"]
    assert len(message.splitlines()) == 12


@pytest.mark.parametrize("status", [None, 2, -6])
@pytest.mark.parametrize("line", ["panic: nil map", "fatal error: concurrent map writes", "SIGSEGV: segmentation"])
def test_a_crash_is_a_type_of_its_own_and_is_quoted(line, status):
    error = build_exit_error("etcd", f"{ROUTINE_ERROR}\n{line}\n\ngoroutine 7 [running]:\n", status)

    assert isinstance(error, ComponentCrash)
    assert (error.component, error.dump) == ("etcd", f"{line}\ngoroutine 7 [running]:")
    assert line in str(error)


@pytest.mark.parametrize(
    "log",
    [
        f"{CONFIG_PANIC}unrecognized feature gate: Gone",
        "fatal error: runtime: out of memory",
        "panic: write /var/lib/kubelet/state: no space left on device",
        "panic: listen tcp 127.0.0.1:20001: bind: address already in use",
        "panic: nil map\nStarting lab-kubelet.service...",
        *FATAL_LINES,
    ],
)
def test_no_other_exit_is_a_crash(log):
    assert type(build_exit_error("kubelet", log)) is ComponentExit


def test_an_earlier_start_of_the_unit_is_ignored():
    log = f"panic: of the first start\nStarting k3s.service - k3s server...\n{FATAL_LINES[1]}"
    assert explain_exit("k3s", log) == f"k3s exited: {FATAL_LINES[1]}"


def test_without_any_error_the_last_lines_are_shown():
    assert explain_exit("etcd", "sync\n" * 50 + "done\n").endswith(":" + "\nsync" * 11 + "\ndone")


@pytest.mark.parametrize(
    ("last_line", "status"), [("k3s.service: Main process exited, code=killed, status=9/KILL", None), ("", -9)]
)
def test_a_killed_component_is_not_blamed_for_a_routine_error(last_line, status):
    message = explain_exit("k3s", f"{ROUTINE_ERROR}\n{last_line}", status)
    assert message.startswith("k3s was killed by SIGKILL")
    assert "memory" in message
    assert "garbage" not in message


def test_a_start_that_timed_out_quotes_the_error_before_systemd_stopped_it():
    log = f"{ROUTINE_ERROR}\nk3s.service: start operation timed out. Terminating.\n{FATAL_LINES[0]}"
    assert explain_exit("k3s", log) == explain_delay("k3s", ROUTINE_ERROR)
    assert explain_exit("k3s", log).endswith(ROUTINE_ERROR)


@pytest.mark.parametrize(
    ("cause", "advice"),
    [
        ("write /var/lib/x: no space left on device", "disk"),
        ("listen tcp 127.0.0.1:20001: bind: address already in use", "port"),
        ("failed to set feature gates: unrecognized feature gate: X", "--gate"),
        ("failed to validate kubelet configuration", "[kubelet]"),
        ("runtime: cannot allocate memory", "memory"),
    ],
)
def test_a_known_cause_gets_its_advice(cause, advice):
    error, last_line = explain_exit("kubelet", f"Error: {cause}").splitlines()
    assert error.endswith(cause)
    assert last_line in ADVICE_BY_PATTERN.values()
    assert advice in last_line


@pytest.mark.parametrize(
    ("error", "status", "is_refusal"),
    [
        ("failed to validate kubelet configuration", "exited, status=1/FAILURE", True),
        ("failed to validate kubelet configuration", "killed, status=9/KILL", False),
        ("panic: nil map", "exited, status=2/INVALIDARGUMENT", False),
        ("write checkpoint: no space left on device", "exited, status=1/FAILURE", False),
        ("dial unix /run/containerd/containerd.sock: connect: no such file", "exited, status=1/FAILURE", False),
    ],
)
def test_a_fault_of_the_node_is_no_refusal(error, status, is_refusal):
    entry = f'"command failed" err="{error}"'
    log = f"E0115 08:00:00.000000 1 run.go:72] {entry}\nlab-kubelet.service: Main process exited, code={status}\n"
    assert find_refusal(log) == (entry if is_refusal else "")


@pytest.mark.parametrize("explain", [explain_delay, explain_exit])
@pytest.mark.parametrize(
    "message", ["Failed to connect to proxy. Empty dialer response", "Remotedialer proxy error; reconnecting..."]
)
def test_the_tunnel_error_of_a_healthy_k3s_is_never_quoted(explain, message):
    harmless = f'time="2026-12-26T07:00:04Z" level=error msg="{message}" error="connect: connection refused"'

    assert explain("k3s", f"{ROUTINE_ERROR}\n{harmless}").endswith(ROUTINE_ERROR)
    assert "proxy" not in explain("k3s", f"{NOISE}\n{harmless}")


@pytest.mark.parametrize(
    "error",
    ["unrecognized feature gate: Gone", "cannot set feature gate Locked to false, feature is locked to true"],
)
def test_a_panic_about_a_feature_gate_is_a_refusal_without_its_stack(error):
    panic = f"panic: failed to merge global and in-flight KubeletConfiguration while setting defaults, error: {error}"
    ending = "lab-kubelet.service: Main process exited, code=exited, status=2/INVALIDARGUMENT"
    log = f"{panic}\n\ngoroutine 1 [running]:\n{ending}\n"
    crash = f"Starting lab-kubelet.service...\npanic: runtime error: unrecognized feature gate\n{ending}\n"

    assert find_refusal(log) == error
    assert "goroutine" not in explain_exit("kubelet", log)
    assert find_refusal(log + crash) == ""
