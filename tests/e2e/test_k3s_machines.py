"""Whole runs with the fake k3s from a simulated Mac: on droplets of the mock API, and on an SSH host."""

import math
import time
from contextlib import ExitStack

import pytest

from lab.nodes.contract import NodeOptions
from lab.nodes.host import put_texts
from lab.nodes.local import kernel
from lab.nodes.local import provider as local
from tests.conftest import require_version
from tests.e2e import bad_link
from tests.e2e.cloud_image import build_cloud_image
from tests.e2e.fake_control_plane import ControlPlane
from tests.e2e.k3s_runs import AFFECTED, FIXED, collect_verdicts, k3s_artifacts, pytestmark, releases, run  # noqa: F401
from tests.e2e.machines import FILL_CACHE_EVERY_MINUTE, BootingCloud
from tests.helpers.link import linking
from tests.helpers.own_core import confine
from tests.helpers.platforms import run_lab
from tests.nodes.cloud import TOKEN, serving

FIVE_STAGES = {"class", "kernel", "quota", "cpu", "eviction"}


def test_an_ssh_host_survives_an_outage_and_one_that_does_not_end_is_explained(
    run, cache, artifacts, k3s_artifacts, releases, tmp_path, request
):
    control_plane = ControlPlane(tmp_path / "control-plane", releases, FIXED)
    request.addfinalizer(control_plane.close)
    texts, binaries = control_plane.list_files()
    provider = local.LocalProvider(cache, artifacts, NodeOptions(), print)
    with (
        provider.node("own-host", expires_s=time.time() + 3600, files=binaries, keep=lambda: False) as node,
        linking(node.host.address.port) as link,
    ):
        put_texts(node.host, texts)
        address = node.host.address
        (tmp_path / ".ssh").mkdir()
        known_hosts = address.known_hosts.read_text().replace(f":{address.port} ", f":{link.port} ")
        (tmp_path / ".ssh" / "known_hosts").write_text(known_hosts)
        host = ("--host", f"root@{address.host}:{link.port}", "--identity", str(address.identity))
        flags = ("--versions", FIXED, "--quick", "--stages", "quota", *host)

        bad_link.inject([bad_link.plan_outage("create -f", 0)], link, control_plane)
        assert set(collect_verdicts(run(*flags), FIXED).values()) == {"HELD"}

        bad_link.inject([bad_link.plan_outage("create -f", 0, math.inf)], link, control_plane)
        folders = ("--artifacts", k3s_artifacts, "--results", tmp_path / "results")
        errors = run_lab("mac", "run", *folders, *flags, code=6)
    assert "reconnecting (quota" in errors
    assert "was lost during the quota stage, and had not returned after 5 minutes" in errors
    assert "ssh-add" not in errors
    assert "sh -c" not in errors


@pytest.fixture
def account(cache, artifacts, releases, tmp_path, monkeypatch):
    """The mock account, selected by a token. It must be empty after the test."""
    cloud = BootingCloud(tmp_path, build_cloud_image(cache), kernel.ensure(cache, artifacts, print), releases)
    monkeypatch.setenv("LAB_TEST_SSH_PORTS", str(cloud.ports))
    monkeypatch.setenv("DIGITALOCEAN_TOKEN", TOKEN)
    try:
        with serving(cloud) as url:
            monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
            yield cloud
    finally:
        cloud.stop_all()
    assert not cloud.crashes, "\n".join(cloud.crashes)
    assert not any(cloud.resources.values())
    assert cloud.against_description == []


def test_a_quick_droplet_run_measures_all_five_stages_while_its_page_cache_keeps_filling(account, run):
    account.vendor_data += FILL_CACHE_EVERY_MINUTE
    measure_five_stages_with_resets(account, run)


def test_a_quick_droplet_run_survives_an_outage_in_both_cpu_and_eviction(account, run):
    account.faults += [bad_link.plan_outage("cpu-emp", 7), bad_link.plan_outage("evict-be", 52)]
    measure_five_stages_with_resets(account, run)


def measure_five_stages_with_resets(account, run):
    account.faults += bad_link.plan_resets(seed=1)
    account.on_link = bad_link.reset_twice_during_the_upload
    flags = "--quick", "--stages", ",".join(FIVE_STAGES), "--allow-from", "127.0.0.1", "--max-cost", "1"
    with ExitStack() as stack:
        account.on_boot = lambda machine_pid: stack.enter_context(confine(machine_pid))
        readings = run("--versions", FIXED, *flags, code=(0, 3))

    assert account.links[0].resets == 12
    assert {reading.stage for reading in readings} == FIVE_STAGES
    verdicts = collect_verdicts(readings, FIXED)
    # Other work on this machine can invalidate the short CPU windows.
    assert verdicts.pop("cpu-equal") in ("HELD", "MISSED", "UNKNOWN")
    assert set(verdicts.values()) == {"HELD"}
    assert [reading.problem for reading in readings] == [""] * 5


def test_the_full_droplet_run_gives_the_analyses_of_the_article(account, run):
    require_version(AFFECTED)
    # The two droplets share this machine's cores.
    readings = run("--versions", f"{AFFECTED},{FIXED}", "--allow-from", "127.0.0.1", "--parallel", "1")

    affected = collect_verdicts(readings, AFFECTED)
    fixed = collect_verdicts(readings, FIXED)
    assert affected.pop("cpu-starved") in ("HELD", "MISSED"), "the article missed its prediction too"
    assert {*affected.values(), *fixed.values()} == {"HELD"}
    assert affected.keys() >= {"class-empty-block", "kernel-empty-block", "quota-empty-block", "eviction-order"}
    assert fixed.keys() >= {"class-fixed", "kernel-fixed", "quota-fixed", "cpu-equal", "eviction-order"}
    assert len(account.booted) == 2
