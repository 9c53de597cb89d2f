"""Subcommands for kept and leftover nodes: `lab nodes`, `ssh`, `down` and `gc`."""

import os
import shlex
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli.setup import get_cache_folder
from lab.core.model import EXIT_OK, LabError, UsageError, combine_exit_codes
from lab.nodes import PROVIDERS, load_provider
from lab.terminal import console

if TYPE_CHECKING:
    from lab.nodes.contract import NodeRecord, Provider

NodeArgument = Annotated[str, typer.Argument(metavar="NODE", help="A name from `lab nodes`.")]


def _find_provider(node: str) -> Provider:
    records, errors = _list_nodes()
    known = {record.id: provider for provider, record in records}
    if node in known:
        return known[node]
    if errors:
        # The node may belong to the provider that could not be listed.
        raise errors[0]
    names = ", ".join(known) or "none"
    raise UsageError(f"node {node!r} not found; known nodes: {names}")


def _list_nodes() -> tuple[list[tuple[Provider, NodeRecord]], list[LabError]]:
    """List every node with its provider, and the errors: one failing provider does not hide the nodes of others."""
    records = []
    errors = []
    for name in PROVIDERS:
        cls = load_provider(name)
        provider = cls(get_cache_folder(), None, cls.options(), console.say)
        try:
            records += [(provider, record) for record in provider.list_nodes()]
        except LabError as error:
            errors.append(error)
    return records, errors


def _report_errors(errors: list[LabError]) -> int:
    """Print errors and return the exit code. Call it after all deletions, so that a closed pipe cannot stop them."""
    codes = [console.print_failure(error) for error in errors]
    return combine_exit_codes(codes)


def nodes(as_json: console.JsonOption = False) -> int:
    """List running nodes, their state, and their kubeconfig."""
    records, errors = _list_nodes()
    code = _report_errors(errors)
    if as_json:
        # The manual of 0.20 shows "left_over" as a second name of "is_left_over".
        console.show_json([{**asdict(record), "left_over": record.is_left_over} for _, record in records])
        return code
    rows = [[record.id, record.provider, record.state] for _, record in records]
    if rows:
        console.show_table(["node", "provider", "state"], rows)
        for _, record in records:
            if record.kubeconfig and not record.is_left_over:
                console.show(f"Use {record.id}:")
                console.show_line(f"  export KUBECONFIG={shlex.quote(record.kubeconfig)}")
        console.show("Delete a node: lab down NODE. Delete leftover nodes: lab gc")
    elif not errors:
        console.show("No nodes found.")
    return code


def ssh(
    node: NodeArgument, command: Annotated[list[str] | None, typer.Argument(help="Command to run on the node.")] = None
) -> None:
    """Open a shell or run a command on a node."""
    argv = list(_find_provider(node).ssh_argv(node))
    if command:
        argv += command
    os.execvp(argv[0], argv)


def down(names: Annotated[list[str], typer.Argument(metavar="NODE…", help="Names from `lab nodes`.")]) -> int:
    """Delete nodes."""
    removed = []
    errors = []
    for name in names:
        try:
            _find_provider(name).delete_node(name)
            removed.append(name)
        except LabError as error:
            errors.append(error)
    code = _report_errors(errors)
    for name in removed:
        console.show(f"Deleted {name}.")
    return code


def gc(
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be deleted.")] = False,
) -> int:
    """Delete nodes left by crashed runs or kept beyond their time, locally and in the cloud."""
    records, errors = _list_nodes()
    removed = []
    for provider, record in records:
        if not record.is_left_over:
            continue
        try:
            if not dry_run:
                provider.delete_node(record.id)
            removed.append(record.id)
        except LabError as error:
            errors.append(error)
    code = _report_errors(errors)
    action = "Would remove" if dry_run else "Removed"
    if removed:
        console.show(f"{action}: {', '.join(removed)}.")
    elif code == EXIT_OK:
        console.show("Nothing was left behind.")
    return code
