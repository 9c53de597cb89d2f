"""The lab accepts the host keys that OpenSSH accepts, from a fake server with an Ed25519 and an ECDSA key."""

import shutil
import subprocess
from contextlib import closing
from dataclasses import replace

import paramiko
import pytest

from lab.core.model import NodeError
from lab.nodes.ssh import KeyPair, SshHost, known_address
from tests.nodes.sshd import Answer

ACCEPTED = {
    "the old key, then the new one": ["HOST OLD", "HOST NEW"],
    "the new key, then the old one": ["HOST NEW", "HOST OLD"],
    "hashed names": ["HASHED OLD", "HASHED NEW", "HASHED OLD"],
    "a plain name, then a hashed one": ["HOST OLD", "HASHED NEW"],
    "a hashed name, then a list": ["HASHED OLD", "other,HOST NEW"],
    "a revoked old key": ["HOST OLD", "@revoked * OLD", "HOST NEW"],
    "only the second type": ["HOST ECDSA"],
    "an old key of the second type": ["HOST STALE", "HOST NEW"],
    "a type that the host has dropped": ["HOST RSA", "HASHED ECDSA"],
}
REFUSED = {
    "only old keys": (["HOST OLD", "HASHED STALE"], "host key mismatch"),
    "the key of another host": (["HOST OLD", "other NEW", "FOREIGN NEW"], "host key mismatch"),
    "a comment and an authority": (["# HOST NEW", "@cert-authority HOST NEW"], "is unknown"),
    "a revoked later key": (["HOST OLD", "HASHED NEW", "@revoked HOST NEW"], "as @revoked"),
}


def format_key(key):
    return f"{key.get_name()} {key.get_base64()}"


@pytest.fixture
def write_lines(sshd, tmp_path):
    """Return a function that fills the placeholders of some lines, and returns an address with that known_hosts."""
    address = known_address(tmp_path, "127.0.0.1", sshd.port, sshd.login, sshd.host_key)
    sshd.other_host_keys.append(paramiko.ECDSAKey.generate())
    old = KeyPair.make()
    fillers = {
        "HOST": lambda: address.known_as,
        "other,HOST": lambda: f"other,{address.known_as}",
        "HASHED": lambda: paramiko.HostKeys.hash_host(address.known_as),
        "FOREIGN": lambda: paramiko.HostKeys.hash_host("other"),
        "NEW": lambda: sshd.host_key.public,
        "OLD": lambda: old.public,
        "ECDSA": lambda: format_key(sshd.other_host_keys[0]),
        "STALE": lambda: format_key(paramiko.ECDSAKey.generate()),
        "RSA": lambda: format_key(paramiko.RSAKey.generate(1024)),
    }

    def write(lines):
        filled = [[fillers[word]() if word in fillers else word for word in line.split()] for line in lines]
        address.known_hosts.write_text("".join(f"{' '.join(words)}\n" for words in filled))
        return address

    return write


@pytest.mark.parametrize("lines", ACCEPTED.values(), ids=ACCEPTED)
def test_a_key_on_any_line_of_the_host_is_accepted(sshd, write_lines, lines):
    with closing(SshHost(write_lines(lines), "node")) as host:
        host.connect()
        assert sshd.transports[0].is_authenticated()


@pytest.mark.parametrize(("lines", "message"), REFUSED.values(), ids=REFUSED)
def test_any_other_key_is_refused_before_the_login(sshd, write_lines, lines, message):
    with pytest.raises(NodeError, match=message):
        SshHost(write_lines(lines), "node").connect()
    assert sshd.transports[0].get_username() is None


def test_a_mismatch_of_the_users_own_host_has_a_remedy(write_lines):
    pinned = write_lines(["HOST OLD"])
    address = replace(pinned, known_hosts=None, other_known_hosts=[str(pinned.known_hosts)])
    with pytest.raises(NodeError, match="If you have reinstalled it"):
        SshHost(address, "node").connect()


@pytest.mark.matrix
@pytest.mark.skipif(not shutil.which("ssh"), reason="needs OpenSSH")
@pytest.mark.parametrize("case", [*ACCEPTED, *REFUSED])
def test_openssh_agrees(sshd, write_lines, case):
    program, *arguments = write_lines(ACCEPTED.get(case) or REFUSED[case][0]).argv()
    options = ["-F", "none", "-o", "BatchMode=yes", "-o", "GlobalKnownHostsFile=none", "-o", "UpdateHostKeys=no"]
    # ssh waits for the end of the session.
    sshd.answers["true"] = Answer(fault="drop")

    command = [program, *options, *arguments, "timeout -k 5 5 true"]
    subprocess.run(command, stdin=subprocess.DEVNULL, capture_output=True, timeout=30, check=False)

    assert bool(sshd.received) == (case in ACCEPTED)
