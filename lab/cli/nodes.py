"""Nodes that were kept or left behind: `lab nodes`, `ssh`, `down`, `gc`."""

from __future__ import annotations

import os
from collections.abc import Iterator
from dataclasses import asdict
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console
from lab.cli.setup import cache_folder
from lab.core.model import EXIT_OK, LabError, UsageError, heaviest_code
from lab.nodes import PROVIDERS, provider_named

if TYPE_CHECKING:
    from lab.nodes.contract import NodeRecord, Provider

NodeArgument = Annotated[str, typer.Argument(metavar="NODE", help="As `lab nodes` lists it.")]


def _providers() -> Iterator[Provider]:
    """Every provider, for what is there already."""
    for made in map(provider_named, PROVIDERS):
        yield made(cache_folder(), None, made.options(), console.say)


def _of(node: str) -> Provider:
    records, errors = _records()
    known = {record.id: provider for provider, record in records}
    if node in known:
        return known[node]
    if errors:
        # The node may belong to the provider that could not be listed.
        raise errors[0]
    raise UsageError(f"no node {node!r}; there are: {', '.join(known) or 'none'}")


def _records() -> tuple[list[tuple[Provider, NodeRecord]], list[LabError]]:
    """List every node with its provider, and the errors: one failing provider does not hide the nodes of others."""
    records, errors = [], []
    for provider in _providers():
        try:
            records += [(provider, record) for record in provider.records()]
        except LabError as error:
            errors.append(error)
    return records, errors


def _report(errors: list[LabError]) -> int:
    """Print errors and return the exit code. Call it after all deletions, so that a closed pipe cannot stop them."""
    for error in errors:
        console.complain(str(error))
    return heaviest_code([error.exit_code for error in errors])


def nodes(as_json: console.JsonOption = False) -> int:
    """List running nodes, and when they are removed."""
    found, errors = _records()
    code = _report(errors)
    if as_json:
        # The first release called it left_over.
        console.show_json([{**asdict(record), "left_over": record.is_left_over} for _, record in found])
        return code
    rows = [[record.id, record.provider, record.state] for _, record in found]
    if rows:
        console.show_table(["node", "provider", "state"], rows)
        console.show("Remove one: lab down NODE. Remove what was left behind: lab gc")
    elif not errors:
        console.show("There is no node.")
    return code


def ssh(
    node: NodeArgument, command: Annotated[list[str] | None, typer.Argument(help="Run this there.")] = None
) -> None:
    """Open a shell on a node, or run a command there."""
    argv = [*_of(node).ssh_argv(node), *(command or ())]
    os.execvp(argv[0], argv)


def down(names: Annotated[list[str], typer.Argument(metavar="NODE…", help="As `lab nodes` lists them.")]) -> int:
    """Remove nodes."""
    removed, errors = [], []
    for name in names:
        try:
            _of(name).down(name)
            removed.append(name)
        except LabError as error:
            errors.append(error)
    code = _report(errors)
    for name in removed:
        console.show(f"{name} is gone.")
    return code


def gc(
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be removed.")] = False,
) -> int:
    """Remove what crashed runs left behind, here and in the cloud."""
    found, errors = _records()
    removed = []
    for provider, record in found:
        if not record.is_left_over:
            continue
        try:
            if not dry_run:
                provider.down(record.id)
            removed.append(record.id)
        except LabError as error:
            errors.append(error)
    code = _report(errors)
    verb = "Would remove" if dry_run else "Removed"
    if removed or code == EXIT_OK:
        console.show(f"{verb}: {', '.join(removed)}." if removed else "Nothing was left behind.")
    return code
