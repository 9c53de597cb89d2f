"""The services that execute a plan."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path

from lab.claims import history
from lab.core.model import Cell, Stamp
from lab.core.progress import Display
from lab.experiment.model import Experiment
from lab.kubernetes import Kubernetes
from lab.nodes.contract import Provider
from lab.nodes.local import kernel
from lab.report.ending.result_line import describe_result
from lab.results.cached import CachedStore
from lab.results.grid import ResultGrid, build_grid
from lab.results.identity import node_setup
from lab.results.identity.compare import Identity, identify_plan
from lab.results.reading import Reading, read
from lab.results.store import Attempt, Store
from lab.runner.cores import Cpus
from lab.runner.plan import Plan
from lab.runner.preparation import Images, Preparation
from lab.stages.common.contract import Options, Stage
from lab.stages.common.other_work.quiet import WaitBudget


@dataclass(frozen=True, slots=True, kw_only=True)
class Lab:
    """The experiment and the services needed to measure it."""

    provider: Provider
    kubernetes: Kubernetes
    preparation: Preparation
    experiment: Experiment
    scripts: Mapping[str, str]
    claims: history.ClaimFile
    store: Store
    logs: Path
    log: Callable[[str], None]
    display: Display = field(default_factory=Display)
    announces_results: bool = False
    """Whether the result of each stage is logged. Commands that word their own answer leave this off."""
    spare_cpus: Cpus = frozenset()
    """The CPUs that are left if every node has some of its own."""
    wait_budget: WaitBudget = field(default_factory=WaitBudget)

    def read(self, attempt: Attempt) -> Reading:
        """Parse and judge a stored attempt."""
        if isinstance(self.store, CachedStore):
            return self.store.read(attempt, self.claims)
        return read(attempt, self.claims)

    def announce_result(self, reading: Reading) -> None:
        """Log a line for an attempt that this run has just stored, wherever it was measured."""
        if self.announces_results:
            line = describe_result(reading, self.claims.claims, self.experiment.labels)
            self.log(f"{reading.cell.label}: {line}")

    def build_grid(self, stages: Sequence[Stage] | None = None) -> ResultGrid[Attempt]:
        """Return the grid of the stored attempts, or of those of some stages."""
        if stages is None:
            return build_grid(self.store.attempts(), self.experiment, self.claims.stages, self.read)
        attempts = [attempt for stage in stages for attempt in self.store.attempts(stage=stage.name)]
        return build_grid(attempts, self.experiment, self.claims.stages, self.read)

    def compute_stamp(self, stage: Stage, cell: Cell, options: Options) -> Stamp:
        """Return the stamp of a stage in a cell."""
        stamp = stage.stamp(self.experiment, self.scripts, options, cell.distro)
        images = self.preparation.fetch_images(self.experiment, {})
        digests = {f"image/{reference}": digest for reference, digest in images.digests.items()}
        return Stamp(inputs={**stamp.inputs, **digests})

    def identify_plan(self, stage: Stage, cell: Cell, options: Options) -> Identity:
        """Return the identity of the attempt that a stage would store."""
        stamp = self.compute_stamp(stage, cell, options)
        identity = identify_plan(stamp, self.provider.describe_node(), self.experiment.edited_scripts)
        return replace(identity, setup=self._describe_setup())

    def _describe_setup(self) -> dict[str, str]:
        """Return what the next node gets, provided that kube-proxy and CoreDNS can be obtained."""
        missing = self.provider.list_missing_features()
        return node_setup.describe(
            kernel_release=self.provider.describe_own_kernel(),
            kernel_lacks=missing,
            has_services=self.experiment.uses_services and kernel.KUBE_PROXY_MODULES not in missing,
        )

    def fetch_images(self, plan: Plan) -> Images:
        """Return the images that a node gets: those of the experiment, and those for the user's own work."""
        return self.preparation.fetch_images(self.experiment, plan.kept_images)

    def needs_addons(self, plan: Plan) -> bool:
        """Return whether the nodes of a plan should have kube-proxy and CoreDNS."""
        is_upstream = all(cell.distro == "upstream" for cell in plan.cells)
        return is_upstream and (plan.keep == "always" or self.experiment.uses_services)

    def should_fetch_addons(self, plan: Plan) -> bool:
        """Return whether the nodes need them and can run them. A build for an outdated kernel would be wasted."""
        return self.needs_addons(plan) and kernel.KUBE_PROXY_MODULES not in self.provider.list_missing_features()

    def mask(self, text: str) -> str:
        """Mask the experiment's Secrets in a log or an error, where the output of a real image may appear."""
        return self.preparation.mask(self.experiment, text)
