"""`lab scan` and the kubectl plugin: find pods that get the wrong QoS class."""

import gc
import json
from dataclasses import replace
from typing import Annotated, Literal

import typer
from rich.text import Text
lazy import yaml

from lab import __version__
from lab.core.model import EXIT_FALSIFIED, EXIT_OK, EXIT_UNKNOWN, UsageError, mask_secrets
from lab.terminal import console
from lab.terminal.console import JsonOption
from labtools.admission.versions import explain_unchecked
from labtools.commands.options import DownloadOption, ExcludeOption, RenderOption, select_input
from labtools.reader.walk import InputReader
from labtools.unjudged import printing
from labtools.unjudged.gaps import Gap
lazy from labtools.cluster.client import ClusterReader
lazy from labtools.scan import formats
lazy from labtools.scan.answer import Report
lazy from labtools.scan.inputs import Scan
lazy from labtools.scan.terminal import render_lines
lazy from labtools.scan.unseen import format_unseen

LINE_STYLES = {"affected": "red", "possible": "yellow", "fine": "green", "fix": "cyan", "plain": ""}
ContextOption = Annotated[str | None, typer.Option("--context", help="The kubeconfig context to use.")]
KubeconfigOption = Annotated[str | None, typer.Option("--kubeconfig", help="Path to the kubeconfig file.")]
VersionOption = Annotated[str | None, typer.Option("--cluster-version", help="Your Kubernetes version, such as 1.36.")]
Format = Literal["json", "yaml", "markdown", "sarif", "codequality"]


def scan(
    paths: Annotated[
        list[str] | None,
        typer.Argument(help="Files, directories, or - for standard input: manifests, Helm values, config.toml."),
    ] = None,
    live: Annotated[bool, typer.Option("--live", help="Scan a cluster, read-only, through kubectl.")] = False,
    all_namespaces: Annotated[bool, typer.Option("--all-namespaces", "-A", help="All namespaces (default).")] = False,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="Only this namespace.")] = None,
    context: ContextOption = None,
    kubeconfig: KubeconfigOption = None,
    output: Annotated[
        Format | None,
        typer.Option("--output", "-o", metavar="FORMAT", help="json, yaml, markdown, sarif or codequality."),
    ] = None,
    as_json: JsonOption = False,
    details: Annotated[bool, typer.Option("--details", help="Show effects, all fixes and all lists.")] = False,
    cluster_version: VersionOption = None,
    render: RenderOption = False,
    download: DownloadOption = False,
    helm: Annotated[list[str] | None, typer.Option("--helm", help="Render and scan this chart. Repeatable.")] = None,
    values: Annotated[
        list[str] | None,
        typer.Option(
            "--values",
            "-f",
            metavar="FILE",
            help="Values in place of the charts' own values files. Each --helm chart gets all of them, merged.",
        ),
    ] = None,
    exclude: ExcludeOption = None,
    templates: Annotated[
        bool, typer.Option("--templates", help="Scan Helm templates unrendered, and excuse every failed rendering.")
    ] = False,
    strict: Annotated[bool, typer.Option("--strict", help="Exit with 1 if anything was not evaluated.")] = False,
    promql: Annotated[bool, typer.Option("--promql", help="Print Prometheus queries instead of scanning.")] = False,
) -> None:
    """Find pods that get the wrong QoS class on Kubernetes 1.34 to 1.36, and show how to fix them.

    Examples:
      lab scan . --render
      lab scan --helm ./chart -f production.yaml
      lab scan --live

    Exit code:
      0  nothing is affected in what was evaluated
      1  affected or possibly affected
      2  unreadable or missing input
      3  a chart, its values file, a kustomization or a linked manifest was not scanned
    """
    if as_json and output not in (None, "json"):
        console.warn(f"-o {output} has no effect with --json")
    reads_cluster = context is not None or kubeconfig is not None
    if promql:
        # The kubectl plugin always passes --live.
        has_input = paths or render or download or helm or values or exclude
        if has_input or namespace or reads_cluster or cluster_version or output or as_json:
            raise UsageError("--promql only prints queries: use it alone")
        typer.echo(formats.PROMQL, nl=False)
        return
    live = live or reads_cluster
    if values and not (helm or paths):
        raise UsageError("-f has the values of a chart: pass that chart, or pass the file without -f to scan it")
    if not (paths or live or helm):
        raise UsageError("nothing to scan: pass files, directories, - for standard input, --live or --helm CHART")
    if render and not paths:
        console.warn("--render has no effect without files or directories")
    # Parsed objects have no cycles, so garbage collection would only take time.
    gc.disable()
    if all_namespaces:
        namespace = None
    with select_input(
        paths or (),
        namespace=namespace,
        exclude=exclude,
        values=values,
        render=render,
        download=download,
        helm=helm or (),
    ) as selection:
        reader = InputReader(replace(selection, values=()) if helm else selection)
        scanner = Scan(reader, templates=templates, version=cluster_version)
        for chart in dict.fromkeys(helm or ()):
            scanner.add_chart(chart, selection.values)
        if live:
            scanner.add_cluster(ClusterReader(context, kubeconfig, scanner.namespace))
        report = scanner.finish()
    printing.note_reserved_values(reader.charts.reserved_values)
    printing.warn_about_unused_patterns(selection.listing.exclusions)
    if as_json:
        output = "json"
    if output:
        _print_document(report, output)
        _print_remarks(report, output, details=details)
    else:
        _print_text(report, details=details, has_lists=details or strict)
    for line in format_unseen(report.unseen, report.account, reader, details=details):
        typer.echo(mask_secrets(line), err=bool(output))
    exit_code = report.exit_code
    if exit_code in (EXIT_OK, EXIT_UNKNOWN) and strict and report.account.unevaluated:
        exit_code = EXIT_FALSIFIED
    raise typer.Exit(exit_code)


def _print_text(report: Report, *, details: bool, has_lists: bool) -> None:
    terminal = console.output()
    for line, style in render_lines(report, terminal.width, details=details):
        terminal.print(Text(line, LINE_STYLES[style]), soft_wrap=True)
    account = report.account
    unused = account.select(Gap.VALUES_UNUSED)
    if has_lists:
        printing.show_unevaluated(unused, details=details)
        printing.show_lists(account, details=details, has_answer=bool(report.objects))
    else:
        unseen = set(report.unseen)
        # The remedy of a chart has the commands for its values files.
        charts = {entry.file for entry in unseen if entry.gap is Gap.CHART_FAILED}
        others = [part for part in (*unused, *account.unevaluated) if part not in unseen and part.chart not in charts]
        printing.show_summary(account, others, follows_list=bool(report.hits))


def _print_remarks(report: Report, output: Format, *, details: bool) -> None:
    """Print on standard error what a document has no place for."""
    printing.show_problems(report.account.problems, details=details)
    if output in ("sarif", "codequality"):
        if caveat := explain_unchecked(report.minors):
            console.warn(caveat)
        # SARIF has a place only for what was not evaluated, and Code Quality for nothing of this.
        unlisted = report.account.unevaluated if output == "codequality" else []
        if text := printing.format_last_line(unlisted, report.account):
            typer.echo(text, err=True)


def _print_document(report: Report, output: Format) -> None:
    if output == "yaml":
        typer.echo(yaml.safe_dump(report.as_json(), sort_keys=False, allow_unicode=True), nl=False)
    elif output == "markdown":
        typer.echo(formats.render_markdown(report))
    elif output == "json":
        typer.echo(json.dumps(report.as_json(), indent=2))
    elif output == "sarif":
        typer.echo(json.dumps(formats.render_sarif(report, __version__), indent=2))
    else:
        typer.echo(json.dumps(formats.render_codequality(report), indent=2))
