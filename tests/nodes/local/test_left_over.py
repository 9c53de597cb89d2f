"""A local node that `lab gc` would delete is named before the next run, and no other node is."""

import json
import shutil
import time

import pytest

from lab.cli.main import main
from lab.nodes import folders
from lab.nodes.contract import NodeOptions
from lab.nodes.local.provider import LocalProvider

NAME = "v1-37-1-0a1b2c"
WARNING = f"an earlier run left the local node {NAME}: run `lab gc` to delete it"


@pytest.fixture
def provider(tmp_path):
    return LocalProvider(tmp_path, None, NodeOptions(), print)


@pytest.fixture
def folder(tmp_path):
    with folders.create_locked(tmp_path / "nodes", NAME) as created:
        return created


def test_plan_and_doctor_name_the_node(folder, tmp_path, monkeypatch, capfd):
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    for variable in ("LAB_KUBERNETES_MIRROR", "LAB_ETCD_MIRROR"):
        monkeypatch.setenv(variable, "http://127.0.0.1:9")

    assert main(["plan", "--versions", "v1.37.1", "--stage", "class", "--provider", "local"]) == 0
    assert f"warning: {WARNING}" in capfd.readouterr().err

    main(["doctor", "--provider", "local", "--json"])
    assert {"what": "nodes", "name": "nodes", "state": WARNING, "fix": ""} in json.loads(capfd.readouterr().out)


def test_a_node_that_is_in_use_or_kept_is_not_named(provider, tmp_path, monkeypatch):
    monkeypatch.setattr(LocalProvider, "_has_stopped", lambda self, folder: False)
    with folders.create_locked(tmp_path / "nodes", NAME) as folder:
        assert provider.list_warnings() == []
        folders.keep(folder, time.time() + 60)
    assert provider.list_warnings() == []

    folders.keep(folder, time.time() - 60)
    assert provider.list_warnings() == [WARNING]


@pytest.mark.parametrize("is_before_lock_test", [True, False])
def test_a_node_that_a_parallel_run_deletes_is_skipped(provider, folder, monkeypatch, is_before_lock_test):
    is_in_use = folders.is_in_use

    def delete_meanwhile(path):
        shutil.rmtree(path)
        return is_in_use(path) if is_before_lock_test else False

    monkeypatch.setattr(folders, "is_in_use", delete_meanwhile)

    assert provider.list_warnings() == []


def test_a_node_that_a_parallel_run_has_just_kept_is_not_named(provider, folder, monkeypatch):
    def keep_and_unlock(path):
        folders.keep(path, time.time() + 60)
        return False

    monkeypatch.setattr(folders, "is_in_use", keep_and_unlock)
    monkeypatch.setattr(LocalProvider, "_has_stopped", lambda self, folder: False)

    assert provider.list_warnings() == []


def test_a_damaged_folder_does_not_prevent_a_run(provider, folder):
    (folder / folders.KEPT).touch()

    [warning] = provider.list_warnings()
    assert warning.startswith("cannot tell whether")


def test_a_stray_file_is_no_node(provider, tmp_path):
    (tmp_path / "nodes").mkdir()
    (tmp_path / "nodes/.DS_Store").touch()
    assert provider.list_nodes() == []
