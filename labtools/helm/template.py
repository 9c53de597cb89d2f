"""Run ``helm template``.

    call = TemplateCall(chart=Chart.open("shop"), version="1.36.0")
    defaults, cached = run_templates([call, replace(call, settings=("cache.enabled=true",))])

An error can quote the values. Print it only through :mod:`labtools.helm.errors`.
"""

import functools
import os
import re
from collections.abc import Sequence
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path

from lab.core.signals import scratch_directory
from labtools.external import programs
from labtools.external.programs import Access, ToolFailure, ToolResult
from labtools.helm import copies
from labtools.helm.chart import Chart, Location

_WRITTEN = re.compile(r"^wrote (.+)", re.MULTILINE)


@dataclass(frozen=True, slots=True, kw_only=True)
class TemplateCall:
    """A chart, or its name in a repository, for a ``version``. With a ``kubeconfig``, its server decides."""

    chart: Chart | str
    version: str = ""
    kubeconfig: Path | None = None
    release: str = ""
    namespace: str | None = None
    values: tuple[str, ...] = ()
    settings: tuple[str, ...] = ()
    emptied: frozenset[Location] = frozenset()
    """The templates to leave out."""
    skips_schema: bool = False


def run_templates(
    calls: Sequence[TemplateCall], *, access: Access = Access.NOTHING, may_blame_helm: bool = True
) -> list[ToolResult]:
    with ExitStack() as stack:
        locate = functools.cache(functools.partial(_locate, stack))
        try:
            root = Path(stack.enter_context(scratch_directory("lab-charts-")))
            jobs = {root / str(number): call for number, call in enumerate(calls)}
            results = {}
            commands = {}
            for output, call in jobs.items():
                try:
                    commands[output] = format_command(call, locate(call.chart, call.emptied), output)
                except ToolFailure as failure:
                    results[output] = failure.result
            printed = programs.run_all(list(commands.values()), access=access, may_blame_helm=may_blame_helm)
            results |= zip(commands, printed, strict=True)
            return [_collect(results[output], output) for output in jobs]
        except OSError as error:
            return [ToolResult.from_os_error(error)] * len(calls)


def _locate(stack: ExitStack, chart: Chart | str, emptied: frozenset[Location]) -> str:
    if isinstance(chart, str):
        return chart
    return stack.enter_context(copies.complete(chart, emptied)) or os.path.abspath(chart.location.file)


def format_command(call: TemplateCall, path: str, output: Path | None = None) -> list[str]:
    """Return the command line for the chart at a path. Only a call for a server needs an ``output`` directory."""
    flags = [f"--values={file}" for file in call.values]
    if call.namespace:
        flags.append(f"--namespace={call.namespace}")
    if call.skips_schema:
        flags.append("--skip-schema-validation")
    if call.kubeconfig:
        # --validate makes helm ask the server. With --output-dir, it does not go on to judge the objects.
        flags += ["--validate", f"--kubeconfig={call.kubeconfig}", "--include-crds", f"--output-dir={output}"]
    elif call.version:
        flags.append(f"--kube-version={call.version}")
    flags += [f"--set={setting}" for setting in call.settings]
    names = ["--", call.release, path] if call.release else [path]
    return ["helm", "template", *flags, *names]


def _collect(result: ToolResult, output: Path) -> ToolResult:
    """Return a result with the files of ``--output-dir``, in the order in which helm would have printed them."""
    if result.error or not output.exists():
        return result
    paths = dict.fromkeys([*map(Path, _WRITTEN.findall(result.output)), *sorted(output.rglob("*"))])
    return ToolResult("".join(path.read_text(encoding="utf-8", errors="replace") for path in paths if path.is_file()))
