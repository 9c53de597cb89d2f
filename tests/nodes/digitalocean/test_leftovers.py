"""A plan warns about the droplets that earlier runs left, and deletes nothing."""

import time

import pytest

from lab.cli.main import main
from lab.core.model import NodeError
from lab.nodes import folders
from tests.conftest import ROOT
from tests.nodes.digitalocean.mock_provider import cloud, make, open_node  # noqa: F401

pytestmark = pytest.mark.usefixtures("cloud")


def test_a_crashed_run_is_named_with_the_price_of_its_own_size(tmp_path):
    with open_node(make(tmp_path, size="s-4vcpu-8gb"), keep=True) as node:
        pass
    (node.folder / folders.KEPT).unlink()

    assert make(tmp_path).list_warnings() == [
        f"an earlier run left the droplet {node.id}, which costs $0.071 an hour until you delete it: run `lab gc`"
    ]


def test_a_droplet_that_is_in_use_or_kept_is_no_leftover(tmp_path, capfd):
    with open_node(make(tmp_path), keep=True):
        assert make(tmp_path).list_warnings() == []
        assert make(tmp_path / "other-machine").list_warnings() == []
    (record,) = make(tmp_path).list_nodes()

    assert make(tmp_path).list_warnings() == []
    assert "expire" not in record.state + capfd.readouterr().out


def test_a_plan_warns_about_an_overdue_droplet_of_another_machine(tmp_path, cloud, capfd):
    with open_node(make(tmp_path / "other-machine"), expires_s=time.time() - 1, keep=True) as node:
        pass
    earlier_calls = len(cloud.calls)

    assert main(["plan", str(ROOT), "--versions", "v1.37.1", "--stage", "class", "--allow-from", "127.0.0.1"]) == 0
    assert f"left the droplet {node.id}" in capfd.readouterr().err
    assert {method for method, _, _ in cloud.calls[earlier_calls:]} == {"GET"}


def test_a_failed_list_is_not_taken_for_an_empty_account(tmp_path, monkeypatch):
    def fail(client, kind):
        raise NodeError("no answer")

    monkeypatch.setattr("lab.nodes.digitalocean.provider.iter_resources", fail)

    assert make(tmp_path).list_warnings() == ["cannot tell whether an earlier run left a droplet: no answer"]
