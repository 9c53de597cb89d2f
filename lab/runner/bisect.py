"""Binary search for the release where a verdict changes."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import Outcome, UsageError
from lab.core.version import Version
from lab.kubernetes.releases import newest_patch

RELEASE = re.compile(r"v1\.\d+\.\d+")


@dataclass(frozen=True, slots=True, kw_only=True)
class Change:
    """Two releases with different verdicts. ``between`` could not be judged, and may hold the change."""

    before: str
    after: str
    outcomes: tuple[Outcome, Outcome]
    between: tuple[str, ...]


def search(releases: Sequence[str], judge: Callable[[str], Outcome]) -> Change | None:
    """Where the verdict of the first release ends; None when the last one has it too.

    A release whose verdict is UNKNOWN is passed over for the one next to it. UsageError when that is one of the ends:
    there is nothing to compare with.
    """
    first, last = judge(releases[0]), judge(releases[-1])
    for release, outcome in ((releases[0], first), (releases[-1], last)):
        if outcome is Outcome.UNKNOWN:
            raise UsageError(f"the claim is UNKNOWN on {release}: begin and end where it has a verdict")
    if first is last:
        return None
    low, high, unknown = 0, len(releases) - 1, set[int]()
    while open_ := [place for place in range(low + 1, high) if place not in unknown]:
        middle = min(open_, key=lambda place: abs(2 * place - low - high))
        outcome = judge(releases[middle])
        if outcome is Outcome.UNKNOWN:
            unknown.add(middle)
        elif outcome is first:
            low = middle
        else:
            high, last = middle, outcome
    return Change(
        before=releases[low],
        after=releases[high],
        outcomes=(first, last),
        between=tuple(releases[place] for place in range(low + 1, high)),
    )


def count_steps(releases: int) -> int:
    """Return how many of these releases :func:`search` judges at most, if no verdict is UNKNOWN."""
    return 2 + (releases - 2).bit_length()


def releases_between(first: str, last: str, artifacts: Path | None) -> tuple[list[str], str]:
    """All releases from ``first`` to ``last`` that can be had, in order, and who lists them.

    A folder of artifacts is asked alone: whoever names one wants nothing downloaded. Else Kubernetes itself, and where
    that cannot be reached the Go module proxy, from which the lab can build them.
    """
    ends = Version.parse(first), Version.parse(last)
    if not ends[0] < ends[1]:
        raise UsageError(f"{first} is not older than {last}: name the older release first")
    if artifacts:
        found, origin = {match[0] for path in artifacts.iterdir() if (match := RELEASE.search(path.name))}, "artifacts"
    else:
        try:
            found, origin = _published(ends[0].minor, ends[1].minor), "Kubernetes"
        except UsageError:
            found, origin = _on_proxy(), "the Go module proxy"
    inside = {release for release in found if ends[0] < Version.parse(release) < ends[1]}
    return sorted({first, last, *inside}, key=Version.parse), str(artifacts) if origin == "artifacts" else origin


def _published(first: int, last: int) -> set[str]:
    """Every patch of these minors: Kubernetes publishes the newest, and leaves none out."""
    newest = {minor: int(newest_patch(f"v1.{minor}").rpartition(".")[2]) for minor in range(first, last + 1)}
    return {f"v1.{minor}.{patch}" for minor, patches in newest.items() for patch in range(patches + 1)}


def _on_proxy() -> set[str]:
    argv = ["go", "list", "-m", "-versions", "k8s.io/kubernetes"]
    try:
        done = subprocess.run(argv, capture_output=True, text=True, check=True, timeout=120)
    except (OSError, subprocess.SubprocessError) as error:
        raise UsageError(
            f"no list of releases can be had ({error}): name a folder with binaries (--artifacts)"
        ) from error
    return {word for word in done.stdout.split() if RELEASE.fullmatch(word)}


def links(change: Change) -> list[str]:
    """Where to read what changed."""
    project = "https://github.com/kubernetes/kubernetes"
    minor = Version.parse(change.after).minor
    return [
        f"{project}/blob/master/CHANGELOG/CHANGELOG-1.{minor}.md",
        f"{project}/compare/{change.before}...{change.after}",
    ]
