"""Droplets on the mock API: behind a firewall from the start, and deleted afterwards, whatever the API does."""

import errno
import json
import signal
import socket
import time

import pytest
import yaml
from urllib3.util import connection

from lab.cli.main import main
from lab.core.model import CleanupError, LabError, NodeError, ProviderRefusal, UsageError, WaitTimeout, mask_secrets
from lab.core.rentals import RentalState
from lab.core.signals import SIGNALS, interrupt_on_signal
from lab.nodes import names
from lab.nodes.digitalocean import api as digitalocean_api
from lab.nodes.digitalocean import provider as droplet
from lab.nodes.digitalocean import resources
from lab.nodes.digitalocean.provider import DropletOptions, DropletProvider, make_rental
from tests.nodes.cloud import TOKEN
from tests.nodes.digitalocean.clock import Clock
from tests.nodes.digitalocean.machine import Machine
from tests.nodes.digitalocean.mock_provider import cloud, make, open_node  # noqa: F401

FIREWALL_ID = "00000000-0000-4000-8000-000000000103"


def list_names(resources_by_id):
    return [resource["name"] for resource in resources_by_id.values()]


def is_empty(cloud):
    return not any(cloud.resources.values())


def test_a_droplet_is_firewalled_before_creation_and_deleted_afterwards(tmp_path, cloud):
    provider = make(tmp_path)
    provider.require_ready()
    assert str(provider.hourly_price()) == "0.03571"
    with open_node(provider) as node:
        assert node.facts == {
            "engine": "kvm",
            "size": "s-2vcpu-4gb",
            "vcpus": "2",
            "memory_mib": "4096",
            "image": "ubuntu-24-04-x64",
        }
        assert node.host.address.host == "203.0.113.7"
        assert [record.id for record in provider.list_nodes()] == [node.id]
        assert provider.ssh_argv(node.id)[-1] == "root@203.0.113.7"
    posts = {path: body for method, path, body in cloud.calls if method == "POST" and "name" in body}
    assert list(posts) == ["account/keys", "tags", "firewalls", "droplets"]
    assert len({body["name"] for body in posts.values()}) == 1
    (rule,) = posts["firewalls"]["inbound_rules"]
    assert rule == {"protocol": "tcp", "ports": "22", "sources": {"addresses": ["198.51.100.4/32"]}}
    host_keys = yaml.safe_load(posts["droplets"]["user_data"])["ssh_keys"]
    assert host_keys["ed25519_private"].startswith("-----BEGIN OPENSSH PRIVATE KEY-----\n")
    assert is_empty(cloud)
    assert not node.folder.exists()
    assert node.host.is_closed


def test_a_droplet_has_a_pinned_host_key_and_no_other_way_in(tmp_path, cloud):
    requests = []
    cloud.on_droplet_created = lambda _, request: requests.append(request)
    with open_node(make(tmp_path)) as node:
        known_hosts = node.host.address.known_hosts.read_text()
    (request,) = requests
    config = yaml.safe_load(request["user_data"])
    assert known_hosts == f"203.0.113.7 {config['ssh_keys']['ed25519_public']}\n"
    assert config["ssh_pwauth"] is False
    assert request["with_droplet_agent"] is False
    assert "unattended-upgrades.service" in config["bootcmd"][0]


def test_a_request_is_recorded_before_it_is_answered(tmp_path, cloud):
    records = []

    def read_record(*_):
        (file,) = tmp_path.glob("droplets/*/resources.json")
        records.append(json.loads(file.read_text()))

    cloud.on_droplet_created = read_record
    with open_node(make(tmp_path)):
        read_record()
    assert [record["asked"]["droplets"][0] for record in records] == [None, 104]


def test_a_kept_droplet_is_not_reported_as_deleted(tmp_path, cloud):
    provider = make(tmp_path)
    with open_node(provider, keep=True):
        pass
    assert provider.last_rental == make_rental(RentalState.KEPT)


def test_the_token_is_masked(tmp_path, cloud, monkeypatch):
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", "dop_v1_that_is_masked")
    make(tmp_path).checks()
    assert mask_secrets("Bearer dop_v1_that_is_masked") == "Bearer ***"


def test_a_token_that_cannot_find_leftovers_is_rejected(tmp_path, cloud):
    cloud.missing_scopes = {"firewall:read", "ssh_key:read"}
    with pytest.raises(UsageError, match="lacks the scopes firewall:read, ssh_key:read"):
        make(tmp_path).require_ready()


def test_a_locked_account_is_rejected(tmp_path, cloud):
    cloud.status = "locked"
    with pytest.raises(UsageError, match="account is locked"):
        make(tmp_path).require_ready()


@pytest.mark.matrix
@pytest.mark.parametrize(
    "settings",
    [
        {"lag": 0, "key_lag": 0, "create_delay": 0, "delete_delay": 0, "firewall_delay": 0},
        {"unknown_key_message": "Only valid hostname characters are allowed. (a-z, A-Z, 0-9, . and -)"},
        {"unknown_tag_status": 204, "delete_delay": 3},
        {"unknown_tag_status": 404},
        {"lists_firewalls_by_tag": True},
        {"missing_scopes": {"firewall:update"}},
        {"errors": {("POST", f"firewalls/{FIREWALL_ID}/droplets"): [422]}},
    ],
    ids=str,
)
def test_a_droplet_is_used_behind_its_firewall_however_the_api_behaves(tmp_path, cloud, settings):
    vars(cloud).update(settings)
    is_refused = bool(cloud.missing_scopes or cloud.errors)
    with open_node(make(tmp_path)):
        (created,) = cloud.resources["droplets"].values()
        firewall = cloud.resources["firewalls"][FIREWALL_ID]
        assert (created["status"], firewall["status"]) == ("active", "succeeded")
        assert firewall["tags"] == created["tags"]
        assert firewall["droplet_ids"] == ([] if is_refused else [created["id"]])
    assert is_empty(cloud)


@pytest.mark.parametrize("state", ["waiting, 1 pending", "neither by ID nor by tag"])
def test_a_droplet_without_its_firewall_is_not_used(tmp_path, cloud, monkeypatch, state):
    monkeypatch.setattr(droplet, "CREATE_S", 0)
    vars(cloud).update(lag=0, create_delay=0, firewall_delay=1000, missing_scopes={"firewall:update"})
    if "neither" in state:
        cloud.on_droplet_created = lambda created, _: created.update(tags=[])
    with pytest.raises(WaitTimeout, match=f"the firewall of .*{state}"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


def test_a_key_that_stays_unknown_does_not_blame_the_account_or_stop_the_run(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(resources, "API_RETRY_S", 0)
    cloud.lag = 0
    provider = make(tmp_path, size="g-2vcpu-8gb")
    with pytest.raises(WaitTimeout, match=r"101 are invalid key identifiers .*creation\.$"), open_node(provider):
        pytest.fail("the node must not start")
    assert is_empty(cloud)
    # One search reads two lists.
    assert cloud.calls.count(("GET", "droplets", {})) == 2, "cleanup waited for a droplet whose creation was rejected"


@pytest.mark.parametrize("is_restricted", [True, False])
def test_only_a_restricted_size_gets_advice_about_the_size(tmp_path, cloud, is_restricted):
    cloud.errors = {} if is_restricted else {("POST", "droplets"): [422]}
    with pytest.raises(ProviderRefusal) as caught, open_node(make(tmp_path, size="g-2vcpu-8gb")):
        pytest.fail("the node must not start")
    assert ("--size s-4vcpu-8gb" in str(caught.value)) == is_restricted


@pytest.mark.parametrize(("memory_mib", "size"), [(4096, "s-2vcpu-4gb"), (8192, "s-4vcpu-8gb")])
def test_the_default_size_fits_the_experiment(tmp_path, cloud, memory_mib, size):
    with open_node(make(tmp_path, memory_mib=memory_mib)):
        assert cloud.resources["droplets"]["104"]["size_slug"] == size


def test_background_jobs_are_stopped_after_cloud_init(tmp_path, cloud, monkeypatch):
    # DigitalOcean's Ubuntu 24.04 image finishes with status 2 (digitalocean/marketplace-partners#186).
    monkeypatch.setattr(Machine, "cloud_init", 2)
    with open_node(make(tmp_path)) as node:
        node.set_up()
        wait, stop = node.host.commands[-2:]
    assert wait[:3] == ("cloud-init", "status", "--wait")
    assert stop[:2] == ("systemctl", "stop")
    assert {"*.timer", "snapd.socket", "snapd.service"} <= set(stop)
    assert not any("snapd" in body.get("user_data", "") for *_, body in cloud.calls)


def test_the_droplet_name_is_a_valid_host_name(tmp_path, cloud):
    cell = "k3s-v1.37.1+PodLevelResourcesFixKubeletQOSClass=false"
    with make(tmp_path).node(cell, expires_s=time.time() + 3600, files={}, keep=lambda: False):
        assert len(cloud.resources["droplets"]["104"]["name"]) <= 63


def test_a_droplet_that_failed_before_ssh_worked_is_deleted(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(droplet, "user_data", lambda *_: 1 / 0)
    with pytest.raises(ZeroDivisionError), open_node(make(tmp_path), keep=True):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


@pytest.mark.parametrize("keep", [True, False])
def test_a_droplet_whose_first_boot_failed_is_kept_on_request(tmp_path, cloud, monkeypatch, keep):
    monkeypatch.setattr(Machine, "cloud_init", 1)
    with open_node(make(tmp_path), keep=keep) as node, pytest.raises(NodeError, match=r"^cloud-init failed"):
        node.set_up()
    assert is_empty(cloud) is not keep


def test_a_kept_droplet_that_was_deleted_elsewhere_is_left_over(tmp_path, cloud, monkeypatch):
    provider = make(tmp_path)
    with open_node(provider, keep=True) as node:
        pass
    monkeypatch.setattr(resources, "LAG_S", 0)
    assert [record.is_left_over for record in provider.list_nodes()] == [False]
    cloud.resources["droplets"].clear()
    assert [record.is_left_over for record in provider.list_nodes()] == [True]
    provider.delete_node(node.id)
    assert is_empty(cloud)


def test_the_connection_is_closed_if_the_first_command_fails(tmp_path, cloud, monkeypatch):
    used = []

    def fail(machine, command):
        used.append(machine)
        raise NodeError("no answer")

    monkeypatch.setattr(Machine, "run", fail)
    with pytest.raises(NodeError, match="no answer"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert [machine.is_closed for machine in used] == [True]
    assert is_empty(cloud)


def test_an_ssh_timeout_points_to_the_firewall(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(Machine, "answers", False)
    with pytest.raises(NodeError, match=r"allows only 198\.51\.100\.4/32.*--allow-from"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "settings",
    [
        {"lost_responses": {"tags"}},
        {"lost_responses": {"firewalls"}},
        {"lost_responses": {"account/keys"}},
        {"lost_responses": {"droplets"}, "lag": 5},
        {"lost_responses": {"droplets"}, "lag": 5, "create_delay": 10},
        {"interrupt_at": "droplets", "lag": 5},
        {"errors": {("POST", "droplets"): [422]}},
    ],
    ids=str,
)
def test_a_resource_whose_creation_response_was_lost_is_found_and_deleted(tmp_path, cloud, settings):
    # A shell's background jobs ignore SIGINT.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    vars(cloud).update(settings)
    with pytest.raises((NodeError, KeyboardInterrupt)), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


def test_a_lost_gpu_droplet_is_found_and_deleted(tmp_path, cloud):
    cloud.lost_responses = {"droplets"}
    with pytest.raises(NodeError), open_node(make(tmp_path, size="gpu-h100x1-80gb", region="nyc2")):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


def test_the_wait_for_a_droplet_after_a_server_error_is_bounded(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(resources, "LAG_S", 0.1)
    cloud.errors = {("POST", "droplets"): [500]}
    with pytest.raises(NodeError, match="as planned"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


@pytest.mark.matrix
@pytest.mark.parametrize(
    "settings",
    [
        {"lag": 5},
        {"delete_delay": 5},
        {"errors": {("DELETE", "droplets/104"): [422, 422, 503, 429]}},
        {"errors": {("POST", "droplets"): [429, 429]}},
    ],
    ids=str,
)
def test_deletion_is_retried_until_the_droplet_is_gone(tmp_path, cloud, settings):
    vars(cloud).update(settings)
    with open_node(make(tmp_path)) as node:
        (name,) = list_names(cloud.resources["droplets"])
        assert node.id in name
    assert is_empty(cloud)
    assert not any(cloud.errors.values())


def test_a_failed_deletion_is_reported_and_down_completes_it(tmp_path, cloud, monkeypatch):
    monkeypatch.setattr(resources, "DELETE_S", 0)
    cloud.errors = {("DELETE", "droplets/104"): [422]}
    provider = make(tmp_path)
    with pytest.raises(CleanupError, match=r"droplet 104: .*cost money.*lab down v1-36-5"), open_node(provider) as node:
        pass
    assert all(cloud.resources.values()), "the droplet keeps its firewall"
    assert [(record.id, record.is_left_over) for record in provider.list_nodes()] == [(node.id, True)]
    monkeypatch.setattr(resources, "DELETE_S", 60)
    provider.delete_node(node.id)
    assert is_empty(cloud)
    with pytest.raises(UsageError):
        provider.delete_node(node.id)


def add_droplet(cloud, name, tags):
    cloud.answer("POST", "droplets", {}, {"name": name, "tags": tags, "size": "s-2vcpu-4gb"})


@pytest.mark.matrix
@pytest.mark.parametrize("command", ["run", "down", "gc"])
def test_every_droplet_with_the_nodes_tag_is_deleted_before_the_firewall(tmp_path, cloud, monkeypatch, command):
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    firewalls = []
    cloud.on_droplet_deleted = lambda _: firewalls.extend(cloud.resources["firewalls"])
    with open_node(make(tmp_path), expires_s=time.time() - 5, keep=command != "run") as node:
        (tag,) = cloud.resources["tags"]
        add_droplet(cloud, tag, [tag])
        add_droplet(cloud, "renamed", [tag])
        add_droplet(cloud, "web", [f"{tag}-copy"])
    if command != "run":
        assert main(["down", node.id] if command == "down" else ["gc"]) == 0
    assert {path: list_names(by_id) for path, by_id in cloud.resources.items() if by_id} == {"droplets": ["web"]}
    assert firewalls == [FIREWALL_ID] * 3


@pytest.mark.matrix
@pytest.mark.parametrize(
    ("request_", "named", "left"),
    [
        (("DELETE", "droplets/104"), "droplet 104", ["104"]),
        (("DELETE", "droplets/105"), "droplet 105", ["105"]),
        (("GET", "droplets"), r"droplet nlab-\S+", ["105"]),
    ],
    ids=["own", "second", "list"],
)
def test_a_request_that_keeps_failing_stops_no_other_deletion(tmp_path, cloud, monkeypatch, request_, named, left):
    Clock.install(monkeypatch)
    monkeypatch.setattr(resources, "DELETE_S", 10 * resources.POLL_S)
    provider = make(tmp_path)
    with open_node(provider, keep=True) as node:
        (tag,) = cloud.resources["tags"]
        add_droplet(cloud, tag, [tag])
    cloud.errors = {request_: [422] * 100}
    with pytest.raises(CleanupError, match=f"resources: {named}: .*cost money"):
        provider.delete_node(node.id)
    assert list(cloud.resources["droplets"]) == left
    assert all(cloud.resources.values())


def test_an_undisturbed_teardown_waits_only_for_the_droplets_deletion(tmp_path, cloud, monkeypatch):
    clock = Clock.install(monkeypatch)
    cloud.delete_delay = 0
    with open_node(make(tmp_path)):
        start_s = clock.slept_s
    assert clock.slept_s - start_s == pytest.approx(resources.POLL_S)


def test_the_search_for_a_droplet_starts_when_its_request_has_failed(tmp_path, cloud, monkeypatch):
    clock = Clock.install(monkeypatch)
    cloud.lost_responses = {"droplets"}
    cloud.on_droplet_created = lambda *_: clock.sleep(resources.LAG_S + 1)
    with pytest.raises(NodeError, match="POST droplets"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


def test_a_node_that_cannot_be_looked_up_for_its_deletion_is_named(tmp_path, cloud):
    cloud.errors = {("GET", "tags"): [422]}
    with pytest.raises(CleanupError, match="could not delete web: "):
        make(tmp_path).delete_node("web")


def test_a_creation_that_could_not_connect_is_repeated(cloud, monkeypatch):
    Clock.install(monkeypatch)
    refusals = [ConnectionRefusedError()] * 2
    connect = connection.create_connection

    def refuse_at_first(*args, **options):
        if refusals:
            raise refusals.pop()
        return connect(*args, **options)

    monkeypatch.setattr(connection, "create_connection", refuse_at_first)
    digitalocean_api.Client(TOKEN).create("tags", "tag", name="web")
    assert (refusals, len(cloud.calls)) == ([], 1)


@pytest.mark.parametrize("scope", ["tag:create", "firewall:create", "ssh_key:create", "droplet:create"])
def test_a_token_without_a_create_scope_leaves_no_resources(tmp_path, cloud, scope):
    cloud.missing_scopes = {scope}
    with pytest.raises(NodeError, match=r"POST .*not authorized"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)


def test_no_droplet_is_created_with_a_token_that_cannot_delete_it(tmp_path, cloud):
    cloud.missing_scopes = {"droplet:delete"}
    with pytest.raises(NodeError, match=r"DELETE droplets: .*not authorized"), open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    assert is_empty(cloud)
    requests = [(method, path) for method, path, _ in cloud.calls]
    assert requests == [("GET", "sizes"), ("DELETE", "droplets")], "nothing is created, or searched for in the cleanup"


def test_a_cleanup_error_is_reported_after_the_original_error(tmp_path, cloud):
    cloud.missing_scopes = {"droplet:create", "firewall:delete", "tag:delete"}
    with pytest.raises(CleanupError) as caught, open_node(make(tmp_path)):
        pytest.fail("the node must not start")
    first, second = str(caught.value).splitlines()
    assert "POST droplets" in first
    assert f"firewall {FIREWALL_ID}" in second
    assert "tag nlab-v1-36-5" in second
    assert "money" not in second


def test_only_expired_resources_of_the_lab_are_garbage(tmp_path, cloud):
    cloud.answer("POST", "tags", {}, {"name": "production"})
    others = {"name": "web", "tags": ["production"], "size": "s-2vcpu-4gb"}
    cloud.answer("POST", "droplets", {}, others)
    with open_node(make(tmp_path / "a"), keep=True) as recent:
        pass
    with open_node(make(tmp_path / "a"), expires_s=time.time() - 5, keep=True) as old:
        pass
    # Another machine finds it as well.
    provider = make(tmp_path / "b")
    assert {record.id: record.is_left_over for record in provider.list_nodes()} == {old.id: True, recent.id: False}
    provider.delete_node(old.id)
    for path, by_id in cloud.resources.items():
        assert not any(old.id in name for name in list_names(by_id)), path
        assert any(recent.id in name for name in list_names(by_id)), f"the neighbour lost its {path}"
    provider.delete_node(recent.id)
    remaining = {path: list_names(by_id) for path, by_id in cloud.resources.items() if by_id}
    assert remaining == {"tags": ["production"], "droplets": ["web"]}


@pytest.mark.parametrize("scope", ["firewall:delete", "ssh_key:delete"])
def test_another_machine_finds_a_leftover_that_has_no_tag(tmp_path, cloud, scope):
    cloud.missing_scopes = {scope}
    with pytest.raises(CleanupError), open_node(make(tmp_path / "a")) as node:
        pass
    cloud.missing_scopes = set()
    provider = make(tmp_path / "b")
    assert [record.id for record in provider.list_nodes()] == [node.id]
    provider.delete_node(node.id)
    assert is_empty(cloud)


def test_resources_of_a_dead_local_run_are_leftovers_immediately(tmp_path, cloud, monkeypatch):
    provider = make(tmp_path)
    with open_node(provider, keep=True) as node:
        assert [record.is_left_over for record in provider.list_nodes()] == [False]
    # The state after kill -9: the folder is neither locked nor marked as kept.
    (tmp_path / "droplets" / node.id / "kept-until").unlink()
    assert [record.is_left_over for record in provider.list_nodes()] == [True]
    monkeypatch.delenv("DIGITALOCEAN_TOKEN")
    (leftover,) = provider.list_nodes()
    assert "DIGITALOCEAN_TOKEN is not set" in leftover.state


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({"size": "s-9"}, "unknown size, or not available to this account; suitable sizes in fra1: s-2vcpu-4gb, s-4"),
        ({"size": "g-8vcpu-32gb"}, "in nyc1"),
        ({"region": "mars1"}, "in fra1; suitable sizes in mars1: none"),
        ({"memory_mib": 9000}, "needs 2 CPUs and 9000 MiB.*in fra1: g-4vcpu-16gb;"),
        ({"allow_from": "0.0.0.0/0"}, "too wide"),
        ({"allow_from": "home"}, "use an IPv4 address or a CIDR"),
    ],
    ids=str,
)
def test_invalid_options_are_reported_before_anything_is_created(tmp_path, cloud, options, expected):
    with pytest.raises(UsageError, match=expected):
        make(tmp_path, **options).require_ready()
    assert is_empty(cloud)


def test_the_firewall_can_allow_an_address_range(tmp_path, cloud):
    with open_node(make(tmp_path, allow_from="198.51.100.4/24")):
        (firewall,) = cloud.resources["firewalls"].values()
        assert firewall["inbound_rules"][0]["sources"] == {"addresses": ["198.51.100.0/24"]}


def test_the_droplet_limit_is_reported_before_anything_is_created(tmp_path, cloud):
    make(tmp_path).require_ready()
    cloud.limit = 0
    with pytest.raises(UsageError, match=r"droplet limit \(0 of 0\)"):
        make(tmp_path).require_ready()
    # Without the account:read scope, the limit is unknown.
    cloud.missing_scopes = {"account:read"}
    make(tmp_path).require_ready()


@pytest.mark.parametrize(("token", "expected"), [("", "set DIGITALOCEAN_TOKEN"), ("another", "Unable to authenticate")])
def test_an_invalid_token_is_reported_immediately(tmp_path, cloud, monkeypatch, token, expected):
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", token)
    monkeypatch.delenv("DIGITALOCEAN_ACCESS_TOKEN", raising=False)
    with pytest.raises(LabError, match=expected):
        make(tmp_path).require_ready()


def test_the_labs_token_variable_takes_precedence(monkeypatch):
    monkeypatch.setenv("DIGITALOCEAN_END_POINT", "http://127.0.0.1:2/v2/")
    assert digitalocean_api.end_point() == "http://127.0.0.1:2/v2/"
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "http://127.0.0.1:1/v2")
    assert digitalocean_api.end_point() == "http://127.0.0.1:1/v2/"
    monkeypatch.setenv("LAB_DIGITALOCEAN_API", "127.0.0.1:1")
    with pytest.raises(UsageError, match="LAB_DIGITALOCEAN_API=127"):
        digitalocean_api.end_point()


def test_similar_resource_names_are_not_treated_as_the_labs():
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


@pytest.mark.matrix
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
    with interrupt_on_signal(), open_node(provider):
        monkeypatch.setattr(digitalocean_api.Client, "delete", delete_after_signals)
    assert is_empty(cloud)


@pytest.mark.parametrize("page", [b"<html>Sign in</html>", b"", b"[]", b"{}"])
def test_an_unexpected_response_is_not_an_empty_account(tmp_path, cloud, monkeypatch, capsys, page):
    monkeypatch.setenv("LAB_CACHE", str(tmp_path))
    cloud.proxy_page = page
    for argv in (["nodes"], ["gc"], ["down", "web"]):
        assert main(argv) == NodeError.exit_code
        out, err = capsys.readouterr()
        assert out == ""
        assert "GET tags: expected" in err
    with pytest.raises(NodeError, match="POST tags: expected"):
        digitalocean_api.Client(TOKEN).create("tags", "tag", name="web")


def test_all_pages_come_from_the_configured_endpoint(cloud):
    cloud.lag = 0
    tags = [f"tag-{number}" for number in range(450)]
    for tag in tags:
        cloud.answer("POST", "tags", {}, {"name": tag})
    assert [tag["name"] for tag in digitalocean_api.Client(TOKEN).all("tags", "tags")] == tags


def test_netrc_does_not_replace_the_token(tmp_path, cloud, monkeypatch):
    cloud.lag = 0
    (tmp_path / "netrc").write_text("default login me password other\n")
    monkeypatch.setenv("NETRC", str(tmp_path / "netrc"))
    client = digitalocean_api.Client(TOKEN)
    assert client.create("tags", "tag", name="web") == client.find("tags/web", "tag")


def test_requests_time_out(monkeypatch):
    monkeypatch.setattr(digitalocean_api, "CREATE_REQUEST_S", 0.02)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", f"http://127.0.0.1:{listener.getsockname()[1]}/v2/")
        client = digitalocean_api.Client(TOKEN, timeout_s=0.01, retries=0)
        with pytest.raises(NodeError, match=r"timeout=0\.01"):
            client.all("tags", "tags")
        with pytest.raises(NodeError, match=r"timeout=0\.02"):
            client.create("tags", "tag", name="web")
