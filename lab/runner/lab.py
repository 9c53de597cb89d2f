"""The ``Lab`` object, which bundles an experiment with the node provider, the installer and the results store."""

from collections.abc import Callable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from lab.claims import history
from lab.core.model import Cell, ResultsError, Stamp
from lab.core.progress import Display
from lab.experiment.model import Experiment
from lab.kubernetes import Kubernetes
from lab.kubernetes.contract import ARTICLE_THRESHOLD
from lab.nodes.contract import Provider
from lab.report.ending.result_line import describe_result
from lab.results.cached import CachedStore
from lab.results.grid import ResultGrid, build_grid
from lab.results.identity import eviction_threshold, node_setup
from lab.results.identity.compare import Identity, identify_plan
from lab.results.pool import Pool, pool
from lab.results.reading import Reading, read
from lab.results.store import Attempt, Store
from lab.runner.cores import Cpus
from lab.runner.plan import Plan
from lab.runner.preparation import Images, Preparation
from lab.stages.common.contract import Options, Stage
from lab.stages.common.other_work.quiet import WaitBudget
from lab.stages.eviction.threshold import build_kubelet_settings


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
    """Whether to log a one-line result after each stage. False for commands that print their own report."""
    spare_cpus: Cpus = frozenset()
    """The CPUs of this machine that no node is pinned to. Empty unless each node has been given its own CPUs."""
    wait_budget: WaitBudget = field(default_factory=WaitBudget)
    requested_stages: Sequence[str] = ()
    """The stages that ``--stages`` names. All nodes of a run suit them, even if a node measures only some."""

    @property
    def kubelet_settings(self) -> dict[str, Any]:
        """The kubelet configuration of a new node: the experiment's ``[kubelet]``, and an eviction threshold."""
        return build_kubelet_settings(self.experiment, [*self.claims.stages, *self.requested_stages])

    @property
    def has_article_threshold(self) -> bool:
        """Whether a new node evicts at the article's 2Gi."""
        return eviction_threshold.describe(self.kubelet_settings) == ARTICLE_THRESHOLD

    def read(self, attempt: Attempt) -> Reading:
        """Parse an attempt, and judge the claims in CLAIM.md against it."""
        if isinstance(self.store, CachedStore):
            return self.store.read(attempt, self.claims, self.experiment)
        return read(attempt, self.claims, self.experiment)

    def pool_with_others(self, reading: Reading) -> Pool:
        """Return the result of an attempt together with all stored ones that have its inputs."""
        grid = build_grid(self.store.attempts(stage=reading.stage), self.experiment, self.claims.stages, self.read)
        return grid.pool_with_others(reading) or pool([reading])

    def announce_result(self, reading: Reading) -> None:
        """Log one line with the verdicts of a stage that has just been measured, if ``announces_results`` is set."""
        if self.announces_results:
            overall = None
            # The end of the run reports a damaged attempt, which must not cost the remaining stages.
            with suppress(ResultsError, OSError):
                overall = self.pool_with_others(reading)
            line = describe_result(reading, self.claims.claims, self.experiment, overall)
            self.log(f"{reading.cell.label}: {line}")

    def build_grid(self, stages: Sequence[Stage] | None = None) -> ResultGrid[Attempt]:
        """Return the attempts, arranged by node type, Kubernetes version and stage."""
        if stages is None:
            return build_grid(self.store.attempts(), self.experiment, self.claims.stages, self.read)
        attempts = [attempt for stage in stages for attempt in self.store.attempts(stage=stage.name)]
        return build_grid(attempts, self.experiment, self.claims.stages, self.read)

    def compute_stamp(self, stage: Stage, cell: Cell, options: Options) -> Stamp:
        """Return the stamp (the hashes of a measurement's inputs) that a stage would get if it ran now."""
        stamp = stage.stamp(self.experiment, self.scripts, options, cell.distro)
        images = self.preparation.fetch_images(self.experiment, {})
        digests = {f"image/{reference}": digest for reference, digest in images.digests.items()}
        return Stamp(inputs={**stamp.inputs, **digests})

    def identify_plan(self, stage: Stage, cell: Cell, options: Options) -> Identity:
        """Return the conditions under which a stage would run now: its input hashes, and the node's type and setup."""
        stamp = self.compute_stamp(stage, cell, options)
        node = self.provider.describe_node()
        identity = identify_plan(stamp, node, self.experiment.edited_scripts, self.experiment.source_digest)
        return replace(identity, setup=self._describe_setup())

    def _describe_setup(self) -> dict[str, str]:
        """Return a new node's kernel build and eviction threshold, and whether it would run kube-proxy and CoreDNS.

        The method does not check that their binaries can be obtained.
        """
        return node_setup.describe(
            kernel_release=self.provider.describe_own_kernel(),
            has_services=self.experiment.uses_services,
            threshold=eviction_threshold.describe(self.kubelet_settings),
        )

    def fetch_images(self, plan: Plan) -> Images:
        """Return the container images to load on a node."""
        return self.preparation.fetch_images(self.experiment, plan.kept_images)

    def needs_addons(self, plan: Plan) -> bool:
        """Return whether the nodes of a plan should have kube-proxy and CoreDNS."""
        is_upstream = all(cell.distro == "upstream" for cell in plan.cells)
        return is_upstream and (plan.keep == "always" or self.experiment.uses_services)

    def mask(self, text: str) -> str:
        """Return a log line or error message with the values of the experiment's Secrets masked.

        Such a text may quote the output of the user's containers, which can print a Secret.
        """
        return self.preparation.mask(self.experiment, text)
