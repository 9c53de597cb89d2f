"""The ``Lab`` object, which bundles an experiment with the node provider, the installer and the results store."""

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
    """An experiment and all that is needed to measure it: node provider, Kubernetes installer, results store, log."""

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
    """Whether a line with the result is logged after each stage. Off for commands that print their own report."""
    spare_cpus: Cpus = frozenset()
    """The CPUs of this machine that no node is pinned to. Empty unless each node has been given its own CPUs."""
    wait_budget: WaitBudget = field(default_factory=WaitBudget)

    def read(self, attempt: Attempt) -> Reading:
        """Parse and judge a stored attempt."""
        if isinstance(self.store, CachedStore):
            return self.store.read(attempt, self.claims)
        return read(attempt, self.claims)

    def announce_result(self, reading: Reading) -> None:
        """Log the result of a newly stored attempt in one line, if ``announces_results`` is set."""
        if self.announces_results:
            line = describe_result(reading, self.claims.claims, self.experiment.labels)
            self.log(f"{reading.cell.label}: {line}")

    def build_grid(self, stages: Sequence[Stage] | None = None) -> ResultGrid[Attempt]:
        """Return the stored attempts, arranged by node type, Kubernetes version and stage; only ``stages`` if given."""
        if stages is None:
            return build_grid(self.store.attempts(), self.experiment, self.claims.stages, self.read)
        attempts = [attempt for stage in stages for attempt in self.store.attempts(stage=stage.name)]
        return build_grid(attempts, self.experiment, self.claims.stages, self.read)

    def compute_stamp(self, stage: Stage, cell: Cell, options: Options) -> Stamp:
        """Return the stamp (the input hashes) of running a stage now: manifests, node scripts, options and images."""
        stamp = stage.stamp(self.experiment, self.scripts, options, cell.distro)
        images = self.preparation.fetch_images(self.experiment, {})
        digests = {f"image/{reference}": digest for reference, digest in images.digests.items()}
        return Stamp(inputs={**stamp.inputs, **digests})

    def identify_plan(self, stage: Stage, cell: Cell, options: Options) -> Identity:
        """Describe what running a stage now would measure: its input hashes, the node's type and its setup.

        Comparing this with the identity of a stored attempt tells whether that attempt is still up to date.
        """
        stamp = self.compute_stamp(stage, cell, options)
        identity = identify_plan(stamp, self.provider.describe_node(), self.experiment.edited_scripts)
        return replace(identity, setup=self._describe_setup())

    def _describe_setup(self) -> dict[str, str]:
        """Return the kernel build that a new node would have, and whether Services would run on it.

        This assumes that the binaries of kube-proxy and CoreDNS can be obtained.
        """
        missing = self.provider.list_missing_features()
        return node_setup.describe(
            kernel_release=self.provider.describe_own_kernel(),
            kernel_lacks=missing,
            has_services=self.experiment.uses_services and kernel.KUBE_PROXY_MODULES not in missing,
        )

    def fetch_images(self, plan: Plan) -> Images:
        """Return the container images to load on a node: the experiment's, and any extra ones for a kept cluster."""
        return self.preparation.fetch_images(self.experiment, plan.kept_images)

    def needs_addons(self, plan: Plan) -> bool:
        """Return whether the nodes of a plan should have kube-proxy and CoreDNS."""
        is_upstream = all(cell.distro == "upstream" for cell in plan.cells)
        return is_upstream and (plan.keep == "always" or self.experiment.uses_services)

    def should_fetch_addons(self, plan: Plan) -> bool:
        """Return whether to fetch kube-proxy and CoreDNS: the plan needs them, and the node's kernel supports them."""
        return self.needs_addons(plan) and kernel.KUBE_PROXY_MODULES not in self.provider.list_missing_features()

    def mask(self, text: str) -> str:
        """Mask the experiment's Secrets in a log or an error, where the output of a real image may appear."""
        return self.preparation.mask(self.experiment, text)
