"""`lab doctor`: check the prerequisites of a run."""

import shlex
from pathlib import Path

from lab import __version__
from lab.cli.options.providers import NodeFlags, add_node_flags
from lab.cli.setup import get_artifacts, get_cache_folder
from lab.core.model import EXIT_OK, NodeError
from lab.core.run_arguments import list_arguments
from lab.nodes import load_provider
from lab.nodes.preflight import Check
from lab.terminal import console
lazy from lab.kubernetes import Kubernetes
lazy from lab.kubernetes.binaries.build import format_build_time
lazy from lab.nodes.contract import Provider
lazy from lab.runner.cells import make_cells
lazy from lab.runner.validation import choose_distro

NOT_READY = "`lab scan`, `lab why` and `lab cure` already work. To boot nodes:"
FIRST_VERSIONS = "1.36,1.37"
FIRST_RUN = ("lab", "run", "--versions", FIRST_VERSIONS, "--quick")


@add_node_flags()
def doctor(
    *,
    as_json: console.JsonOption = False,
    nodes: NodeFlags,
) -> int:
    """Check the prerequisites of `lab run` with the same options, and suggest a fix for each problem."""
    artifacts = get_artifacts()
    cls = nodes.choose()
    chosen = cls(get_cache_folder(), artifacts, nodes.options(cls), console.say)
    checks = [Check("lab", __version__), *chosen.run_preflight()]
    if chosen.is_local and nodes.provider is None:
        checks.append(Check("cloud", "no token: nodes are local"))
    failed = [check for check in checks if check.fix]
    notes = _check_left_over_nodes()
    if not failed:
        notes += _check_releases(chosen, artifacts)
    checks += notes
    if as_json:
        # The manual of 0.20 shows "name" as a second name of "what".
        console.show_json([{"what": row.name, "name": row.name, "state": row.state, "fix": row.fix} for row in checks])
    else:
        rows = [[_describe_status(check), check.name, check.state] for check in checks]
        console.show_table(["", "check", "state"], rows)
        console.show(NOT_READY if failed else _suggest_command(chosen, nodes, artifacts))
        for name in dict.fromkeys(note.name for note in notes):
            console.show(f"First see the note on {name} above.")
        for check in failed:
            console.show_line(f"  {check.name}: {check.fix}")
    return NodeError.exit_code if failed else EXIT_OK


def _check_left_over_nodes() -> list[Check]:
    """Return a note for each local node that a run has left. It burdens this machine, whichever provider is chosen."""
    cls = load_provider("local")
    local = cls(get_cache_folder(), None, cls.options(), console.say)
    return [Check("nodes", warning, is_warning=True) for warning in local.list_warnings()]


def _check_releases(provider: Provider, artifacts: Path | None) -> list[Check]:
    """Return a note if the first run cannot download its releases. It is no failure: other versions may be here."""
    kubernetes = Kubernetes(
        cache=get_cache_folder(),
        artifacts=artifacts,
        node_scripts={},
        progress=console.say,
        architecture=provider.architecture,
    )
    distro = choose_distro(type(provider))
    cells = make_cells(kubernetes.releases, distro, FIRST_VERSIONS, (), ())
    missing = [cell for cell in cells if kubernetes.probe_download(cell)]
    if not missing:
        return []
    versions = " and ".join(cell.version for cell in missing)
    if distro == "k3s":
        effect = f"a run of {versions} needs a working LAB_K3S_MIRROR, or LAB_ARTIFACTS"
    else:
        builds = dict(provider.builds())
        for cell in missing:
            builds.update(kubernetes.builds(cell))
        duration = format_build_time(sum(builds.values()))
        effect = f"{versions} will be built once, which needs Go and a module proxy; all builds take {duration}"
    cause = kubernetes.probe_download(missing[0])
    return [Check("releases", f"{effect} ({cause})", is_warning=True)]


def _describe_status(check: Check) -> str:
    if check.fix:
        return "fix"
    return "note" if check.is_warning else "ok"


def _suggest_command(provider: Provider, nodes: NodeFlags, artifacts: Path | None) -> str:
    """Suggest a first command whose checks passed: with the given flags, or else a free one if possible."""
    options = {"provider": nodes.provider, **nodes.given}
    flags = list_arguments(options)
    command = shlex.join([*FIRST_RUN, *flags])
    price = provider.hourly_price()
    if not price:
        return f"Ready: {command}"
    rental = f"rents nodes, for ${price:.3f} an hour each."
    cls = load_provider("local")
    local = cls(get_cache_folder(), artifacts, cls.options(), console.say)
    if flags or any(check.fix for check in local.run_preflight()):
        return f"Ready: {command}\nIt {rental}"
    return f"Ready: {command} --provider local\nWithout `--provider local` it {rental}"
