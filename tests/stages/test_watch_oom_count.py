"""The OOM kills of a container whose cgroup vanished before its final reading."""

import pytest

from lab.stages.watch.observation import Usage, WatchedContainer, WatchedPod


@pytest.mark.parametrize(("pod_kills", "is_final", "expected"), [(0, True, 0), (1, True, None), (0, False, None)])
def test_the_last_sample_counts_if_the_pod_had_no_further_kill(pod_kills, is_final, expected):
    containers = {"app": WatchedContainer(usage=Usage(oom_kills=0, is_exact=False))}
    pod = WatchedPod(containers=containers, usage=Usage(oom_kills=pod_kills, is_exact=is_final))
    assert pod.view()["containers"]["app"]["oom_kills"] == expected
