"""The node script that tells whether a load has taken its memory, on a fake cgroup mount."""

from pathlib import Path

import pytest

from tests.stages.node_programs import BURSTABLE, UID

CONTAINER = f"{BURSTABLE}/cri-containerd-a1.scope"


@pytest.fixture
def is_over(scripts, tree, monkeypatch):
    """Return a function that takes the states of a shell and its children, and maybe those of a moment later."""

    def run(*looks, busy=0):
        folder = tree(CONTAINER)
        remaining = [looks[0], looks[-1]]
        stats = {}

        def advance(*_):
            states = remaining.pop(0)
            Path(folder, "cgroup.procs").write_text("\n".join(str(100 + number) for number in range(len(states))))
            for number, state in enumerate(states):
                stats[f"/proc/{100 + number}/stat"] = f"{100 + number} (a) b) {state} {100 if number else 7} 0 0"

        advance()
        monkeypatch.setattr(scripts.pod_loads, "read", lambda path: stats.get(path) or scripts.labnode.read(path))
        monkeypatch.setattr(scripts.pod_loads.time, "sleep", advance)
        return scripts.pod_loads.is_over({"uid": UID, "id": "a1", "busy": busy})

    return run


@pytest.mark.parametrize(
    ("looks", "busy", "expected"),
    [
        pytest.param(["SRS"], 0, False, id="dd fills its memory"),
        pytest.param(["SDS"], 0, False, id="dd waits for the kernel to reclaim memory"),
        pytest.param(["SSS"], 0, True, id="dd is blocked on its pipe"),
        pytest.param(["SS"], 0, True, id="dd was killed alone"),
        pytest.param(["SRRRS"], 2, False, id="dd works beside two loops"),
        pytest.param(["SRRSS"], 2, True, id="only the loops run"),
        pytest.param(["RR"], 2, False, id="the shell is starting the loops"),
        pytest.param(["S", "SR"], 0, False, id="the shell was between two commands"),
        pytest.param([""], 0, False, id="the whole container was killed"),
    ],
)
def test_a_load_is_over_when_only_its_busy_loops_are_awake(is_over, looks, busy, expected):
    assert is_over(*looks, busy=busy) is expected


@pytest.mark.parametrize("cgroup", [CONTAINER, BURSTABLE], ids=["container", "pod"])
@pytest.mark.parametrize("times", [0, 3])
def test_a_load_that_has_reached_memory_high_is_over(is_over, tree, cgroup, times):
    tree(cgroup, memory_events_local=f"low 0\nhigh {times}\nmax 9")

    assert is_over("SDS") is bool(times)


def test_the_load_of_a_pod_without_a_cgroup_is_not_over(scripts, tree):
    assert scripts.pod_loads.is_over({"uid": UID, "id": "a1", "busy": 0}) is False
