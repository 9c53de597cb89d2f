"""Find stored cells by what a user typed to measure them."""

from collections.abc import Iterable
from pathlib import Path

from lab.core.model import Cell, Gate
from lab.core.version import Version
from lab.kubernetes.binaries.releases import complete_version, identify_build


def is_build_folder(text: str) -> bool:
    return "/" in text and (Path(text) / "kubelet").is_file()


def list_named_cells(name: str, cells: Iterable[Cell]) -> list[Cell]:
    """Return the cells that a name can stand for: first those that `lab run` measures for it, then the newest.

    A name is a value of ``--versions`` or ``--gate-leg``, or the label or folder name of a cell. For example,
    ``1.36`` gives ``v1.36.5+k3s1``, which is pinned, and then ``v1.36.8+k3s1``. ``1.36.5`` gives ``v1.36.5+k3s1``,
    and then ``v1.36.5+k3s2``. The upstream release comes before that of k3s, which has a name of its own.
    """
    known = list(dict.fromkeys(cells))
    if exact := [cell for cell in known if cell.name == name]:
        return exact
    version, gates = _split_name(name)
    if is_build_folder(version):
        version, _ = identify_build(Path(version), lambda _: None)
    wanted = Cell(distro="", version="v" + version.removeprefix("v"), gates=gates)
    candidates = [cell for cell in known if cell.gates == wanted.gates]
    measured = [cell for cell in candidates if cell.version == complete_version(version, cell.distro)]
    measured.sort(key=lambda cell: cell.distro != "upstream")
    related = [cell for cell in candidates if cell not in measured and _is_short_for(wanted.version, cell)]
    related.sort(key=lambda cell: Version.parse(cell.version), reverse=True)
    named = measured + related
    # A custom build stands for its minor version only if no release does.
    return [cell for cell in named if not cell.is_custom_build] or named


def _split_name(name: str) -> tuple[str, tuple[Gate, ...]]:
    """Split ``VERSION:A=false,B=true`` or ``VERSION A=false B=true``."""
    if "=" not in name or is_build_folder(name):
        return name, ()
    version, _, gates = name.partition(":" if ":" in name else " ")
    return version, tuple(map(Gate.parse, gates.replace(",", " ").split()))


def _is_short_for(version: str, cell: Cell) -> bool:
    if version == f"v1.{cell.minor}":
        return True
    return version == Version.parse(cell.version).plain and not cell.is_custom_build
