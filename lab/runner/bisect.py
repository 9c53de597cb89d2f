"""The binary search of `lab bisect`: find the Kubernetes release in which a claim in CLAIM.md changes its verdict."""

import re
import subprocess
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import VERSION_PATTERN, UsageError, Verdict
from lab.core.version import RELEASE, RELEASE_OR_PRERELEASE, Version
from lab.kubernetes.binaries.releases import KUBERNETES, complete_version, fetch_newest_patch, shorten_version

_ARTIFACT = re.compile(rf"(?:{KUBERNETES.binary}-|k3s-(?:arm64-)?)?(v.+?)(?:-linux-\w+(?:\.xz)?)?")
"""Matches a file or folder name in the ``--artifacts`` folder, and captures the Kubernetes version in that name.

Examples are the binary ``hyperkube-v1.36.5-linux-amd64`` and the folder ``v1.36.5``.
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class VerdictChange:
    """The result of `lab bisect`: two Kubernetes releases on which a claim in CLAIM.md has different verdicts.

    ``between`` lists any releases between the two. Their verdicts were UNKNOWN, so the change may lie in any of them.
    """

    before: str
    after: str
    verdicts: tuple[Verdict, Verdict]
    between: tuple[str, ...]


def search(releases: Sequence[str], judge: Callable[[str], Verdict]) -> VerdictChange | None:
    """Bisect ``releases`` to find where the verdict that ``judge`` returns for a release changes.

    Releases in the middle with an UNKNOWN verdict are skipped. Return None if the first and the last release have the
    same verdict.
    """
    first = judge(releases[0])
    last = judge(releases[-1])
    for release, verdict in ((releases[0], first), (releases[-1], last)):
        if verdict is Verdict.UNKNOWN:
            raise UsageError(f"the claim is UNKNOWN on {release}: choose a first and last release that have a verdict")
    if first is last:
        return None
    low = 0
    high = len(releases) - 1
    unknown: set[int] = set()
    while (middle := _choose_middle(low, high, unknown)) is not None:
        verdict = judge(releases[middle])
        if verdict is Verdict.UNKNOWN:
            unknown.add(middle)
        elif verdict is first:
            low = middle
        else:
            high = middle
            last = verdict
    between = tuple(releases[low + 1 : high])
    return VerdictChange(before=releases[low], after=releases[high], verdicts=(first, last), between=between)


def _choose_middle(low: int, high: int, unknown: set[int]) -> int | None:
    """Return the index nearest to the midpoint of ``low`` and ``high``, skipping the indices in ``unknown``.

    Return None if no index is left strictly between the two.
    """
    candidates = [index for index in range(low + 1, high) if index not in unknown]
    return min(candidates, key=lambda index: abs(2 * index - low - high), default=None)


def count_steps(releases: int) -> int:
    """Return how many releases :func:`search` tests at most, if no verdict is UNKNOWN.

    ``releases`` is the length of the list to search. For example, 9 releases need at most 5 tests: the first release,
    the last release, and 3 steps of bisection.
    """
    return 2 + (releases - 2).bit_length()


def list_releases(first: str, last: str, artifacts: Path | None, distro: str = "upstream") -> tuple[list[str], str]:
    """Return the Kubernetes releases from ``first`` to ``last`` in order, and the name of the source that listed them.

    If the folder ``artifacts`` is given, it is the only source. Otherwise the source is Kubernetes' release server or,
    if that fails, the Go module proxy. The releases have their short names, such as ``v1.36.5`` for ``v1.36.5+k3s1``.
    """
    oldest = Version.parse(first)
    newest = Version.parse(last)
    if not oldest < newest:
        raise UsageError(f"{first} is not older than {last}: name the older release first")
    if artifacts:
        releases = _list_in_folder(artifacts, distro)
        origin = str(artifacts)
    else:
        try:
            releases = _list_published(oldest.minor, newest.minor)
            origin = "Kubernetes"
        except UsageError:
            releases = _list_on_proxy()
            origin = "the Go module proxy"
    versions = {Version.parse(complete_version(release, distro)) for release in releases}
    inside = sorted(version for version in versions if oldest < version < newest)
    return [shorten_version(version.text, distro) for version in (oldest, *inside, newest)], origin


def _list_in_folder(folder: Path, distro: str) -> set[str]:
    matches = [_ARTIFACT.fullmatch(path.name) for path in folder.iterdir()]
    versions = {match[1] for match in matches if match}
    releases = set(filter(RELEASE_OR_PRERELEASE.fullmatch, versions))
    if distro == "k3s":
        releases |= {version for version in versions if "+k3s" in version and VERSION_PATTERN.fullmatch(version)}
    return releases


def _list_published(first: int, last: int) -> set[str]:
    """Return every published patch release of the minor versions from ``first`` to ``last``, such as 34 to 36.

    Only the newest patch of each is looked up: if ``v1.36.5`` exists, so do ``v1.36.0`` to ``v1.36.4``.
    """
    releases = set()
    for minor in range(first, last + 1):
        _, _, newest_patch = fetch_newest_patch(f"v1.{minor}").rpartition(".")
        for patch in range(int(newest_patch) + 1):
            releases.add(f"v1.{minor}.{patch}")
    return releases


def _list_on_proxy() -> set[str]:
    argv = ["go", "list", "-m", "-versions", "k8s.io/kubernetes"]
    advice = "pass a folder of binaries with --artifacts"
    try:
        result = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=120)
    except (OSError, subprocess.SubprocessError) as error:
        raise UsageError(f"cannot list releases ({error}): {advice}") from error
    if result.returncode:
        raise UsageError(f"cannot list releases ({result.stderr.strip()}): {advice}")
    return {version for version in result.stdout.split() if RELEASE.fullmatch(version)}


def build_links(change: VerdictChange) -> list[str]:
    """Return the URLs of the changelog and of the commits between two releases."""
    project = "https://github.com/kubernetes/kubernetes"
    before = Version.parse(change.before)
    after = Version.parse(change.after)
    if before.upstream == after.upstream:
        # The difference is not in Kubernetes' repository.
        return []
    return [
        f"{project}/blob/master/CHANGELOG/CHANGELOG-1.{after.minor}.md",
        f"{project}/compare/{before.upstream}...{after.upstream}",
    ]
