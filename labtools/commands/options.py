"""The options with which `lab check`, `lab try`, `lab why` and `lab scan` select their input."""

from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Annotated

import typer

from lab.cli.setup import get_cache_folder
from labtools.helm.values_files import open_values
from labtools.reader.listing import Listing
from labtools.reader.walk import InputSelection
from labtools.unjudged.exclusions import Exclusions
lazy from labtools.helm.dependencies import ChartDownloader

RenderOption = Annotated[
    bool, typer.Option("--render", help="Render charts and kustomizations with your helm and kubectl.")
]
DownloadOption = Annotated[bool, typer.Option("--download", help="Render with remote charts and bases.")]
ExcludeOption = Annotated[
    list[str] | None,
    typer.Option("--exclude", metavar="PATTERN", help="Leave out paths, with the syntax of .gitignore. Repeatable."),
]
ValuesOption = Annotated[
    list[str] | None,
    typer.Option(
        "--values", "-f", metavar="FILE", help="Values in place of the charts' own values files; implies --render."
    ),
]
AllowUnjudgedOption = Annotated[bool, typer.Option("--allow-unjudged", help="Pass although some input was not judged.")]


@contextmanager
def select_input(
    paths: Sequence[str],
    *,
    namespace: str | None,
    exclude: Sequence[str] | None,
    values: Sequence[str] | None,
    render: bool,
    download: bool,
    helm: Sequence[str] = (),
) -> Iterator[InputSelection]:
    """Yield what the options select. Values that come from a pipe last as long as the context."""
    exclusions = Exclusions(exclude or (), [*paths, *helm])
    with open_values(values or (), paths) as files:
        yield InputSelection(
            listing=Listing(paths, exclusions, [*helm, *(file.path for file in files)]),
            namespace=namespace,
            values=files,
            renders=render or download or bool(files and not helm),
            downloader=make_downloader(download),
        )


def make_downloader(download: bool) -> ChartDownloader | None:
    """Return what fetches charts, if ``--download`` was passed."""
    if not download:
        return None
    return ChartDownloader(get_cache_folder())
