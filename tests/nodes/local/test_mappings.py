"""The host's limit on mappings, in a folder that stands for /proc."""

import os

import pytest

from lab.nodes.local import mappings, processes

CURRENT = "7.2.12-node-lab-0a1b2c3d"


@pytest.fixture
def proc(tmp_path, monkeypatch):
    monkeypatch.setattr(mappings, "PROC", tmp_path)
    (tmp_path / "sys/vm").mkdir(parents=True)
    (tmp_path / "sys/vm/max_map_count").write_text("65530\n")
    return tmp_path


@pytest.mark.parametrize(
    ("release", "node_mib", "text", "is_warning"),
    [
        (
            CURRENT,
            4096,
            "over 255 MiB can slow down; to avoid that, run `sudo sysctl -w vm.max_map_count=1048576`",
            False,
        ),
        (f"{CURRENT}-unpatched", 4096, "can hang", True),
        ("7.2.12-node-lab", 4096, "can hang", True),
        ("7.2.12-node-lab", 255, "enough for most programs", False),
    ],
)
def test_the_check_says_what_the_limit_does(proc, release, node_mib, text, is_warning):
    check = mappings.check_limit(release, node_mib)
    assert text in check.state
    assert (check.is_warning, bool(check.fix)) == (is_warning, False)


@pytest.mark.parametrize(("count", "hangs"), [(65532, True), (60000, False)])
def test_only_a_process_at_the_limit_hangs(proc, monkeypatch, count, hangs):
    (proc / "8").mkdir()
    # After a fork, hardly any of the mapped pages are resident.
    (proc / "8/statm").write_text("102400 5300 5300 1 0 0 0\n")
    (proc / "8/maps").write_text("a mapping\n" * count)
    # Process 7 has exited.
    monkeypatch.setattr(processes, "list_group", lambda leader: [7, 8])
    assert mappings.explain_hang(1, 4096).startswith("cannot tell") == hangs
    assert ("vm.max_map_count=131060" in mappings.explain_hang(1, 128)) == hangs


def test_a_process_is_in_its_group():
    assert os.getpid() in processes.list_group(os.getpgid(0))
    assert os.getpid() not in processes.list_group(-1)
