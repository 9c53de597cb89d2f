"""`lab doctor`: check the prerequisites of a run."""

from __future__ import annotations

import os
import shlex
from pathlib import Path
from typing import TYPE_CHECKING

from lab import __version__
from lab.cli.provider_options import NodeFlags, add_node_flags, format_flag
from lab.cli.setup import get_cache_folder
from lab.core.model import EXIT_OK, NodeError
from lab.nodes import load_provider
from lab.nodes.preflight import Check
from lab.terminal import console

if TYPE_CHECKING:
    from lab.nodes.contract import Provider

NOT_READY = "`lab scan`, `lab why` and `lab cure` already work. To boot nodes:"
FIRST_RUN = "lab run --versions 1.36,1.37 --quick"


@add_node_flags()
def doctor(
    *,
    as_json: console.JsonOption = False,
    nodes: NodeFlags,
) -> int:
    """Check the prerequisites of `lab run` with the same options, and suggest a fix for each problem."""
    folder = os.environ.get("LAB_ARTIFACTS")
    artifacts = Path(folder) if folder else None
    cls = nodes.choose()
    chosen = cls(get_cache_folder(), artifacts, nodes.options(cls), console.say)
    checks = _run_checks(chosen, nodes)
    failed = [check for check in checks if check.fix]
    if as_json:
        # "name" is a legacy alias of "what".
        console.show_json([{"what": row.name, "name": row.name, "state": row.state, "fix": row.fix} for row in checks])
    else:
        rows = [[_describe_status(check), check.name, check.state] for check in checks]
        console.show_table(["", "check", "state"], rows)
        console.show(NOT_READY if failed else _suggest_command(chosen, nodes, artifacts))
        for check in failed:
            console.show_line(f"  {check.name}: {check.fix}")
    return NodeError.exit_code if failed else EXIT_OK


def _run_checks(provider: Provider, nodes: NodeFlags) -> list[Check]:
    checks = [Check("lab", __version__), *provider.run_preflight()]
    if provider.is_local and nodes.provider is None:
        checks.append(Check("cloud", "no token: nodes are local"))
    return checks


def _describe_status(check: Check) -> str:
    if check.fix:
        return "fix"
    return "note" if check.is_warning else "ok"


def _suggest_command(provider: Provider, nodes: NodeFlags, artifacts: Path | None) -> str:
    """Suggest a first command whose checks passed: with the given flags, or else a free one if possible."""
    options = {"provider": nodes.provider, **nodes.given}
    flags = ""
    for name, value in options.items():
        if value:
            flags += f" {format_flag(name)} {shlex.quote(str(value))}"
    price = provider.hourly_price()
    if not price:
        return f"Ready: {FIRST_RUN}{flags}"
    rental = f"rents nodes, for ${price:.3f} an hour each."
    cls = load_provider("local")
    local = cls(get_cache_folder(), artifacts, cls.options(), console.say)
    if flags or any(check.fix for check in local.run_preflight()):
        return f"Ready: {FIRST_RUN}{flags}\nIt {rental}"
    return f"Ready: {FIRST_RUN} --provider local\nWithout `--provider local` it {rental}"
