"""Binary search for the release where a verdict changes."""

from __future__ import annotations

import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import Outcome, UsageError
from lab.core.version import RELEASE, Version
from lab.kubernetes.releases import fetch_newest_patch


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """Two releases with different verdicts. Those ``between`` them could not be judged and may contain the change."""

    before: str
    after: str
    outcomes: tuple[Outcome, Outcome]
    between: tuple[str, ...]


def search(releases: Sequence[str], judge: Callable[[str], Outcome]) -> Change | None:
    """Find where the verdict changes, skipping UNKNOWN releases. Return None if both ends have the same verdict."""
    first, last = judge(releases[0]), judge(releases[-1])
    for release, outcome in ((releases[0], first), (releases[-1], last)):
        if outcome is Outcome.UNKNOWN:
            raise UsageError(f"the claim is UNKNOWN on {release}: choose a first and last release that have a verdict")
    if first is last:
        return None
    low, high, unknown = 0, len(releases) - 1, set[int]()
    while candidates := [index for index in range(low + 1, high) if index not in unknown]:
        middle = min(candidates, key=lambda index: abs(2 * index - low - high))
        outcome = judge(releases[middle])
        if outcome is Outcome.UNKNOWN:
            unknown.add(middle)
        elif outcome is first:
            low = middle
        else:
            high, last = middle, outcome
    between = tuple(releases[low + 1 : high])
    return Change(before=releases[low], after=releases[high], outcomes=(first, last), between=between)


def count_steps(releases: int) -> int:
    """Return how many of these releases :func:`search` judges at most, if no verdict is UNKNOWN."""
    return 2 + (releases - 2).bit_length()


def list_releases(first: str, last: str, artifacts: Path | None) -> tuple[list[str], str]:
    """Return the available releases from ``first`` to ``last`` in order, and the source of the list.

    An artifacts folder disables downloads. Otherwise the source is Kubernetes, with the Go module proxy as a fallback.
    """
    ends = Version.parse(first), Version.parse(last)
    if not ends[0] < ends[1]:
        raise UsageError(f"{first} is not older than {last}: name the older release first")
    if artifacts:
        releases = {match[0] for path in artifacts.iterdir() if (match := RELEASE.search(path.name))}
        origin = str(artifacts)
    else:
        try:
            releases, origin = _list_published(ends[0].minor, ends[1].minor), "Kubernetes"
        except UsageError:
            releases, origin = _list_on_proxy(), "the Go module proxy"
    inside = {release for release in releases if ends[0] < Version.parse(release) < ends[1]}
    return sorted({first, last, *inside}, key=Version.parse), origin


def _list_published(first: int, last: int) -> set[str]:
    """Return all patch releases of these minor versions; patch numbers have no gaps."""
    newest = {minor: int(fetch_newest_patch(f"v1.{minor}").rpartition(".")[2]) for minor in range(first, last + 1)}
    return {f"v1.{minor}.{patch}" for minor, patches in newest.items() for patch in range(patches + 1)}


def _list_on_proxy() -> set[str]:
    argv = ["go", "list", "-m", "-versions", "k8s.io/kubernetes"]
    try:
        result = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=120)
    except (OSError, subprocess.SubprocessError) as error:
        raise UsageError(f"cannot list releases ({error}): pass a folder of binaries with --artifacts") from error
    return {version for version in result.stdout.split() if RELEASE.fullmatch(version)}


def build_links(change: Change) -> list[str]:
    """Return the URLs of the changelog and of the commits between two releases."""
    project = "https://github.com/kubernetes/kubernetes"
    minor = Version.parse(change.after).minor
    return [
        f"{project}/blob/master/CHANGELOG/CHANGELOG-1.{minor}.md",
        f"{project}/compare/{change.before}...{change.after}",
    ]
