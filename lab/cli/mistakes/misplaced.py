"""Recognize a misplaced argument, such as a version in place of a path, and give the command that was meant."""

import os
import re
import shlex
from collections.abc import Collection, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.cli.installed import format_program
from lab.cli.mistakes.commas import is_version
from lab.core.model import UsageError
from lab.manifest.owners import is_workload_resource
lazy from lab.stages import by_name

_TAKE_A_FOLDER = ("plan", "run", "summary", "judge", "bisect")
_TAKE_MANIFESTS = ("why", "try", "scan", "check")
_STAGE_OPTIONS = ("--stage", "--stages")
_WORDS = re.compile(r"[A-Za-z][A-Za-z, -]*")
_REPORT_OPTIONS = {".html": "--html", ".htm": "--html", ".xml": "--junit"}
_KIND_AND_NAME = re.compile(r"([A-Za-z]+)(\.[a-z0-9.]+)?/[a-z0-9][a-z0-9.-]*")
_MANIFEST_SUFFIXES = (".yaml", ".yml", ".json", ".toml")
_URL = re.compile(r"https?://")
_PASTED_OPTION = re.compile(r"[\N{EN DASH}\N{EM DASH}]-?(?=[a-z]{2})")
"""Word processors and chats replace two hyphens with a dash."""


@dataclass(frozen=True, slots=True, kw_only=True)
class CommandLine:
    """A subcommand and its arguments. ``value_options`` are all of its options that take a value."""

    name: str
    arguments: Sequence[str]
    value_options: Collection[str]

    @property
    def operands(self) -> dict[int, str]:
        """The arguments that are neither an option nor its value, by position."""
        operands = {}
        for position, argument in enumerate(self.arguments):
            is_value = position > 0 and self.arguments[position - 1] in self.value_options
            is_option = argument.startswith("-") and argument != "-"
            if not is_value and not is_option:
                operands[position] = argument
        return operands

    def omit(self, positions: Collection[int]) -> list[str]:
        """Return the arguments at all other positions."""
        return [argument for position, argument in enumerate(self.arguments) if position not in positions]

    def list_other_operands(self, positions: Collection[int]) -> list[str]:
        """Return the operands at all other positions."""
        return [operand for position, operand in self.operands.items() if position not in positions]


def reject_implied_flags(name: str, arguments: Sequence[str]) -> None:
    """Raise UsageError with the right command if a flag of `lab try` asks `lab check` for what it always does."""
    end = arguments.index("--") if "--" in arguments else len(arguments)
    if name != "check" or "--render" not in arguments[:end]:
        return
    rest = [argument for argument in arguments[:end] if argument != "--render"]
    command = _format(name, *rest, *arguments[end:])
    raise UsageError(f"`lab check` always renders charts and kustomizations. Omit --render:{command}")


def check_operands(line: CommandLine) -> None:
    """Raise UsageError with the right command if an operand is something else than the path that it has to be."""
    if "--help" in line.arguments or "-h" in line.arguments:
        return
    if line.name != "ssh":
        _check_dashes(line)
        _check_single_hyphens(line)
    if line.name in ("diff", "export"):
        _check_experiment(line)
    elif line.name in _TAKE_A_FOLDER:
        _check_versions(line)
        for position, operand in line.operands.items():
            if not os.path.isdir(operand) and (advice := _advise_on_report(line, position)):
                raise UsageError(f"{operand} is not the folder of an experiment. {advice}")
        _check_stages(line)
    elif line.name in _TAKE_MANIFESTS and not (line.name == "why" and "--live" in line.arguments):
        _check_versions(line)
        for position, operand in line.operands.items():
            if _names_workload(operand) and (advice := _advise_on_workload(line, position)):
                raise UsageError(f"{operand}: there is no such file. {advice}")
        _check_url(line)


def _check_dashes(line: CommandLine) -> None:
    arguments = list(line.arguments)
    for position, operand in line.operands.items():
        if _PASTED_OPTION.match(operand) and not os.path.lexists(operand):
            arguments[position] = _PASTED_OPTION.sub("--", operand, count=1)
    if arguments != list(line.arguments):
        raise UsageError(f"an option starts with two hyphens, and not with a dash:{_format(line.name, *arguments)}")


def _check_single_hyphens(line: CommandLine) -> None:
    """The value of such an option would otherwise be taken for an operand."""
    arguments = list(line.arguments)
    for position, argument in enumerate(line.arguments):
        if argument == "--":
            break
        is_value = position > 0 and arguments[position - 1] in line.value_options
        option = argument.partition("=")[0]
        if not is_value and option.startswith("-") and f"-{option}" in line.value_options:
            arguments[position] = f"-{argument}"
    if arguments != list(line.arguments):
        raise UsageError(f"a long option starts with two hyphens:{_format(line.name, *arguments)}")


def _check_experiment(line: CommandLine) -> None:
    """The two sides of `lab diff` may be folders."""
    extra = list(line.operands.items())[2 if line.name == "diff" else 0 :]
    for position, operand in extra:
        if os.path.isfile(os.path.join(operand, "CLAIM.md")):
            rest = line.omit([position])
            if not line.list_other_operands([position]):
                rest.insert(0, "results.csv")
            command = _format(line.name, *rest, "--experiment", operand)
            raise UsageError(f"`lab {line.name}` takes the folder of an experiment as an option:{command}")


def _check_url(line: CommandLine) -> None:
    for position, operand in line.operands.items():
        if _URL.match(operand):
            arguments = shlex.join([line.name, "-", *line.omit([position])])
            command = f"curl -fsSL {shlex.quote(operand)} | {format_program()} {arguments}"
            raise UsageError(f"the lab does not download manifests. Clone a repository, or pipe a file:\n  {command}")


def _check_versions(line: CommandLine) -> None:
    found = {position: operand for position, operand in line.operands.items() if _names_versions(operand)}
    if not found:
        return
    versions = [item for item in ",".join(found.values()).split(",") if item]
    rest = line.omit(found)
    if "--versions" in rest[:-1] and "--versions" in line.value_options:
        position = rest.index("--versions")
        versions += rest[position + 1].split(",")
        del rest[position : position + 2]
    has_path = bool(line.list_other_operands(found))
    problem = f"there is no file or folder {next(iter(found.values()))}"
    if line.name == "bisect":
        if not has_path and len(versions) == 2:
            command = _format("bisect", "." if Path("CLAIM.md").exists() else "FOLDER", *versions, *rest)
            raise UsageError(f"{problem}. The folder of the experiment comes before the two releases:{command}")
    elif line.name in ("summary", "judge"):
        command = _format(line.name, *rest)
        raise UsageError(f"{problem}. `lab diff` compares two versions, and this command reads all of them:{command}")
    elif line.name == "scan":
        command = _format("scan", *_name_manifests(rest, has_path))
        raise UsageError(f"{problem}. A scan takes no version, and names the affected ones itself:{command}")
    else:
        if line.name in _TAKE_MANIFESTS:
            rest = _name_manifests(rest, has_path)
        command = _format(line.name, *rest, "--versions", ",".join(versions))
        raise UsageError(f"{problem}. To select versions, use --versions:{command}")


def _names_versions(operand: str) -> bool:
    items = [item for item in operand.split(",") if item]
    return bool(items) and all(map(is_version, items)) and not os.path.lexists(operand)


def _name_manifests(arguments: Sequence[str], has_path: bool) -> list[str]:
    return list(arguments) if has_path or "--live" in arguments else ["FILE", *arguments]


def _check_stages(line: CommandLine) -> None:
    """Recognize a stage without its option, and a stage in several words, as in ``--stage kernel numbers``."""
    if "--stage" not in line.value_options:
        return
    values = _find_stage_values(line)
    stray = []
    for position, operand in line.operands.items():
        if not _WORDS.fullmatch(operand) or os.path.lexists(operand):
            continue
        if position - 1 in values or _find_stage_names(operand):
            values[position] = operand
            stray.append(operand)
    if not stray:
        return
    problem = f"folder {stray[0]} does not exist. --stage takes these names: {', '.join(by_name)}"
    text = " ".join(values[position] for position in sorted(values))
    stages = ",".join(_find_stage_names(text))
    if not stages:
        raise UsageError(problem)
    command = _format(line.name, *line.omit(values), "--stage", stages)
    raise UsageError(f"{problem}. If you meant only {stages}, run:{command}")


def _find_stage_values(line: CommandLine) -> dict[int, str]:
    """Return the arguments that select stages by position, without the name of the option."""
    values = {}
    for position, argument in enumerate(line.arguments):
        option, _, value = argument.partition("=")
        if option in _STAGE_OPTIONS:
            values[position] = value
        elif position > 0 and line.arguments[position - 1] in _STAGE_OPTIONS:
            values[position] = argument
    return values


def _find_stage_names(text: str) -> list[str]:
    """Return the stages that a text names.

    >>> _find_stage_names("CPU contention, eviction priority")
    ['cpu', 'eviction-priority']
    """
    text = text.lower()
    for name in by_name:
        text = text.replace(name.replace("-", " "), name)
    words = text.replace(",", " ").split()
    return [name for name in by_name if name in words]


def _advise_on_report(line: CommandLine, position: int) -> str:
    """Return how to write the report that an operand names, or nothing if it names none."""
    file = line.arguments[position]
    suffix = Path(file).suffix.lower()
    rest = line.omit([position])
    folders = [operand for operand in line.list_other_operands([position]) if os.path.isdir(operand)]
    location = _select_results(line)
    summary = rest if line.name == "summary" else [*folders, *location]
    lead = "To write that file from the stored results, run:"
    if option := _REPORT_OPTIONS.get(suffix):
        if line.name == "run" and option in line.value_options:
            return f"To write that file, use {option}:{_format('run', *rest, option, file)}"
        return lead + _format("summary", *summary, option, file)
    if suffix == ".csv":
        experiment = ["--experiment", folders[0]] if folders else []
        return lead + _format("export", file, *experiment, *location)
    # A JSON or Markdown file that exists is more likely a manifest or a CLAIM.md.
    if suffix == ".json" and not os.path.lexists(file):
        return f"{lead}{_format('summary', *summary, '--json')} > {shlex.quote(file)}"
    if suffix == ".md" and not os.path.lexists(file):
        command = _format("summary", *summary)
        return f"The report in Markdown is summary.md in the results folder. To write it, run:{command}"
    return ""


def _select_results(line: CommandLine) -> list[str]:
    """Return ``--results`` with its value, as it was typed."""
    for position, argument in enumerate(line.arguments):
        if argument == "--results":
            return list(line.arguments[position : position + 2])
        if argument.startswith("--results="):
            return [argument]
    return []


def _names_workload(operand: str) -> bool:
    match = _KIND_AND_NAME.fullmatch(operand)
    if match is None or operand.endswith(_MANIFEST_SUFFIXES) or os.path.lexists(operand):
        return False
    return match[1].lower() in ("po", "pod", "pods") or is_workload_resource(match[1])


def _advise_on_workload(line: CommandLine, position: int) -> str:
    """Among other paths, only `lab why` can select a workload; for the others, it is one more missing file."""
    workload = line.arguments[position]
    rest = line.omit([position])
    in_files = "For that workload in your manifests, run:"
    in_cluster = "For that workload in your cluster, run:"
    if line.list_other_operands([position]):
        return in_files + _format("why", *rest, "--name", workload) if line.name == "why" else ""
    if line.name in ("try", "check"):
        return (
            f"{in_cluster}\n  kubectl get {workload} -o yaml | {format_program()} {shlex.join([line.name, '-', *rest])}"
        )
    options = rest if line.name == "why" else []
    live = _format("why", "--live", workload, *options)
    return f"{in_cluster}{live}\n{in_files}{_format('why', 'FILE', '--name', workload)}"


def _format(*words: str) -> str:
    return f"\n  {format_program()} {shlex.join(words)}"
