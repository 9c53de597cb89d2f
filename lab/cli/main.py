"""The program `lab`: its commands, and errors to exit codes.

The commands' modules import what measuring needs inside their functions: `lab scan` works without it, and at once.
"""

from __future__ import annotations

import ast
import io
import os
import signal
import sys
import traceback
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Annotated, Any

import typer
from typer.exceptions import TyperException

from lab import __version__
from lab.cli import console
from lab.cli import legacy as earlier
from lab.cli.setup import VerboseOption, set_verbose
from lab.core.model import EXIT_FAULT, EXIT_INTERRUPTED, EXIT_OK, EXIT_USAGE, Interrupted, LabError, NodeError

COMMANDS = {
    "Am I affected?": {"scan": "scan:scan", "cure": "cure:cure"},
    "What do my pods get?": {"why": "why:why", "try": "try_pods:try_pod"},
    "Measure": {"run": "run:run", "plan": "run:plan", "bisect": "bisect:bisect", "new": "try_pods:new"},
    "Read results": {
        "summary": "results:summary", "diff": "results:diff", "export": "results:export", "judge": "results:judge",
    },
    "Nodes": {
        "doctor": "doctor:doctor", "fetch": "doctor:fetch",
        "nodes": "nodes:nodes", "ssh": "nodes:ssh", "down": "nodes:down", "gc": "nodes:gc",
    },
}  # fmt: skip
"""The headings of the help, and below each its commands: where each is, as a module of this folder and a function."""


def program(verb: str = "") -> typer.Typer:
    """Build the application. Only the subcommand ``verb`` is imported, or all of them for shell completion."""
    app = typer.Typer(
        name="lab",
        no_args_is_help=True,
        pretty_exceptions_enable=False,
        context_settings={"help_option_names": ["-h", "--help"]},
    )
    app.callback()(options)
    is_known = any(verb in commands for commands in COMMANDS.values())
    is_completion = any(name.startswith("_") and name.endswith("_COMPLETE") for name in os.environ)
    for panel, commands in COMMANDS.items():
        for name, place in commands.items():
            if is_known and name != verb:
                continue
            module, _, function = place.partition(":")
            if not is_known and not is_completion:
                app.command(name, rich_help_panel=panel, help=_read_docstrings(module)[function])(lambda: None)
                continue
            # What follows a node's name is for the command there: `lab ssh NODE df -h`.
            settings = {"allow_interspersed_args": name != "ssh"}
            command = getattr(import_module(f"lab.cli.{module}"), function)
            app.command(name, rich_help_panel=panel, context_settings=settings)(command)
    return app


@cache
def _read_docstrings(module: str) -> dict[str, str | None]:
    """Read the docstrings of a module's functions for the list of subcommands, without paying for its imports."""
    tree = ast.parse(Path(__file__).with_name(f"{module}.py").read_bytes())
    return {node.name: ast.get_docstring(node) for node in tree.body if isinstance(node, ast.FunctionDef)}


def _version(asked: bool) -> None:
    if asked:
        typer.echo(f"node lab {__version__}")
        raise typer.Exit


def options(
    verbose: VerboseOption = False,
    version: Annotated[
        bool, typer.Option("--version", "-V", callback=_version, is_eager=True, help="Print the version and stop.")
    ] = False,
) -> None:
    """What does Kubernetes version X really do to this pod? Answers with evidence from a real node."""
    del version
    set_verbose(verbose)


def start() -> None:
    """Entry point."""
    for stream in (sys.stdout, sys.stderr):
        # A pipe on Windows may have an old code page, which lacks the lines of a tree.
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors="replace")
    sys.exit(main())


def kubectl_plugin() -> None:
    """Entry point of ``kubectl check-pod-qos``: scan the cluster that kubectl talks to."""
    sys.exit(main(["scan", "--live", *sys.argv[1:]]))


def main(argv: list[str] | None = None) -> int:
    """Run the program on ``argv`` (default: the process's).

    Every expected error is one message and its exit code. A fault of the lab itself has a code of its own, 70: whoever
    reads 1 or 5 must be able to rely on what these mean.
    """
    words = sys.argv[1:] if argv is None else argv
    if words[:1] == ["help"]:
        words = [*words[1:], "--help"]
    try:
        today = earlier.translate(words)
        verb = next((word for word in today if not word.startswith("-")), "")
        code: Any = program(verb)(args=today, standalone_mode=False)
    except TyperException as error:
        # Without a text it has shown the help already.
        if text := error.format_message():
            console.complain(text)
        return EXIT_USAGE
    except (KeyboardInterrupt, typer.Abort):
        return EXIT_INTERRUPTED
    except (LabError, Interrupted) as error:
        console.complain(str(error))
        return error.exit_code
    except OSError as error:
        console.complain(f"system error: {error}")
        return NodeError.exit_code
    except SystemExit as ended:
        # With 0 the shell has been told how a word goes on; else whoever reads the output has gone, as `head` does.
        return 128 + signal.SIGPIPE if ended.code else EXIT_OK
    except Exception as error:
        from lab.cli import installed

        if isinstance(error, ModuleNotFoundError) and not str(error.name).startswith("lab"):
            if error.name in ("dask", "distributed"):
                console.complain(f"--dask needs Dask. Install it: {installed.install_line('run,dask')}")
                return EXIT_USAGE
            verb = next((word for word in words if not word.startswith("-")), "")
            part = "comes with the part that boots nodes. Install it"
            console.complain(f"`lab {verb}` {part}: {installed.install_line()}")
            return EXIT_USAGE
        console.complain(traceback.format_exc())
        console.complain(installed.report_line())
        return EXIT_FAULT
    if code == EXIT_FAULT:
        from lab.cli import installed

        console.complain(installed.report_line())
    return code if isinstance(code, int) else EXIT_OK
