"""Commands over a link that fails, against the OpenSSH server of a real node."""

import os
import random
import signal
import threading
import time
from contextlib import closing
from dataclasses import replace
from functools import partial

import psutil
import pytest

from lab.core.children import Child
from lab.core.model import CommandError, NodeFault, WaitTimeout
from lab.nodes.host import Command, Deadline, compute_sha256, wait_until
from lab.nodes.remote import connection
from lab.nodes.remote.host import COMMANDS_FOLDER, UPLOADS_FOLDER, RemoteHost
from tests.helpers.link import linking


@pytest.fixture
def link(node):
    with linking(node.host.address.port) as opened:
        yield opened


@pytest.fixture
def host(node, link):
    direct = node.host.address
    known_hosts = node.folder / "known_hosts_of_the_link"
    address = replace(direct, port=link.port, known_hosts=known_hosts)
    known_hosts.write_text(direct.known_hosts.read_text().replace(direct.known_as, address.known_as))
    with closing(RemoteHost(address, "droplet")) as remote:
        remote.connect()
        yield remote


def sh(host, script, **options):
    return host.run(Command(argv=("sh", "-c", script), **options))


def wait_for_file(node, path):
    def probe():
        return sh(node.host, f"test -e {path}", check=False).exit_status == 0, "absent"

    wait_until(path, probe, Deadline.after(60), interval_s=0.05)


def act_when_created(node, path, action):
    thread = threading.Thread(target=lambda: (wait_for_file(node, path), action()))
    thread.start()
    return thread


MOMENTS = ("before", "request", "input", "running", "output", "after")


@pytest.mark.matrix
@pytest.mark.parametrize("seed", range(3))
def test_a_command_runs_exactly_once_and_is_whole_whenever_the_connection_is_reset(node, link, host, seed):
    rng = random.Random(seed)
    sh(host, f"mkdir /tmp/{seed}")
    for moment in rng.sample(MOMENTS, len(MOMENTS)):
        text = rng.randbytes(100_000).hex()
        status = rng.randrange(100)
        log = f"/tmp/{seed}/{moment}"
        gate = f"until [ -e {log}.go ]; do sleep 0.1; done;" if moment == "running" else ""
        resets = link.resets
        # The input passes the link once, and comes back twice.
        link.reset_after_bytes = {
            "request": rng.randrange(3000),
            "input": rng.randrange(10_000, len(text)),
            "output": rng.randrange(len(text) + 10_000, 3 * len(text)),
        }.get(moment, float("inf"))
        if moment == "before":
            link.reset()
        if moment == "running":
            thread = act_when_created(node, log, lambda log=log: (link.reset(), sh(node.host, f"touch {log}.go")))
        result = sh(host, f"echo run >>{log}; {gate} tee /dev/stderr; exit {status}", stdin=text, check=False)
        if moment == "running":
            thread.join()
        if moment == "after":
            link.reset()
        assert link.resets == resets + 1, moment
        assert (result.exit_status, result.stdout == text, result.stderr == text) == (status, True, True), moment
        assert sh(host, f"cat {log}", repeatable=True).stdout == "run\n", moment
    assert sh(host, f"find {COMMANDS_FOLDER} -type f -size +0", repeatable=True).stdout == ""


def test_a_repeatable_command_never_gets_a_part_of_its_input(link, host):
    link.reset_after_bytes = 200_000
    sh(host, "wc -c >>/tmp/sizes", stdin="x" * 400_000, repeatable=True)
    assert link.resets == 1
    assert sh(host, "cat /tmp/sizes").stdout == "400000\n"


@pytest.mark.exhaustive
def test_a_request_that_arrives_after_its_repetition_does_not_run_the_command_again(node, link, host, monkeypatch):
    monkeypatch.setattr(connection, "SILENCE_S", 3)
    sh(host, "true")
    requests = []
    execute = host._execute

    def fall_silent_and_execute(channel, command, **options):
        if not requests:
            link.fall_silent(5)
        requests.append(command)
        return execute(channel, command, **options)

    monkeypatch.setattr(host, "_execute", fall_silent_and_execute)
    assert sh(host, "echo run >>/tmp/late; echo done", timeout_s=4).stdout == "done\n"
    node.host.run(requests[0])
    assert sh(node.host, "cat /tmp/late").stdout == "run\n"


def test_the_input_is_in_no_file_or_command_line_and_only_root_can_read_the_output(node, link, host):
    script = "read secret; echo reply; touch /tmp/started; until [ -e /tmp/looked ]; do sleep 0.1; done"
    search = (
        f"cat /proc/[0-9]*/cmdline | grep -ac 'hunte[r]2'; grep -rl 'hunte[r]2' /run /tmp; stat -c %a {COMMANDS_FOLDER}"
    )
    seen = []

    def look():
        seen.append(sh(node.host, search, check=False).stdout)
        sh(node.host, "touch /tmp/looked")

    thread = act_when_created(node, "/tmp/started", look)
    assert sh(host, script, stdin="hunter2\n").stdout == "reply\n"
    thread.join()
    assert seen == ["0\n700\n"]


@pytest.mark.matrix
@pytest.mark.parametrize(
    "script", ["printf 'a\\n1' >&2; umask; pwd; printf é | wc -m", "kill -9 $$", "no-such-program", "yes | head -1"]
)
def test_a_command_ends_as_on_a_local_node(node, host, script):
    remote = sh(host, script, check=False)
    local = sh(node.host, script, check=False)
    assert (remote.exit_status, remote.stdout) == (local.exit_status, local.stdout)
    assert local.stderr.startswith(remote.stderr)


def test_errors_quote_the_command_and_not_the_program_that_runs_it(host):
    with pytest.raises(CommandError, match=r"^droplet: exit 3: sh -c 'exit 3'$"):
        sh(host, "exit 3")
    with pytest.raises(WaitTimeout, match=r"^droplet: timed out after 0.5 s: sh -c 'sleep 600'$"):
        sh(host, "sleep 600", timeout_s=0.5)


def test_a_background_child_outlives_its_command_and_the_connection(node, link, host):
    sh(host, "{ until [ -e /tmp/wake ]; do sleep 0.1; done; touch /tmp/awake; } >/dev/null 2>&1 &")
    link.reset()
    sh(host, "touch /tmp/wake")
    wait_for_file(node, "/tmp/awake")


@pytest.mark.exhaustive
def test_the_node_enforces_the_time_limit_during_an_outage(node, link, host):
    thread = act_when_created(node, "/tmp/slow", lambda: link.fall_silent(9))
    with pytest.raises(WaitTimeout):
        sh(host, "touch /tmp/slow; sleep 8; touch /tmp/too-late", timeout_s=2)
    thread.join()
    time.sleep(1)
    assert sh(host, "test -e /tmp/too-late", check=False).exit_status == 1


def test_no_command_is_started_again_after_a_reboot(host):
    host._boot_id = "that of an earlier boot"
    with pytest.raises(NodeFault, match="rebooted"):
        sh(host, "touch /tmp/rebooted")
    assert sh(host, "test -e /tmp/rebooted", check=False).exit_status == 1


def test_a_login_shell_may_print_at_its_exit(host, monkeypatch):
    execute = host._execute

    def execute_with_a_trap(channel, command, **options):
        exec_command = channel.exec_command
        channel.exec_command = lambda line: exec_command(f"trap 'echo 1 job; echo bye' EXIT; exec 3>&1 >&2; >&3 {line}")
        return execute(channel, command, **options)

    monkeypatch.setattr(host, "_execute", execute_with_a_trap)
    result = sh(host, "echo out; echo err >&2; exit 3", check=False)
    assert (result.exit_status, result.stdout, result.stderr) == (3, "out\n", "err\n")


@pytest.fixture
def program(tmp_path):
    path = tmp_path / "program"
    path.write_bytes(random.Random(str(tmp_path)).randbytes(8 << 20))
    return path


def test_an_upload_resumes_after_each_reset_and_leaves_only_its_files(node, link, host, program):
    link.reset_after_bytes = 3 << 20
    link.later_resets_bytes = [3 << 20] * 100
    shown = []
    host.on_upload = lambda sent_bytes, total_bytes: shown.append(sent_bytes / total_bytes)

    host.put({"/opt/lab/bin/a program": program}, mode=0o755, timeout_s=120)

    assert 2 <= link.resets <= 5
    assert (shown[0], shown[-1]) == (0, 1)
    assert sh(node.host, "sha256sum <'/opt/lab/bin/a program'").stdout.split()[0] == compute_sha256(program)
    assert sh(node.host, f"ls -A {UPLOADS_FOLDER}").stdout == ""


def test_the_time_limit_covers_all_tries_of_an_upload(node, link, host, program, monkeypatch):
    monkeypatch.setattr(connection, "SILENCE_S", 3)
    link.reset_after_bytes = 200_000
    link.later_resets_bytes = [200_000] * 100
    link.bytes_per_s = 200_000
    with pytest.raises(WaitTimeout, match=r"the upload timed out after \d of 8 MiB"):
        host.put({"/opt/lab/slow": program}, timeout_s=4)
    sh(node.host, f"rm -r {UPLOADS_FOLDER}")


def upload_and_stop(address, program):
    """Upload a file, and stop this process once, as Ctrl-Z does."""
    connection.SILENCE_S = 3
    stops = [signal.SIGSTOP]
    with closing(RemoteHost(address, "droplet")) as remote:
        remote.connect()
        remote.on_upload = lambda sent, total: sent and stops and os.kill(os.getpid(), stops.pop())
        remote.put({"/opt/lab/stopped": program}, timeout_s=10)
    return "uploaded"


@pytest.mark.exhaustive
def test_the_time_in_which_the_lab_is_stopped_does_not_count_against_an_upload(node, program):
    child = Child(partial(upload_and_stop, node.host.address, program), fork=False)
    child.start()
    process = psutil.Process(child.process.pid)
    wait_until("the stop", lambda: (process.status() == psutil.STATUS_STOPPED, ""), Deadline.after(60))
    time.sleep(20)
    process.resume()
    assert child.join() == "uploaded"
