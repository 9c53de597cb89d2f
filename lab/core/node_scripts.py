"""Read the node scripts, and tell which of them the user has edited.

``shipped_scripts.txt`` has the digests of this release's scripts, in the format of ``sha256sum``. A script with another
digest is an input of the user, as a manifest is.
"""

from collections.abc import Collection, Iterable, Mapping
from pathlib import Path

from lab.core.bundled import BUNDLED
from lab.core.model import UsageError, sha256_text
from lab.core.presence import is_dir, is_file

FOLDER = BUNDLED / "node-scripts"
SHIPPED = Path(__file__).with_name("shipped_scripts.txt")
PREFIX = "script/"
"""Of a script's name in a stamp."""
REPLACEMENTS = {("k3s", "node_facts.sh"): "k3s_facts.sh"}
"""What a distribution runs in place of the script that a stage names."""
SETUP = {
    "upstream": ("kubelet_start.sh", "uml_topology.sh", "cpu_waits.py"),
    "k3s": ("k3s_start.sh", "k3s_busybox.sh", "uml_topology.sh", "cpu_waits.py"),
}
"""The scripts that start and monitor the node of every stage, by distribution."""


def read_scripts() -> dict[str, str]:
    """Return the scripts in use by name. Backups and binary files are left out."""
    scripts = {}
    for path in sorted(FOLDER.glob("[!.#]*[!~]")):
        if not is_file(path):
            continue
        try:
            scripts[path.name] = path.read_text(encoding="utf-8")
        except UnicodeDecodeError as error:
            if path.suffix not in (".py", ".sh"):
                continue
            raise UsageError(f"{path} is not UTF-8 text: save it in that encoding, or move it away") from error
    return scripts


def find_edited(scripts: Mapping[str, str]) -> frozenset[str]:
    """Return the names of the shipped scripts whose text differs from this release's."""
    edited = set()
    for line in SHIPPED.read_text(encoding="utf-8").splitlines():
        digest, name = line.split()
        if name in scripts and sha256_text(scripts[name]) != digest:
            edited.add(name)
    return frozenset(edited)


def hash_scripts(
    names: Iterable[str], distro: str, scripts: Mapping[str, str], edited: Collection[str]
) -> dict[str, str]:
    """Return the part of a stamp that covers a stage's scripts, and those of the setup that were edited."""
    used = [REPLACEMENTS.get((distro, name), name) for name in names]
    used += [name for name in SETUP.get(distro, ()) if name in edited]
    for name in used:
        if name not in scripts:
            raise UsageError(f"{FOLDER / name} is missing: restore it from Git, or install the lab again")
    return {f"{PREFIX}{name}": sha256_text(scripts[name]) for name in used}


def list_replaced(first_distro: str, second_distro: str) -> set[str]:
    """Return the scripts that only one of two distributions runs, by their names in a stamp."""
    names = set()
    for (distro, name), replacement in REPLACEMENTS.items():
        if (distro == first_distro) != (distro == second_distro):
            names |= {PREFIX + name, PREFIX + replacement}
    return names


def list_warnings(experiment_folder: Path) -> list[str]:
    """Return a warning if the experiment, or the clone that contains it, has other scripts than those in use."""
    start = experiment_folder.resolve()
    folders = (parent / FOLDER.name for parent in (start, *start.parents))
    folder = next(filter(is_dir, folders), FOLDER)
    if folder.resolve() == FOLDER.resolve():
        return []
    names = [name for name, text in read_scripts().items() if _differs(folder / name, text)]
    if not names:
        return []
    return [
        f"{folder} is not used: this installation has its own node scripts, which differ in {', '.join(names)}. "
        "To use yours, run `pipx install --force --editable .` in a clone of the lab that has them"
    ]


def _differs(path: Path, text: str) -> bool:
    return is_file(path) and path.read_text(encoding="utf-8", errors="replace") != text
