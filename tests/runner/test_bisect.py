"""Bisecting releases to find the one that changed a verdict."""

import pytest

from lab.core.model import UsageError, Verdict
from lab.runner.bisect import count_steps, list_releases, search

RELEASES = [f"v1.35.{patch}" for patch in range(16)]
OLD = Verdict.FALSIFIED
NEW = Verdict.HELD
UNKNOWN = Verdict.UNKNOWN


@pytest.mark.parametrize("changed", range(1, 16))
def test_the_change_is_found_in_few_steps(changed):
    probed = []

    def judge(release):
        probed.append(release)
        return OLD if RELEASES.index(release) < changed else NEW

    change = search(RELEASES, judge)

    assert (change.before, change.after) == (RELEASES[changed - 1], RELEASES[changed])
    assert len(probed) == len(set(probed)) <= count_steps(len(RELEASES)) == 6


def test_releases_without_a_verdict_are_skipped_and_reported():
    verdicts = (
        dict.fromkeys(RELEASES[:5], OLD) | dict.fromkeys(RELEASES[5:9], UNKNOWN) | dict.fromkeys(RELEASES[9:], NEW)
    )

    change = search(RELEASES, verdicts.__getitem__)

    assert (change.before, change.after, change.between) == (RELEASES[4], RELEASES[9], tuple(RELEASES[5:9]))


def test_bounds_with_equal_or_missing_verdicts():
    assert search(RELEASES, lambda release: NEW) is None
    with pytest.raises(UsageError, match=r"UNKNOWN on v1\.35\.0"):
        search(RELEASES, lambda release: UNKNOWN)


def test_only_the_versions_that_a_folder_has_are_listed(tmp_path):
    others = ("k3s-v1.37.2+k3s1-linux-amd64", "kube-proxy-v1.37.3-linux-amd64.xz")
    for name in ("hyperkube-v1.38.0-rc.0-linux-amd64.xz", "v1.38.0-beta.0", *others):
        (tmp_path / name).touch()
    assert list_releases("v1.37.1", "v1.38.1", tmp_path)[0] == ["v1.37.1", "v1.38.0-beta.0", "v1.38.0-rc.0", "v1.38.1"]


def test_releases_are_listed_from_an_artifacts_folder(tmp_path):
    for name in ("hyperkube-v1.34.4-linux-amd64.xz", "hyperkube-v1.35.4-linux-amd64", "v1.36.5", "etcd-v3.6.16.xz"):
        (tmp_path / name).touch()
    assert list_releases("v1.34.4", "v1.37.1", tmp_path)[0] == ["v1.34.4", "v1.35.4", "v1.36.5", "v1.37.1"]
    with pytest.raises(UsageError, match="older release first"):
        list_releases("v1.37.1", "v1.34.4", tmp_path)
