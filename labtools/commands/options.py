"""The options with which `lab check`, `lab try`, `lab why` and `lab scan` select their input."""

from typing import Annotated

import typer

from lab.cli.setup import get_cache_folder
lazy from labtools.helm.dependencies import ChartDownloader

RenderOption = Annotated[
    bool, typer.Option("--render", help="Render charts and kustomizations with your helm and kubectl.")
]
DownloadOption = Annotated[bool, typer.Option("--download", help="Render with remote charts and bases.")]
ExcludeOption = Annotated[
    list[str] | None,
    typer.Option("--exclude", metavar="PATTERN", help="Leave out paths, with the syntax of .gitignore. Repeatable."),
]
AllowUnjudgedOption = Annotated[bool, typer.Option("--allow-unjudged", help="Let parts that were not judged pass.")]


def make_downloader(download: bool) -> ChartDownloader | None:
    """Return what fetches charts, if ``--download`` was passed."""
    if not download:
        return None
    return ChartDownloader(get_cache_folder())
