"""SSH against a real node."""

import time
from dataclasses import replace

import pytest

from lab.core.model import CommandError, LoginRefused, NodeError, TransportError, WaitTimeout
from lab.nodes.host import Command, put_texts
from lab.nodes.ssh import KeyPair, SshHost


def sh(node, script, **options):
    return node.host.run(Command(argv=("sh", "-c", script), **options))


@pytest.mark.parametrize(("script", "status"), [("exit 3", 3), ("kill -9 $$", 137), ("no-such-program", 127)])
def test_exit_status_is_that_of_a_shell(node, script, status):
    assert sh(node, script, check=False).exit_status == status


def test_a_failed_command_reports_its_stderr(node):
    with pytest.raises(CommandError, match=r"(?s)exit 1.*stderr: no space left"):
        sh(node, "echo no space left >&2; exit 1")


def test_large_stdin_stdout_and_stderr_do_not_deadlock(node):
    text = "0123456789abcde\n" * 200_000
    result = sh(node, "tee /dev/stderr", stdin=text, timeout_s=120)
    assert result.stdout == result.stderr == text


def test_a_command_may_leave_its_input_unread(node):
    assert sh(node, "echo done", stdin="x" * 5_000_000).stdout == "done\n"


def test_arguments_are_passed_verbatim(node):
    argument = "two  words; $HOME 'quoted' \"too\"\n*"
    assert node.host.run(Command(argv=("printf", "%s", argument))).stdout == argument


def test_a_timeout_ends_the_command_and_the_next_one_works(node):
    started = time.monotonic()
    with pytest.raises(WaitTimeout):
        sh(node, "sleep 600", timeout_s=1)
    assert time.monotonic() - started < 300
    assert sh(node, "echo well").stdout == "well\n"


def test_only_repeatable_commands_are_retried_after_a_lost_connection(node):
    # The first run ends its own connection.
    script = "echo run >>/tmp/runs; [ $(wc -l </tmp/runs) -gt 1 ] || { pkill -9 sshd-session; sleep 9; }"
    sh(node, "rm -f /tmp/runs")
    with pytest.raises(TransportError):
        sh(node, script)
    assert sh(node, "cat /tmp/runs; rm /tmp/runs").stdout == "run\n"
    sh(node, script, repeatable=True)
    assert sh(node, "cat /tmp/runs").stdout == "run\nrun\n"


def test_files_are_uploaded_intact_and_only_once(node, tmp_path):
    source = tmp_path / "program"
    source.write_bytes(b"#!/bin/sh\necho one\n" + bytes(3_000_000))
    node.host.put({"/opt/new folder/program": source}, mode=0o755)
    before = sh(node, "stat -c '%i %a %U' '/opt/new folder/program'").stdout
    assert before.endswith(" 755 root\n")
    node.host.put({"/opt/new folder/program": source}, mode=0o755)
    assert sh(node, "stat -c '%i %a %U' '/opt/new folder/program'").stdout == before
    source.write_bytes(b"#!/bin/sh\necho two\n")
    node.host.put({"/opt/new folder/program": source}, mode=0o755)
    assert node.host.run(Command(argv=("/opt/new folder/program",))).stdout == "two\n"


def test_text_files_are_written_with_their_modes(node):
    put_texts(node.host, {"/etc/lab/secret": ("key\n", 0o600), "/etc/lab/open": ("ü\n", 0o644)})
    assert sh(node, "cd /etc/lab; cat secret open; stat -c %a secret open").stdout == "key\nü\n600\n644\n"


def test_more_wrong_keys_than_the_server_tries_are_a_refused_login(node, tmp_path):
    keys = [tmp_path / str(number) for number in range(8)]
    for key in keys:
        key.write_text(KeyPair.make().private)
    address = replace(node.host.address, identity=None, other_identities=list(map(str, keys)))
    with pytest.raises(LoginRefused):
        SshHost(address, "node").connect()


def test_a_different_host_key_is_rejected_before_anything_is_sent(node, tmp_path):
    known_hosts = tmp_path / "known_hosts"
    known_hosts.write_text(f"{node.host.address.known_as} {KeyPair.make().public}\n")
    with pytest.raises(NodeError, match="host key mismatch"):
        SshHost(replace(node.host.address, known_hosts=known_hosts), "node").connect()
    known_hosts.write_text("")
    with pytest.raises(NodeError, match=r"host key of .* is unknown"):
        SshHost(replace(node.host.address, known_hosts=known_hosts), "node").connect()
