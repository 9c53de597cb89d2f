"""`lab scan`, and the same as a plugin of kubectl: pods that get the wrong QoS class, and how to fix them."""

from __future__ import annotations

import gc
import json
from pathlib import Path
from typing import TYPE_CHECKING, Annotated, Literal

import typer
from rich.console import Console
from rich.text import Text

from lab import __version__
from lab.cli.console import PIPED_COLUMNS, JsonOption
from lab.core.model import UsageError
from lab.core.texts import printable

if TYPE_CHECKING:
    from lab.scan.answer import Report

STYLES = {"affected": "red", "possible": "yellow", "fine": "green", "fix": "cyan", "plain": ""}


Form = Literal["json", "yaml", "markdown", "sarif", "codequality"]


def scan(
    paths: Annotated[
        list[str] | None,
        typer.Argument(help="Files, folders, or - for standard input: manifests, Helm values, config.toml."),
    ] = None,
    live: Annotated[bool, typer.Option("--live", help="Scan a cluster, read-only, through kubectl.")] = False,
    all_namespaces: Annotated[bool, typer.Option("--all-namespaces", "-A", help="All namespaces (default).")] = False,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="Only this namespace.")] = None,
    context: Annotated[str | None, typer.Option("--context", help="kubeconfig context of the cluster.")] = None,
    kubeconfig: Annotated[str | None, typer.Option("--kubeconfig", help="kubeconfig file of the cluster.")] = None,
    output: Annotated[Form | None, typer.Option("--output", "-o", help="Print a form for programs or pages.")] = None,
    as_json: JsonOption = False,
    details: Annotated[
        bool, typer.Option("--details", help="Also effects, other fixes, and what does not help.")
    ] = False,
    cluster_version: Annotated[
        str | None, typer.Option("--cluster-version", help="The Kubernetes version you run, such as 1.36.")
    ] = None,
    helm: Annotated[str | None, typer.Option("--helm", help="Render this chart with helm and scan the result.")] = None,
    values: Annotated[list[Path] | None, typer.Option("--values", "-f", help="Values file for --helm.")] = None,
    templates: Annotated[bool, typer.Option("--templates", help="Also read Helm templates as they are.")] = False,
    promql: Annotated[bool, typer.Option("--promql", help="Print queries for Prometheus, and scan nothing.")] = False,
) -> None:
    """Find pods that get the wrong QoS class on Kubernetes 1.34 to 1.36, and how to fix them.

    Exit code: 0 not affected, 1 affected or possibly so, 2 something could not be read or no file was there.
    """
    from lab.scan import formats
    from lab.scan.inputs import Scan
    from lab.scan.live import ClusterReader

    reads_cluster = context is not None or kubeconfig is not None
    if promql:
        # The plugin of kubectl always says --live.
        if paths or helm or values or namespace or reads_cluster or cluster_version or output or as_json:
            raise UsageError("--promql prints queries and scans nothing: give it alone")
        typer.echo(formats.PROMQL, nl=False)
        return
    live = live or reads_cluster
    if values and not helm:
        raise UsageError("-f goes with --helm; to scan the file, name it without -f")
    if not (paths or live or helm):
        raise UsageError("nothing to scan: name files, folders or - for standard input, or give --live or --helm CHART")
    # What is read has no cycles; the collector would cost a fifth of the time.
    gc.disable()
    found = Scan(None if all_namespaces else namespace, templates, cluster_version)
    for path in paths or ():
        found.path(path)
    if helm:
        found.chart(helm, values or ())
    if live:
        flags = [f"--{name}={value}" for name, value in (("context", context), ("kubeconfig", kubeconfig)) if value]
        found.cluster(ClusterReader(flags, found.namespace))
    report = found.end()
    _print(report, "json" if as_json else output, details=details)
    raise typer.Exit(report.exit_code)


def _print(report: Report, form: Form | None, *, details: bool) -> None:
    from lab.scan import formats
    from lab.scan.terminal import lines

    if form == "yaml":
        import yaml

        typer.echo(yaml.safe_dump(report.as_json(), sort_keys=False, allow_unicode=True), nl=False)
    elif form == "markdown":
        typer.echo(formats.markdown(report))
    elif form is not None:
        data = (
            report.as_json() if form == "json"
            else formats.sarif(report, __version__) if form == "sarif"
            else formats.codequality(report)
        )  # fmt: skip
        typer.echo(json.dumps(data, indent=2))
    console = Console(highlight=False, soft_wrap=True)
    errors = Console(highlight=False, soft_wrap=True, stderr=True)
    if form is None:
        width = console.width if console.is_terminal else PIPED_COLUMNS
        for line, style in lines(report, width, details=details):
            console.print(Text(line, STYLES[style]))
    for problem in report.problems:
        kind, style = ("skipped", "yellow") if problem.harmless else ("error", "red")
        errors.print(Text(f"{kind}: {printable(str(problem))}", style))
