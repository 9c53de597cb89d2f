"""Resolves `--host` with the user's ~/.ssh/config."""

from __future__ import annotations

import getpass
import re
import shutil
import tempfile
from pathlib import Path

from lab.core.model import UsageError
from lab.nodes.host import Command, LocalHost
from lab.nodes.ssh import Address

DESTINATION = re.compile(r"(?:([^@\s]+)@)?(\w[^@:\s]*)(?::(\d{1,5}))?")
LOOPBACK = ("127.0.0.1", "::1", "localhost")


def resolve(destination: str, identity: Path | None) -> Address:
    """Return the address of ``[user@]host[:port]``. Arguments override the configuration; the default user is root."""
    match = DESTINATION.fullmatch(destination)
    if match is None or not 0 < int(match[3] or 22) < 1 << 16:
        raise UsageError(f"--host {destination}: expected [user@]address[:port], or an alias from ~/.ssh/config")
    if identity is not None and not identity.is_file():
        raise UsageError(f"--identity {identity}: there is no such file")
    user, alias, port = match.groups()
    config = _read_config(alias, user, port)

    def get(name: str, default: str = "") -> str:
        return config.get(name, [default])[0]

    if {get("proxyjump", "none"), get("proxycommand", "none")} != {"none"}:
        raise UsageError(
            f"--host {destination}: ProxyJump and ProxyCommand are not supported; "
            f"run `ssh -N -L 2222:localhost:22 {alias}` and use --host USER@localhost:2222"
        )
    host, user, port = get("hostname", alias), user or get("user", "root"), port or get("port", "22")
    tokens = {"%%": "%", "%d": str(Path.home()), "%h": host, "%n": alias, "%p": port, "%r": user}

    def expand(token: re.Match[str]) -> str:
        return getpass.getuser() if token[0] == "%u" else tokens.get(token[0], token[0])

    def find_files(names: list[str]) -> list[str]:
        paths = (Path(re.sub("%.", expand, name)).expanduser() for name in names)
        # A public key stands for a key in the agent.
        return [str(path.absolute()) for path in paths if path.is_file() and path.suffix != ".pub"]

    is_unchecked = get("stricthostkeychecking") in ("no", "false") or get("nohostauthenticationforlocalhost") == "yes"
    return Address(
        host=host,
        port=int(port),
        user=user,
        identity=identity.absolute() if identity else None,
        other_identities=[] if identity else find_files(config.get("identityfile", [])),
        other_known_hosts=find_files(re.split(" (?=[/~%])", get("userknownhostsfile"))),
        host_key_alias=get("hostkeyalias"),
        checks_host_key=not (is_unchecked and host in LOOPBACK),
    )


def _read_config(alias: str, user: str | None, port: str | None) -> dict[str, list[str]]:
    """Return a host's options by lowercase name. OpenSSH is preferred, because paramiko does not follow Include."""
    path = Path.home() / ".ssh" / "config"
    if not path.is_file():
        return {}
    if shutil.which("ssh") is None:
        import paramiko

        try:
            options = paramiko.SSHConfig.from_path(str(path)).lookup(alias)
            int(options.get("port", 22))
        except (paramiko.SSHException, ValueError) as error:
            raise UsageError(f"{path} is invalid: {error}") from error
        return {name: [value] if isinstance(value, str) else value for name, value in options.items() if value}
    with tempfile.NamedTemporaryFile("w", encoding="utf-8") as file:
        # The first value of an option wins, so root is only the default.
        print(f'Include "{path}"\nUser root', file=file, flush=True)
        flags = [*(["-l", user] if user else []), *(["-p", port] if port else [])]
        result = LocalHost().run(Command(argv=("ssh", "-G", "-T", "-F", file.name, *flags, alias), check=False))
    if result.exit_status != 0:
        raise UsageError(f"{path} is invalid: {result.stderr.strip()}")
    config: dict[str, list[str]] = {}
    for line in result.stdout.splitlines():
        name, _, value = line.partition(" ")
        config.setdefault(name, []).append(value)
    return config
