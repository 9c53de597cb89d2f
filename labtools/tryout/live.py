"""The mode ``--live``: the workloads go to the user's cluster as dry runs, and no node starts."""

from dataclasses import replace

from lab.manifest.workloads import ACCOUNT
from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.reader.walk import InputReader
from labtools.tryout import dry_run
from labtools.tryout.request import TryFlags
from labtools.unjudged.gaps import Gap
from labtools.unjudged.printing import show_last_line, show_problems, show_unevaluated, warn_about_unused_patterns


def run(flags: TryFlags) -> int:
    """Print the answer, and return the exit code. Here, -n only selects where the dry run takes place."""
    versions = [f"1.{dry_run.read_minor(flags.context, flags.kubeconfig)}.0"] if flags.render else []
    finder = PodFinder(InputReader(flags.select_input()), "try", (ACCOUNT, "Namespace"), versions=versions)
    workloads = collect_workloads(finder, finder.stream(), finder.listing.name)
    show_problems(finder.account.problems)
    warn_about_unused_patterns(finder.exclusions)
    if flags.namespace:
        workloads = [replace(workload, placed_in=flags.namespace) for workload in workloads]
    code = dry_run.dry_run(workloads, flags.context, flags.kubeconfig, finder.scopes.objects)
    finder.account.discard(lambda entry: entry.gap is Gap.ADMISSION)
    show_unevaluated(finder.account.unevaluated)
    show_last_line(finder.account)
    return code
