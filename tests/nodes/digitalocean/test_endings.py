"""Every ending of a run on the mock API says what became of its droplets."""

import json
import os
import signal
import subprocess
import sys
from decimal import Decimal

import psutil
import pytest

from lab.core.rentals import Rental, RentalState, compute_charge, describe_rentals
from lab.nodes.digitalocean.provider import make_rental
from tests.conftest import ROOT
from tests.nodes.cloud import TOKEN, Cloud, serving

ONE_DELETED = "Deleted 1 droplet and its firewall. Cost: about $0.01."
UNCONFIRMED = "The cleanup of 1 droplet is not confirmed. Billing may continue: run `lab gc`."


@pytest.fixture
def cloud():
    return Cloud()


@pytest.fixture
def run(cloud, tmp_path):
    """A function that runs the lab, and returns its exit code, its output and the last lines of its errors."""
    for version in ("v1.34.12", "v1.37.1"):
        (tmp_path / f"k3s-{version}+k3s1-linux-amd64").write_text("k3s")

    def run_lab(*flags, on_created=lambda process: None):
        argv = [sys.executable, "-m", "tests.e2e.replayed_droplets", "run", "--versions", "1.37", "--stage", "class"]
        argv += ["--quick", "--quiet", "--results", str(tmp_path / "results"), *flags]
        env = os.environ | {"DIGITALOCEAN_TOKEN": TOKEN, "LAB_DIGITALOCEAN_API": api}
        env |= {"LAB_ARTIFACTS": str(tmp_path), "LAB_CACHE": str(tmp_path / "cache")}
        # A background job inherits an ignored SIGINT.
        argv = ["env", "--default-signal=INT", *argv]
        process = subprocess.Popen(argv, cwd=ROOT, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        cloud.on_droplet_created = lambda *_: on_created(process)
        output, errors = process.communicate(timeout=120)
        return process.returncode, output, errors.splitlines()[-6:]

    with serving(cloud) as api:
        yield run_lab


@pytest.mark.exhaustive
def test_a_finished_run_sums_its_droplets_outside_the_json(run, cloud):
    code, output, ending = run("--versions", "1.34", "--json")

    assert code == 0
    assert json.loads(output)
    assert "Deleted 2 droplets and their firewalls. Cost: about $0.02." in ending
    assert not any(cloud.resources.values())


@pytest.mark.matrix
@pytest.mark.parametrize("number", [signal.SIGINT, signal.SIGTERM])
def test_a_stopped_run_confirms_the_deletion(run, cloud, number):
    code, _, ending = run(on_created=lambda process: process.send_signal(number))

    assert code == 130
    assert ONE_DELETED in ending
    assert not any(cloud.resources.values())


@pytest.mark.exhaustive
def test_a_failed_boot_confirms_the_deletion(run, cloud):
    cloud.errors["GET", "droplets/104"] = [400]

    code, _, ending = run()

    assert code == 5
    assert ONE_DELETED in ending


@pytest.mark.exhaustive
def test_a_refused_droplet_costs_nothing(run):
    _, _, ending = run("--size", "g-2vcpu-8gb")

    assert "No droplet was created, so nothing is billed." in ending


@pytest.mark.matrix
@pytest.mark.parametrize("scope", ["droplet:delete", "firewall:delete"])
def test_a_failed_cleanup_is_no_deletion(run, cloud, scope):
    code, _, ending = run(on_created=lambda _: cloud.missing_scopes.add(scope))

    assert code == 6
    assert UNCONFIRMED in ending
    assert ONE_DELETED not in ending


@pytest.mark.exhaustive
def test_a_killed_cell_is_no_deletion(run):
    def kill_cell(process):
        for child in psutil.Process(process.pid).children():
            if "--multiprocessing-fork" in child.cmdline():
                child.kill()

    _, _, ending = run(on_created=kill_cell)

    assert UNCONFIRMED in ending
    assert ONE_DELETED not in ending


def test_each_ending_is_counted_apart():
    rentals = [make_rental(state) for state in RentalState if state is not RentalState.DELETED]
    rentals.append(make_rental(RentalState.DELETED, Decimal("0.01")))

    kept = "Kept 1 droplet. Billing continues until you run `lab down`."
    assert describe_rentals(rentals) == [ONE_DELETED, kept, UNCONFIRMED]
    assert describe_rentals([]) == []


@pytest.mark.parametrize(
    ("price", "seconds", "dollars"), [("0.036", 300, "0.01"), ("0.036", 7200, "0.072"), ("3", 1, "0.05")]
)
def test_a_droplet_is_billed_by_the_second_with_two_minimums(price, seconds, dollars):
    assert compute_charge(Decimal(price), seconds) == Decimal(dollars)


def test_the_nodes_of_another_cloud_are_no_droplets():
    rental = Rental(RentalState.DELETED, Decimal("0.01"), noun="server")
    assert describe_rentals([rental] * 2) == ["Deleted 2 servers. Cost: about $0.02."]
