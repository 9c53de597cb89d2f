"""Droplets on a small local API: closed to others from the first moment, and gone afterwards, whatever the API does."""

from __future__ import annotations

import errno
import signal
import socket
import time

import pytest
import yaml

from lab.cli.main import main
from lab.core.model import CleanupError, LabError, NodeError, UsageError, WaitTimeout
from lab.core.signals import SIGNALS, interrupt_on_signal
from lab.nodes import names
from lab.nodes.digitalocean import api as digitalocean_api
from lab.nodes.digitalocean import provider as droplet
from lab.nodes.digitalocean import resources
from lab.nodes.digitalocean.provider import DropletOptions, DropletProvider
from lab.nodes.host import Completed
from tests.nodes.cloud import TOKEN, Cloud, serving

SAID = {"systemd-detect-virt": "kvm\n"}


class Machine:
    """Stands in for the droplet's SSH; ``cloud_init`` is the exit status of its first boot."""

    cloud_init = 0
    answers = True

    def __init__(self, address, name):
        self.address, self.name, self.files = address, name, {}

    def wait_ready(self, deadline, interval_s):
        if not self.answers:
            raise WaitTimeout("timed out waiting for ssh")

    def run(self, command):
        status = self.cloud_init if command.argv[0] == "cloud-init" else 0
        return Completed(exit_status=status, stdout=SAID.get(command.argv[0], ""), stderr="", seconds=0)

    def put(self, files, mode, timeout_s):
        self.files = files

    def close(self):
        pass


@pytest.fixture
def cloud(monkeypatch):
    made = Cloud()
    monkeypatch.setattr(droplet, "SshHost", Machine)
    monkeypatch.setattr(droplet, "POLL_S", 0.01)
    monkeypatch.setattr(resources, "POLL_S", 0.01)
    with serving(made) as url:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
        monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
        yield made
    assert made.against_description == []


def make(tmp_path, **options):
    return DropletProvider(tmp_path, None, DropletOptions(**{"allow_from": "198.51.100.4", **options}), print)


def borrowed(provider, expires_s=None, keep=False):
    return provider.node("v1.36.5", expires_s=expires_s or time.time() + 3600, files={}, keep=lambda: keep)


def is_empty(cloud):
    return not any(cloud.things.values())


def test_a_droplet_is_closed_before_it_exists_and_gone_afterwards(tmp_path, cloud):
    provider = make(tmp_path)
    provider.require_ready()
    assert str(provider.hourly_price()) == "0.09375"
    # As long as the API does not list the firewall for the droplet, nobody is connected to it.
    cloud.unguarded = 3
    with borrowed(provider) as node:
        assert cloud.unguarded < 0
        assert node.facts == {"engine": "kvm", "vcpus": "2", "memory_mib": "8192", "image": "ubuntu-24-04-x64"}
        assert node.host.address.host == "203.0.113.7"
        assert [record.id for record in provider.list_nodes()] == [node.id]
        assert provider.ssh_argv(node.id)[-1] == "root@203.0.113.7"
    posts = [(path, body) for method, path, body in cloud.calls if method == "POST"]
    assert [path for path, _ in posts] == ["tags", "firewalls", "account/keys", "droplets"]
    assert len({body["name"] for _, body in posts}) == 1
    (rule,) = posts[1][1]["inbound_rules"]
    assert rule == {"protocol": "tcp", "ports": "22", "sources": {"addresses": ["198.51.100.4/32"]}}
    # The host key that the droplet was given is the only one that is accepted.
    given = yaml.safe_load(posts[3][1]["user_data"])["ssh_keys"]
    assert given["ed25519_private"].startswith("-----BEGIN OPENSSH PRIVATE KEY-----\n")
    assert is_empty(cloud)
    assert not node.folder.exists()


@pytest.mark.parametrize("fault", ["cloud-init", "user-data"])
def test_a_droplet_that_failed_to_start_does_not_stay(tmp_path, cloud, monkeypatch, fault):
    if fault == "cloud-init":
        monkeypatch.setattr(Machine, "cloud_init", 1)
    else:
        monkeypatch.setattr(droplet, "user_data", lambda *_: 1 / 0)
    with pytest.raises((NodeError, ZeroDivisionError)), borrowed(make(tmp_path), keep=True):
        pytest.fail("there is no node")
    assert is_empty(cloud)


def test_when_ssh_does_not_answer_the_firewall_is_suspected(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(Machine, "answers", False)
    with pytest.raises(NodeError, match=r"allows only 198\.51\.100\.4/32.*--allow-from"), borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    assert is_empty(cloud)


@pytest.mark.parametrize(
    "habits",
    [
        {"lost": {"tags"}},
        {"lost": {"firewalls"}},
        {"lost": {"account/keys"}},
        {"lost": {"droplets"}, "lag": 5},
        {"lost": {"droplets"}, "lag": 5, "deaf": 5},
        {"interrupts": "droplets", "lag": 5},
        {"errors": {("POST", "droplets"): [422]}},
    ],
    ids=str,
)
def test_what_was_made_without_an_answer_is_found_and_removed(tmp_path, cloud, habits):
    # Ctrl-C is ignored in what a shell starts in the background.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    vars(cloud).update(habits)
    with pytest.raises((NodeError, KeyboardInterrupt)), borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    assert is_empty(cloud)


def test_after_an_error_of_the_server_a_droplet_is_not_waited_for_for_ever(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(resources, "LAG_S", 0.1)
    cloud.errors = {("POST", "droplets"): [500]}
    with pytest.raises(NodeError, match="as planned"), borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    assert is_empty(cloud)


@pytest.mark.parametrize(
    "habits",
    [
        {"lag": 5},
        {"deaf": 5},
        {"errors": {("DELETE", "droplets/104"): [422, 422, 503, 429]}},
        {"errors": {("POST", "droplets"): [429, 429]}},
    ],
    ids=str,
)
def test_a_droplet_is_asked_to_go_until_it_is_gone(tmp_path, cloud, habits):
    vars(cloud).update(habits)
    with borrowed(make(tmp_path)) as node:
        assert node.id in next(iter(cloud.things["droplets"].values()))["name"]
    assert is_empty(cloud)
    assert not any(cloud.errors.values())


def test_what_would_not_go_is_named_and_goes_with_down(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(resources, "DELETE_S", 0.05)
    provider = make(tmp_path)
    cloud.deaf = 1_000_000
    with pytest.raises(CleanupError, match=r"droplet 104: .*cost money.*lab down v1-36-5"), borrowed(provider) as node:
        pass
    assert all(cloud.things.values()), "the droplet keeps its firewall"
    assert [(record.id, record.is_left_over) for record in provider.list_nodes()] == [(node.id, True)]
    cloud.deaf = 0
    monkeypatch.setattr(resources, "DELETE_S", 60)
    provider.delete_node(node.id)
    assert is_empty(cloud)
    with pytest.raises(UsageError):
        provider.delete_node(node.id)


@pytest.mark.parametrize("scope", ["tag:create", "firewall:create", "ssh_key:create", "droplet:create"])
def test_a_token_that_may_not_make_something_leaves_nothing(tmp_path, cloud, scope):
    cloud.lacking = {scope}
    with pytest.raises(NodeError, match=r"POST .*not authorized"), borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    assert is_empty(cloud)


def test_no_droplet_is_made_with_a_token_that_could_not_remove_it(tmp_path, cloud):
    cloud.lacking = {"droplet:delete"}
    with pytest.raises(NodeError, match=r"DELETE droplets: .*not authorized"), borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    assert is_empty(cloud)
    assert ("POST", "droplets") not in [call[:2] for call in cloud.calls]


def test_what_a_token_may_not_remove_is_named_after_what_went_wrong_first(tmp_path, cloud):
    cloud.lacking = {"droplet:create", "firewall:delete", "tag:delete"}
    with pytest.raises(CleanupError) as caught, borrowed(make(tmp_path)):
        pytest.fail("there is no node")
    first, then = str(caught.value).splitlines()
    assert "POST droplets" in first
    assert "firewall 00000000-0000-4000-8000-000000000102" in then
    assert "tag nlab-v1-36-5" in then
    assert "money" not in then


def test_garbage_is_what_has_expired_and_is_ours(tmp_path, cloud):
    cloud.answer("POST", "tags", {}, {"name": "production"})
    others = {"name": "web", "tags": ["production"], "size": "g-2vcpu-8gb"}
    cloud.answer("POST", "droplets", {}, others)
    with borrowed(make(tmp_path / "a"), keep=True) as young:
        pass
    with borrowed(make(tmp_path / "a"), expires_s=time.time() - 5, keep=True) as old:
        pass
    # Another machine finds it as well.
    provider = make(tmp_path / "b")
    assert {record.id: record.is_left_over for record in provider.list_nodes()} == {old.id: True, young.id: False}
    provider.delete_node(old.id)
    for path, things in cloud.things.items():
        assert [thing["name"] for thing in things.values() if old.id in thing["name"]] == [], path
        assert [thing["name"] for thing in things.values() if young.id in thing["name"]], (
            f"the neighbour lost its {path}"
        )
    provider.delete_node(young.id)
    assert [thing["name"] for things in cloud.things.values() for thing in things.values()] == ["production", "web"]


def test_what_a_dead_run_of_this_machine_made_is_left_over_at_once(tmp_path, cloud, monkeypatch):
    provider = make(tmp_path)
    with borrowed(provider, keep=True) as node:
        assert [record.is_left_over for record in provider.list_nodes()] == [False]
    # As kill -9 leaves it: nobody holds the folder, and nobody said that it is to be kept.
    (tmp_path / "droplets" / node.id / "kept-until").unlink()
    assert [record.is_left_over for record in provider.list_nodes()] == [True]
    monkeypatch.delenv("DIGITALOCEAN_TOKEN")
    (unseen,) = provider.list_nodes()
    assert "DIGITALOCEAN_TOKEN is not set" in unseen.state


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"size": "s-9"}, "unknown size; suitable sizes in fra1: g-2vcpu-8gb, g-4vcpu-16gb;"),
        ({"size": "g-8vcpu-32gb"}, "in nyc1"),
        ({"region": "mars1"}, "in fra1; suitable sizes in mars1: none"),
        ({"vcpus": 4}, "needs 4 CPUs .*in fra1: g-4vcpu-16gb;"),
        ({"allow_from": "0.0.0.0/0"}, "too wide"),
        ({"allow_from": "home"}, "use an IPv4 address or a CIDR"),
    ],
    ids=str,
)
def test_what_is_wrong_is_said_before_anything_is_made(tmp_path, cloud, options, expected):
    with pytest.raises(UsageError, match=expected):
        make(tmp_path, **options).require_ready()
    assert is_empty(cloud)


def test_a_range_may_reach_the_droplet(tmp_path, cloud):
    with borrowed(make(tmp_path, allow_from="198.51.100.4/24")):
        (firewall,) = cloud.things["firewalls"].values()
        assert firewall["inbound_rules"][0]["sources"] == {"addresses": ["198.51.100.0/24"]}


def test_a_full_account_is_said_before_anything_is_made(tmp_path, cloud):
    make(tmp_path).require_ready()
    cloud.limit = 0
    with pytest.raises(UsageError, match=r"droplet limit \(0 of 0\)"):
        make(tmp_path).require_ready()
    # Without the scope account:read nobody knows.
    cloud.lacking = {"account:read"}
    make(tmp_path).require_ready()


@pytest.mark.parametrize(("token", "expected"), [("", "set DIGITALOCEAN_TOKEN"), ("another", "Unable to authenticate")])
def test_a_wrong_token_is_said_at_once(tmp_path, cloud, monkeypatch, token, expected):
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", token)
    monkeypatch.delenv("DIGITALOCEAN_ACCESS_TOKEN", raising=False)
    with pytest.raises(LabError, match=expected):
        make(tmp_path).require_ready()


def test_a_new_droplet_is_not_found_at_first(tmp_path, cloud):
    cloud.errors = {("GET", "droplets/104"): [404], ("GET", "droplets/104/firewalls"): [404, 404]}
    with borrowed(make(tmp_path)):
        assert not any(cloud.errors.values())
    assert is_empty(cloud)


def test_the_labs_own_variable_wins(monkeypatch):
    monkeypatch.setenv("DIGITALOCEAN_END_POINT", "http://127.0.0.1:2/v2/")
    assert digitalocean_api.end_point() == "http://127.0.0.1:2/v2/"
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "http://127.0.0.1:1/v2")
    assert digitalocean_api.end_point() == "http://127.0.0.1:1/v2/"
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "127.0.0.1:1")
    with pytest.raises(UsageError, match="LAB_DIGITALOCEAN_API=127"):
        digitalocean_api.end_point()


def test_names_that_are_not_exactly_ours_are_nobodys():
    name = names.CloudName(node_id="v1-36-5-a1b2c3", expires_s=1790000000)
    assert names.parse(str(name)) == name
    for text in (
        "nlab-web",
        "nlab-web-x17",
        "my-nlab-web-x1790000000",
        "nlab-web-x1790000000-copy",
        "nlab--x0790000000",
    ):
        assert names.parse(text) is None


@pytest.mark.parametrize("failure", [SystemExit(1), BrokenPipeError(), OSError(errno.EIO, "hangup")], ids=repr)
def test_signals_with_broken_output_do_not_stop_the_deletion(tmp_path, cloud, monkeypatch, failure):
    delete = digitalocean_api.Client.delete

    def progress(text):
        if text.startswith("SIG"):
            raise failure

    def delete_after_signals(client, path):
        for number in SIGNALS:
            signal.raise_signal(number)
        return delete(client, path)

    provider = DropletProvider(tmp_path, None, DropletOptions(allow_from="198.51.100.4"), progress)
    with interrupt_on_signal(), borrowed(provider):
        monkeypatch.setattr(digitalocean_api.Client, "delete", delete_after_signals)
    assert is_empty(cloud)


@pytest.mark.parametrize("page", [b"<html>Sign in</html>", b"", b"[]", b"{}"])
def test_an_unexpected_response_is_not_an_empty_account(tmp_path, cloud, monkeypatch, capsys, page):
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    cloud.page = page
    for argv in (["nodes"], ["gc"], ["down", "web"]):
        assert main(argv) == NodeError.exit_code
        out, err = capsys.readouterr()
        assert out == ""
        assert "GET tags: expected" in err
    with pytest.raises(NodeError, match="POST tags: expected"):
        digitalocean_api.Client(TOKEN).create("tags", "tag", name="web")


def test_all_pages_come_from_the_configured_endpoint(cloud):
    tags = [f"tag-{number}" for number in range(450)]
    for tag in tags:
        cloud.answer("POST", "tags", {}, {"name": tag})
    assert [tag["name"] for tag in digitalocean_api.Client(TOKEN).all("tags", "tags")] == tags


def test_netrc_does_not_replace_the_token(tmp_path, cloud, monkeypatch):
    (tmp_path / "netrc").write_text("default login me password other\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    client = digitalocean_api.Client(TOKEN)
    assert client.create("tags", "tag", name="web") == client.find("tags/web", "tag")


def test_requests_time_out(monkeypatch):
    monkeypatch.setattr(digitalocean_api, "CREATE_S", 0.02)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", f"http://127.0.0.1:{silent.getsockname()[1]}/v2/")
        client = digitalocean_api.Client(TOKEN, timeout_s=0.01, retries=0)
        with pytest.raises(NodeError, match=r"timeout=0\.01"):
            client.all("tags", "tags")
        with pytest.raises(NodeError, match=r"timeout=0\.02"):
            client.create("tags", "tag", name="web")
