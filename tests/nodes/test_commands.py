"""`lab nodes`, `down` and `gc`, with nodes that exist only as folders."""

import json
import sys
import time

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_LEFT_BEHIND, EXIT_OK, CleanupError
from lab.nodes import folders
from lab.nodes.digitalocean.provider import TOKENS
from lab.nodes.local import processes
from lab.nodes.local.provider import LocalProvider
from lab.terminal import console


@pytest.fixture
def nodes(tmp_path, monkeypatch):
    """Three nodes: one in use, one kept, and one left by a dead run."""
    for name in TOKENS:
        monkeypatch.delenv(name, raising=False)
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    parent = tmp_path / "nodes"
    with folders.create_locked(parent, "used"):
        for name, kept_s in (("kept", 3600), ("left", -1)):
            with folders.create_locked(parent, name) as folder:
                folders.keep(folder, time.time() + kept_s)
        start_process(parent / "kept", "console.log")
        yield lambda: sorted(folder.name for folder in parent.iterdir())
    processes.kill_all(parent / "kept")


def start_process(folder, log):
    return processes.start(["sleep", "600"], folder=folder, log=folder / log)


@pytest.mark.parametrize("has_control_plane", [False, True])
def test_a_kept_node_whose_machine_is_gone_is_left_over(nodes, tmp_path, capsys, has_control_plane):
    folder = tmp_path / "nodes" / "kept"
    processes.kill_all(folder)
    if has_control_plane:
        start_process(folder, "etcd.log")
    assert main(["nodes"]) == EXIT_OK
    assert "kept for" not in capsys.readouterr().out
    assert main(["gc"]) == EXIT_OK
    assert nodes() == ["used"]


def test_gc_removes_only_leftover_nodes_and_a_dry_run_removes_none(nodes, capsys):
    assert main(["gc", "--dry-run"]) == EXIT_OK
    assert "Would remove: left." in capsys.readouterr().out
    assert nodes() == ["kept", "left", "used"]
    assert main(["gc"]) == EXIT_OK
    assert "Removed: left." in capsys.readouterr().out
    assert nodes() == ["kept", "used"]
    assert main(["gc"]) == EXIT_OK
    assert "Nothing was left behind." in capsys.readouterr().out


def test_a_failed_deletion_exits_with_6(nodes, monkeypatch, capsys):
    def down(self, node_id):
        raise CleanupError(f"{node_id} will not go")

    monkeypatch.setattr(LocalProvider, "delete_node", down)
    assert main(["gc"]) == EXIT_LEFT_BEHIND
    assert "left will not go" in capsys.readouterr().err
    assert nodes() == ["kept", "left", "used"]


def test_a_node_in_use_is_deleted_when_it_is_named(nodes, capsys):
    assert main(["nodes", "--json"]) == EXIT_OK
    assert [entry["id"] for entry in json.loads(capsys.readouterr().out)] == ["kept", "left", "used"]
    assert main(["down", "kept", "used"]) == EXIT_OK
    assert nodes() == ["left"]


@pytest.mark.parametrize(("argv", "remaining"), [(["gc"], ["kept", "used"]), (["down", "kept", "x", "left"], ["used"])])
def test_a_closed_pipe_does_not_stop_deletions(nodes, monkeypatch, argv, remaining):
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "invalid")
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", "token-of-the-test")
    for name in ("show", "print_error"):
        monkeypatch.setattr(console, name, lambda _: sys.exit(1))
    main(argv)
    assert nodes() == remaining
