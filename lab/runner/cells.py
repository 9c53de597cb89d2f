"""Turn the command-line flags for versions, feature gates and upgrades into the cells that a run measures.

A cell is a Kubernetes version with its feature gates.
"""

from collections.abc import Sequence

from lab.core.model import Cell, Gate, UsageError
from lab.experiment import upgrade_path
from lab.experiment.model import Experiment
from lab.kubernetes import distro as distro_named
from lab.kubernetes.binaries.releases import KNOWN, Releases


def make_cells(
    releases: Releases, distro: str, versions: str, gates: Sequence[str], legs: Sequence[str]
) -> tuple[Cell, ...]:
    """Return the cells (Kubernetes versions with their feature gates) that the command line asks for, in order.

    ``versions`` is a list such as ``v1.36.5,v1.37.1``. ``legs`` holds the values of ``--gate-leg``, such as
    ``v1.37.1:NAME=false``; each adds a cell with feature gates of its own. ``gates`` holds the values of ``--gate``,
    which apply to all cells.
    """

    def make_cell(version: str, overrides: Sequence[str] = ()) -> Cell:
        common = [Gate.parse(text) for text in gates]
        merged = _merge_gates(common, [Gate.parse(text) for text in overrides])
        return Cell(distro=distro, version=releases.version(version, distro), gates=merged)

    cells = [make_cell(version) for version in versions.replace(",", " ").split()]
    for leg in legs:
        version, _, leg_gates = leg.partition(":")
        if not leg_gates:
            raise UsageError(f"--gate-leg {leg!r} is not VERSION:NAME=false")
        cells.append(make_cell(version, leg_gates.split(",")))
    if not cells:
        newest = ",".join(KNOWN["upstream"][-2:])
        raise UsageError(f"no version given; for example: --versions {newest}")
    for cell in cells:
        distro_named(cell.distro).check_gates(cell)
    by_name = {cell.name: cell for cell in cells}
    return tuple(by_name.values())


def require_all_items(versions: str) -> None:
    """Raise UsageError if the value of ``--versions`` has an empty item, as in ``1.36,``.

    An unset shell variable leaves such an item, and a CI check would then pass with one version untested.
    """
    if not all(item.strip() for item in versions.split(",")):
        raise UsageError(f"--versions {versions!r} has an empty item; is a variable not set?")


def _merge_gates(common: Sequence[Gate], overrides: Sequence[Gate]) -> tuple[Gate, ...]:
    """Combine the feature gates for all versions (``common``) with the gates for one version (``overrides``).

    The overrides take precedence. If ``common`` has ``NAME=true``, the override ``NAME=false`` turns the gate off in
    all components, and ``NAME=false@kubelet`` turns it off only in the kubelet.
    """
    replaced = {gate.name for gate in overrides if gate.component is None}
    kept = [gate for gate in common if gate.name not in replaced]
    return (*kept, *overrides)


def apply_path(
    releases: Releases, experiment: Experiment, path: str, versions: list[str], gates: list[str]
) -> tuple[Experiment, list[str], list[str]]:
    """Turn the value of ``--path`` into steps that upgrade a running cluster.

    ``path`` lists either the versions to upgrade through, as in ``v1.36.5,v1.37.1``, or the successive values of one
    feature gate, as in ``NAME=off,on``.

    Return three items: the experiment with those steps, the versions to install first, and their feature gates.
    """
    gate, _, values = path.rpartition("=")
    if gate:
        aliases = {"on": "true", "off": "false"}
        stops = []
        for value in values.split(","):
            setting = Gate.parse(f"{gate}={aliases.get(value, value)}")
            stops.append(str(setting))
        return upgrade_path.add_upgrade_steps(experiment, stops), versions, [*gates, stops[0]]
    if versions:
        raise UsageError("--path already sets the versions: remove --versions")
    stops = [releases.version(text, "upstream") for text in path.split(",")]
    return upgrade_path.add_upgrade_steps(experiment, stops), stops[:1], gates
