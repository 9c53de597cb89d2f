"""`--host` and ~/.ssh/config, with and without OpenSSH."""

import shutil

import pytest

from lab.core.model import UsageError
from lab.nodes import folders
from lab.nodes.ssh_config import resolve

CONFIG = """\
Host vm
  HostName 127.0.0.1
  Port 60022
  User me
  IdentityFile "~/.ssh/key of %r"
  IdentityFile ~/.ssh/absent
Host inner
  ProxyJump vm
Host *
  StrictHostKeyChecking no
"""


@pytest.fixture(params=["openssh", "paramiko"])
def config(request, tmp_path, monkeypatch):
    monkeypatch.setenv("HOME", str(tmp_path))
    if request.param == "paramiko":
        monkeypatch.setenv("PATH", str(tmp_path))
    elif not shutil.which("ssh"):
        pytest.skip("OpenSSH is not installed")
    path = tmp_path / ".ssh" / "config"
    path.parent.mkdir()
    path.touch(0o600)
    path.write_text(CONFIG)
    path.with_name("key of me").touch()
    return path


@pytest.mark.parametrize(
    ("destination", "expected"),
    [
        ("vm", ("me", "127.0.0.1", 60022, False)),
        ("you@vm:2222", ("you", "127.0.0.1", 2222, False)),
        ("203.0.113.7", ("root", "203.0.113.7", 22, True)),
    ],
)
def test_arguments_override_the_configuration(config, destination, expected):
    address = resolve(destination, None)
    assert (address.user, address.host, address.port, address.checks_host_key) == expected


def test_the_key_is_stored_for_the_cleanup(config, tmp_path):
    folders.save_address(tmp_path, resolve("vm", None))
    assert folders.load_address(tmp_path).other_identities == [str(config.with_name("key of me"))]


@pytest.mark.parametrize("config", ["openssh"], indirect=True)
def test_included_files_are_read(config):
    included = config.rename(config.with_name("lima.config"))
    config.touch(0o600)
    config.write_text(f"Include {included}\n")
    assert resolve("vm", None).port == 60022


@pytest.mark.parametrize(("text", "message"), [("inner", "ProxyJump"), ("-v", "expected"), ("vm:70000", "expected")])
def test_unusable_destinations_are_rejected(config, text, message):
    with pytest.raises(UsageError, match=message):
        resolve(text, None)


def test_an_invalid_configuration_is_named(config):
    config.write_text("Port many\n")
    with pytest.raises(UsageError, match="config is invalid"):
        resolve("vm", None)


def test_a_missing_identity_is_rejected(config, tmp_path):
    with pytest.raises(UsageError, match="there is no such file"):
        resolve("vm", tmp_path / "absent")
