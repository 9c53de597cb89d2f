"""Every `lab` command in the manual is valid, whether it stands in a code block or in a sentence.

All are parsed. Runs on local nodes are also planned, and questions about files are asked. None reaches another machine.
"""

import re
import shlex
import shutil
import subprocess

import pytest
import typer.main
from typer.exceptions import TyperException

from lab.cli.main import COMMANDS, build_app, main
from lab.core.model import EXIT_FALSIFIED, EXIT_OK
from tests.helpers.captures import ROOT
from tests.helpers.stored_files import find_files

PAGES = [ROOT / "README.md", *find_files(ROOT, "docs/**/*.md"), *find_files(ROOT, "benchmarks/*.md")]
SUBCOMMANDS = {name for commands in COMMANDS.values() for name in commands}
CODE_BLOCK = re.compile(r"^ *(`{3,})(\w*)\n(.*?)^ *\1$", re.MULTILINE | re.DOTALL)
INLINE_CODE = re.compile(r"`([^`]+)`")
# In a shell, a command ends at a pipe, a redirection, a comment, or the end of a subshell or of a quoted script.
COMMAND = re.compile(r"(?<![^\s(])lab ([^|>#)\"&\n]+)")
# In the lab's output, a command starts a line or follows a colon, and ends with the line or the sentence.
PRINTED_COMMAND = re.compile(r"(?:^\$ |^ +|: )(lab .*?)(?:\. |$)", re.MULTILINE)
OTHER_MACHINES = {"--host", "--dask", "--github", "--live", "--download", "digitalocean"}


def list_code(text):
    """Return the pieces of a page that can hold a command."""
    pieces = []
    for _, language, block in CODE_BLOCK.findall(text):
        joined = block.replace("\\\n", " ")
        if language == "sh":
            pieces.append(joined)
        elif language in ("console", "text"):
            pieces += PRINTED_COMMAND.findall(joined)
            pieces += INLINE_CODE.findall(joined)
    for code in INLINE_CODE.findall(CODE_BLOCK.sub("", text)):
        # A table escapes the pipe, and an ellipsis stands for further arguments.
        piece = code.replace("\\|", "|").replace("…", "")
        pieces.append(piece.replace("\n", " "))
    return pieces


def find_commands(text):
    """Return the arguments of each `lab` command on a page."""
    commands = []
    for piece in list_code(text):
        commands += COMMAND.findall(piece)
    return [tuple(shlex.split(command)) for command in commands if command.strip()]


def is_mention(arguments):
    """Return whether the words only name a subcommand and its options, as `lab why --node-memory` does."""
    return all(argument.startswith("--") for argument in arguments[1:])


def parse(arguments):
    """Raise an error unless the command line is valid. It runs nothing."""
    name, *rest = arguments
    command = typer.main.get_command(build_app(name))
    if name in SUBCOMMANDS:
        command = command.commands[name]
    elif name.startswith("--"):
        rest = arguments
    elif name != "SUBCOMMAND":
        raise TyperException(f"no such subcommand: {name}")
    if not is_mention(arguments):
        command.make_context(name, rest)
        return
    options = {option for parameter in command.params for option in parameter.opts}
    if unknown := set(rest) - options - {"--help"}:
        raise TyperException(f"no such option: {unknown}")


def select(commands, *names):
    """Return the complete commands with these subcommands that stay on this machine."""
    local = [command for command in commands if OTHER_MACHINES.isdisjoint(command)]
    return [command for command in local if command[0] in names and not is_mention(command)]


ALL_COMMANDS = sorted({command for page in PAGES for command in find_commands(page.read_text())})
# The chart of an example with values is the reader's own.
QUESTIONS = [command for command in select(ALL_COMMANDS, "why", "scan") if not {"--helm", "FILE"} & {*command}]


@pytest.fixture(scope="module")
def clone(tmp_path_factory):
    """Return a folder with the experiments that the manual names, and with committed claims."""
    folder = tmp_path_factory.mktemp("clone")
    for name in ("examples", "experiments/upgrade", "experiments/memory-stall", "experiments/shrink-cache"):
        shutil.copytree(ROOT / name, folder / name, ignore=shutil.ignore_patterns("results"))
    assert main(["new", str(folder / "my-question")]) == EXIT_OK
    git = ["git", "-C", str(folder), "-c", "user.name=Reader", "-c", "user.email=reader@example.com"]
    for arguments in (["init"], ["add", "."], ["commit", "--no-gpg-sign", "-m", "Add claims"]):
        subprocess.run([*git, *arguments], check=True, capture_output=True, timeout=60)
    return folder


@pytest.mark.parametrize("arguments", ALL_COMMANDS, ids=" ".join)
def test_a_command_can_be_parsed(arguments, tmp_path, monkeypatch):
    # Unless that folder exists, the lab takes `deploy/shop` for kubectl's name of a Deployment.
    (tmp_path / "deploy/shop").mkdir(parents=True)
    monkeypatch.chdir(tmp_path)
    parse(arguments)


@pytest.mark.matrix
@pytest.mark.parametrize("arguments", select(ALL_COMMANDS, "run", "plan"), ids=" ".join)
def test_a_run_can_be_planned(arguments, clone, monkeypatch):
    monkeypatch.chdir(clone)
    assert main(["plan", *arguments[1:], "--provider", "local"]) == EXIT_OK


@pytest.mark.parametrize("arguments", QUESTIONS, ids=" ".join)
def test_a_question_about_files_is_answered(arguments, clone, monkeypatch):
    monkeypatch.chdir(clone)
    assert main(list(arguments)) in (EXIT_OK, EXIT_FALSIFIED)


def test_commands_are_found_in_sentences_tables_scripts_and_output():
    page = (
        "The lab runs `lab gc`.\n"
        "| `helm get manifest web \\| lab check - …` |\n"
        "   ```sh\n"
        "   (cd shop && lab diff 1.36 1.37)\n"
        "   LAB_CACHE=cache lab cure > policy.yaml  # the policy\n"
        "   ```\n"
        "```console\n"
        "$ lab new shop\n"
        "The lab wrote it. Try it: lab plan shop. Then commit.\n"
        "  lab run shop \\\n"
        "    --quick\n"
        "```\n"
    )
    assert [" ".join(command) for command in find_commands(page)] == [
        "diff 1.36 1.37",
        "cure",
        "new shop",
        "plan shop",
        "run shop --quick",
        "gc",
        "check -",
    ]


@pytest.mark.parametrize("command", ["sumary", "--release", "why --memory", "diff 1.36", "run --keep forever"])
def test_a_wrong_command_is_not_parsed(command):
    with pytest.raises(TyperException):
        parse(command.split())
