"""What the command line of `lab try` hands over: its flags, and the way to the nodes."""

from collections.abc import Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import TYPE_CHECKING, Protocol

from labtools.helm.values_files import ValuesFile
from labtools.reader.listing import Listing
from labtools.reader.walk import InputSelection
from labtools.unjudged.exclusions import Exclusions

if TYPE_CHECKING:
    from lab.experiment.model import Experiment
    from lab.nodes.contract import Provider
    from lab.runner.lab import Lab
    from labtools.helm.dependencies import ChartDownloader


@dataclass(frozen=True, slots=True, kw_only=True)
class TryFlags:
    """The arguments of `lab try`. Only :mod:`labtools.tryout.choice` reads those that select a mode."""

    paths: Sequence[str]
    versions: str = ""
    namespace: str | None = None
    render: bool = False
    downloader: ChartDownloader | None = None
    values: Sequence[ValuesFile] = ()
    exclude: Sequence[str] = ()
    gates: Sequence[str] = ()
    results: Path | None = None
    artifacts: Path | None = None
    strict: bool = False
    allows_unjudged: bool = False
    as_json: bool = False
    node_cpus: int = 0
    node_memory_mib: int = 0
    """Both are 0 for a node that fits the pods."""
    kernel_parameters: Sequence[str] = ()
    provider_flags: Sequence[str] = ()
    """Those that were given, as the user would remove them."""

    cpu: bool = False
    keep: bool = False
    real_images: bool = False
    duration_s: int | None = None
    find_limit: bool = False
    image_archives: Sequence[str] = ()
    live: bool = False
    context: str | None = None
    kubeconfig: str | None = None

    def select_input(self) -> InputSelection:
        """Return the files to read, in all namespaces."""
        listing = Listing(self.paths, Exclusions(self.exclude, self.paths), [file.path for file in self.values])
        return InputSelection(listing=listing, values=self.values, renders=self.render, downloader=self.downloader)


class Nodes(Protocol):
    """The provider that the command line selects."""

    @property
    def cache(self) -> Path:
        """The lab's cache."""

    def choose_provider(self) -> type[Provider]:
        """Return the provider, or raise UsageError."""

    def make_lab(self, experiment: Experiment, results: Path) -> Lab:
        """Return the services for a run of this experiment."""

    def warn_about_real_images(self) -> None:
        """Warn if a node is no security boundary."""
