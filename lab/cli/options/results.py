"""The arguments that name an experiment and its results, for the subcommands that measure or read them."""

from pathlib import Path
from typing import Annotated

import typer

RESULTS_HELP = "Results folder (default: the experiment's)."
JUNIT_HELP = "Also write the verdicts as JUnit XML."
ResultsOption = Annotated[Path | None, typer.Option("--results", help=RESULTS_HELP)]
JunitOption = Annotated[Path | None, typer.Option("--junit", metavar="FILE", help=JUNIT_HELP)]
FolderArgument = Annotated[Path | None, typer.Argument(help="The experiment: a folder with CLAIM.md and manifests/.")]
FolderOption = Annotated[Path | None, typer.Option("--experiment", help="Experiment folder (default: current folder).")]
