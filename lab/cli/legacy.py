"""Legacy subcommands and flags, translated so that existing scripts keep working. `lab --help` omits them."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from itertools import pairwise

from lab.core.model import UsageError

TRANSLATIONS: Mapping[str, str] = {
    "diff --changed": "",
    "doctor --provider qemu": "--provider local",
    "doctor --provider ssh": "--provider host",
    "fetch --build": "",
    "fetch --download": "",
    "judge --project": "",  # its value becomes the positional experiment folder
    "judge --write": "",
    "run --build": "",
    "run --download": "",
    "run --project": "",
    "run --provider qemu": "--provider local",
    "run --provider ssh": "--provider host",
    "scan --sarif": "-o sarif",
    "summary --html-file": "--html",
    "summary --project": "",
    "verify": "judge --dry-run",
}
"""Legacy arguments and their equivalents. Entries for `run` also apply to `plan`."""

BARE_HTML = "summary --html"
"""Without a file name, this writes ``summary.html`` to the results folder."""

ARTICLE = "article"
"""An argument of `lab diff` that stands for ``published.toml`` in the results folder."""

REMOVED_ARGUMENTS: Mapping[str, str] = {
    "demo": "`lab summary` and `lab diff 1.36 1.37` show the stored results",
    "diff --all": "`-o json` has every value",
    "diff --html": "`lab diff A B -o html >FILE` writes the page",
    "down --all": "name the nodes that `lab nodes` lists, or delete leftover nodes with `lab gc`",
    "fetch --airgap-images": "omit it; no additional k3s images are used",
    "fetch --no-build": "pass binaries with --artifacts; missing ones are downloaded or built",
    "fetch --no-download": "pass binaries with --artifacts; missing ones are downloaded or built",
    "fetch --pin": "omit it; downloads are verified against their published SHA-256",
    "fetch --runtime": "omit it; containerd and runc are part of the image",
    "fetch known": "name the versions, such as 1.36,1.37",
    "gc --json": "`lab nodes --json` lists all nodes, including leftover ones",
    "judge --json": "`lab summary --json` has every verdict",
    "logs": "`lab ssh NODE journalctl -u kubelet -n 200` shows the same",
    "run --accept-kubernetes": "use a host without an existing Kubernetes installation",
    "run --airgap-images": "omit it; no additional k3s images are used",
    "run --known-hosts": "host keys are read from ~/.ssh/known_hosts; connect once with `ssh`",
    "run --max-minutes": "`lab plan` estimates the duration; `timeout 60m lab run …` stops a run and deletes its nodes",
    "run --no-build": "fill the cache in advance with `lab fetch VERSIONS`",
    "run --no-download": "fill the cache in advance with `lab fetch VERSIONS`",
    "run --node": "omit it; every run creates its own nodes",
    "run --resume": "repeat the command with `--missing` to measure only what has no stored result",
    "run --reuse-node": "omit it; every version gets its own node",
    "run --ssh-port": "omit it, or use --host user@address:port",
}
"""Removed arguments and what to use instead. They are errors, never silently ignored."""


def translate(argv: Sequence[str]) -> list[str]:
    """Translate legacy arguments. Raise UsageError for removed ones."""
    # Options before the subcommand take no values.
    rest = list(argv)
    translated = []
    while rest and rest[0].startswith("-"):
        translated.append(rest.pop(0))
    subcommand = rest.pop(0) if rest else ""
    _reject_removed(subcommand, subcommand)
    translated += TRANSLATIONS.get(subcommand, subcommand).split()

    prefix = "run" if subcommand == "plan" else subcommand
    while rest and rest[0] != "--":
        arg = rest.pop(0)
        option, equals, value = arg.partition("=")
        if equals and _is_legacy_option(prefix, option):
            arg = option
            rest.insert(0, value)
        key = f"{prefix} {arg}"
        _reject_removed(key, f"{subcommand} {arg}")
        if key == BARE_HTML and (not rest or rest[0].startswith("-")):
            folder = _get_option(argv, "--results") or "results"
            translated += [arg, f"{folder}/summary.html"]
        elif rest and f"{key} {rest[0]}" in TRANSLATIONS:
            value = rest.pop(0)
            translated += TRANSLATIONS[f"{key} {value}"].split()
        elif key in TRANSLATIONS:
            translated += TRANSLATIONS[key].split()
        else:
            translated.append(arg)
    return translated + rest


def _is_legacy_option(subcommand: str, option: str) -> bool:
    keys = [*TRANSLATIONS, *REMOVED_ARGUMENTS]
    return any(key.split(" ")[:2] == [subcommand, option] for key in keys)


def _reject_removed(key: str, typed: str) -> None:
    if key in REMOVED_ARGUMENTS:
        raise UsageError(f"`lab {typed}` was removed: {REMOVED_ARGUMENTS[key]}")


def _get_option(argv: Sequence[str], option: str) -> str:
    prefix = f"{option}="
    values = [arg.removeprefix(prefix) for arg in argv if arg.startswith(prefix)]
    values += [value for arg, value in pairwise(argv) if arg == option]
    return values[-1] if values else ""
