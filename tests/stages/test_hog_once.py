"""node-scripts/hog_once.py on a simulated node, whose kubelet samples every ten seconds and evicts below 2 GiB."""

import time
from types import SimpleNamespace

import pytest

from tests.stages.node_programs import Clock


class FakeNode(Clock):
    strftime = staticmethod(time.strftime)

    def __init__(self, *, reserve_mib=0, cache_mib=0, victim_mib=0):
        super().__init__()
        self.reserve_mib = reserve_mib
        self.cache_mib = cache_mib
        self.victim_mib = victim_mib
        self.kernel_mib = 3000
        self.containers = {"victim", "survivor"}
        self.sample = {"available": 3900 << 20, "time": "2020-01-01T00:00:00Z"}

    def gmtime(self):
        return time.gmtime(self.time())

    def sleep(self, seconds):
        super().sleep(seconds)
        if self.now % 10:
            return
        if self.victim_mib and self.kernel_mib < 2048 and "victim" in self.containers:
            self.containers = {"survivor"}
            self.kernel_mib += self.victim_mib
        available_mib = self.kernel_mib + self.reserve_mib - self.cache_mib
        self.sample = {"available": available_mib << 20, "time": self.strftime("%FT%TZ", self.gmtime())}

    def read(self):
        return self.sample

    def fstat(self, file):
        return SimpleNamespace(st_size=0)

    def posix_fallocate(self, file, offset, size):
        self.kernel_mib -= size >> 20
        self.cache_mib = 0


@pytest.mark.parametrize(
    ("settings", "target_mib", "is_reached", "kernel_mib"),
    [
        pytest.param({"reserve_mib": 250}, 1850, True, 1600, id="the kubelet sees more"),
        pytest.param({"cache_mib": 300}, 1850, True, 1850, id="the kernel reclaims active cache"),
        pytest.param({"victim_mib": 500}, 1850, True, 2350, id="freed memory stays available"),
        pytest.param({"reserve_mib": 250}, 50, False, 32, id="the floor comes first"),
        pytest.param({}, 3500, True, 3000, id="nothing to take"),
    ],
)
def test_the_hog_causes_one_shortage(scripts, monkeypatch, settings, target_mib, is_reached, kernel_mib):
    node = FakeNode(**settings)
    hog = scripts.hog_once
    monkeypatch.setattr(hog, "time", node)
    monkeypatch.setattr(hog, "os", node)
    monkeypatch.setattr(hog, "list_containers", lambda: node.containers)
    monkeypatch.setattr(hog, "read_mem_available_mib", lambda: node.kernel_mib)

    assert hog.press(0, node, target_mib, 32) == is_reached
    assert node.kernel_mib == kernel_mib


def test_only_a_cgroup_with_processes_is_a_running_container(scripts, tree):
    running = tree("kubepods.slice/pod/running", cgroup_procs=7)
    tree("kubepods.slice/pod/ended", cgroup_procs="")

    assert scripts.hog_once.list_containers() == {running}
