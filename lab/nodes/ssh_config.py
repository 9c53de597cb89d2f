"""Resolves `--host` with the user's ~/.ssh/config.

It reads HostName, Port, User, IdentityFile, UserKnownHostsFile and HostKeyAlias; Include needs ``ssh``. The command
line takes precedence. ``StrictHostKeyChecking no`` is honoured only for loopback addresses.
"""

import getpass
import re
import shutil
import tempfile
from pathlib import Path

lazy import paramiko

from lab.core.model import UsageError
from lab.core.presence import is_file
from lab.nodes.host import Command, LocalHost
from lab.nodes.ssh import Address

DESTINATION = re.compile(r"(?:([^@\s]+)@)?(\w[^@:\s]*)(?::(\d{1,5}))?")
LOOPBACK = ("127.0.0.1", "::1", "localhost")


def resolve(destination: str, identity: Path | None) -> Address:
    """Return the address of ``[user@]host[:port]``. Arguments override the configuration; the default user is root."""
    user, alias, port = _parse_destination(destination)
    if identity is not None and not is_file(identity):
        raise UsageError(f"--identity {identity}: there is no such file")
    config = _read_config(alias, user, port)

    def get(name: str, default: str = "") -> str:
        return config.get(name, [default])[0]

    if get("proxyjump", "none") != "none" or get("proxycommand", "none") != "none":
        raise UsageError(
            f"--host {destination}: ProxyJump and ProxyCommand are not supported; "
            f"run `ssh -N -L 2222:localhost:22 {alias}` and use --host USER@localhost:2222"
        )
    host = get("hostname", alias)
    user = user or get("user", "root")
    port = port or get("port", "22")
    tokens = {"%%": "%", "%d": str(Path.home()), "%h": host, "%n": alias, "%p": port, "%r": user}
    known_hosts = re.split(" (?=[/~%])", get("userknownhostsfile"))
    is_unchecked = get("stricthostkeychecking") in ("no", "false") or get("nohostauthenticationforlocalhost") == "yes"
    return Address(
        host=host,
        port=int(port),
        user=user,
        identity=identity.absolute() if identity else None,
        other_identities=[] if identity else _find_files(config.get("identityfile", []), tokens),
        other_known_hosts=_find_files(known_hosts, tokens),
        host_key_alias=get("hostkeyalias"),
        checks_host_key=not (is_unchecked and host in LOOPBACK),
    )


def _parse_destination(destination: str) -> tuple[str | None, str, str | None]:
    """Return the user, the host or alias, and the port."""
    if match := DESTINATION.fullmatch(destination):
        user, alias, port = match.groups()
        if port is None or 1 <= int(port) <= 65535:
            return user, alias, port
    raise UsageError(f"--host {destination}: expected [user@]address[:port], or an alias from ~/.ssh/config")


def _find_files(names: list[str], tokens: dict[str, str]) -> list[str]:
    """Expand ``~`` and the tokens of ssh_config(5) in file names, and return the files that exist."""

    def expand(match: re.Match[str]) -> str:
        token = match[0]
        return getpass.getuser() if token == "%u" else tokens.get(token, token)

    files = []
    for name in names:
        path = Path(re.sub("%.", expand, name)).expanduser()
        # A public key stands for a key in the agent.
        if is_file(path) and path.suffix != ".pub":
            files.append(str(path.absolute()))
    return files


def _read_config(alias: str, user: str | None, port: str | None) -> dict[str, list[str]]:
    """Return a host's options by lowercase name. OpenSSH is preferred, because paramiko does not follow Include."""
    path = Path.home() / ".ssh" / "config"
    if not is_file(path):
        return {}
    if shutil.which("ssh") is None:
        return _read_with_paramiko(path, alias)
    return _read_with_openssh(path, alias, user, port)


def _read_with_paramiko(path: Path, alias: str) -> dict[str, list[str]]:
    try:
        options = paramiko.SSHConfig.from_path(str(path)).lookup(alias)
        int(options.get("port", 22))
    except (paramiko.SSHException, ValueError) as error:
        raise UsageError(f"{path} is invalid: {error}") from error
    config = {}
    for name, value in options.items():
        if value:
            config[name] = [value] if isinstance(value, str) else value
    return config


def _read_with_openssh(path: Path, alias: str, user: str | None, port: str | None) -> dict[str, list[str]]:
    flags = []
    if user:
        flags += ["-l", user]
    if port:
        flags += ["-p", port]
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        # The first value of an option wins, so root is only the default.
        print(f'Include "{path}"\nUser root', file=file, flush=True)
        argv = ("ssh", "-G", "-T", "-F", file.name, *flags, alias)
        result = LocalHost().run(Command(argv=argv, check=False))
    if result.exit_status != 0:
        raise UsageError(f"{path} is invalid: {result.stderr.strip()}")
    config: dict[str, list[str]] = {}
    for line in result.stdout.splitlines():
        name, _, value = line.partition(" ")
        config.setdefault(name, []).append(value)
    return config
