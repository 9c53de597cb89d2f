"""The mode ``--live``: the workloads go to the user's cluster as dry runs, and no node starts."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass, replace

from lab.manifest.workloads import ACCOUNT
from lab.tools.common.accounting import show_last_line, show_problems, show_unevaluated, warn_about_unused_patterns
from lab.tools.common.exclusions import Exclusions
from lab.tools.common.unevaluated import UnevaluatedReason
from lab.tools.inputs.load import collect_workloads
from lab.tools.inputs.walk import Walker
from lab.tools.tryout import dry_run
from lab.tools.tryout.request import TryFlags


@dataclass(frozen=True, slots=True, kw_only=True)
class Live:
    """``kubectl_flags`` select the cluster."""

    kubectl_flags: Sequence[str]

    def run(self, flags: TryFlags) -> int:
        """Print the answer, and return the exit code. Here, -n only selects where the dry run takes place."""
        minors = (dry_run.read_minor(self.kubectl_flags),) if flags.render else ()
        exclusions = Exclusions(flags.exclude, flags.paths)
        kinds = (ACCOUNT, "Namespace")
        walker = Walker(flags.paths, "try", None, kinds, render=flags.render, minors=minors, exclusions=exclusions)
        workloads = collect_workloads(walker, walker.stream(), walker.listing.name)
        show_problems(walker.problems)
        warn_about_unused_patterns(exclusions)
        if flags.namespace:
            workloads = [replace(workload, placed_in=flags.namespace) for workload in workloads]
        code = dry_run.dry_run(workloads, self.kubectl_flags, walker.scopes.objects)
        skipped = [entry for entry in walker.unevaluated if entry.reason is not UnevaluatedReason.ADMISSION]
        show_unevaluated(skipped)
        show_last_line(skipped, walker.omissions)
        return code
