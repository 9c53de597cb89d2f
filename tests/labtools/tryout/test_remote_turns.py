"""`lab try` plans its turns for the droplet or host that it will get."""

import json
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path
from unittest.mock import Mock, patch

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_NODE, EXIT_UNKNOWN, EXIT_USAGE, JSON, NodeError
from lab.nodes import own_host
from lab.nodes.contract import NodeOptions
from lab.nodes.digitalocean.sizes import Catalog
from labtools.tryout import sizing, workflow
from labtools.tryout.planning import PodPlan
from tests.nodes import cloud

DROPLET = "--provider digitalocean --allow-from 127.0.0.1"
SMALL_DROPLET = f"{DROPLET} --size s-2vcpu-4gb"
HOST = "--host root@127.0.0.1"
HOST_OUTPUT = {"uname": "Linux x86_64", "getconf": "2", "sed": "4005000", "stat": "5000000 4096"}


@pytest.fixture(autouse=True)
def machines(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The mock API, and a host with 2 CPUs, 4 GiB of memory and a disk of 20 GB."""
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(own_host, "_connect", lambda address: nullcontext(Mock(run=lambda command: Mock(stdout=""))))
    monkeypatch.setattr(own_host, "_read_output", lambda host, program, *arguments: HOST_OUTPUT.get(program, ""))
    monkeypatch.setattr(own_host.disk, "explain_shortage", Mock(return_value=""))
    with cloud.serving(cloud.Cloud()) as url:
        monkeypatch.setenv("DIGITALOCEAN_TOKEN", cloud.TOKEN)
        monkeypatch.setenv("LAB_DIGITALOCEAN_API", url)
        monkeypatch.setenv("LAB_K3S_MIRROR", url)
        monkeypatch.setenv("LAB_CACHE", str(tmp_path / "cache"))
        yield


def try_pods(flags: str, requests: list[JSON]) -> int:
    pods = []
    for number, request in enumerate(requests):
        spec = {"containers": [{"name": "app", "image": "app:1", "resources": {"requests": request}}]}
        pods.append({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": f"pod-{number}"}, "spec": spec})
    Path("pods.json").write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    return main(["try", "pods.json", "--versions", "v1.37.1", *flags.split()])


def plan(flags: str, requests: list[JSON]) -> tuple[PodPlan, list[int]]:
    """Return a plan that its provider accepts, and the number of pods in each turn. No node starts."""
    with (
        patch.object(sizing, "fit_node", wraps=sizing.fit_node) as fit_node,
        patch.object(workflow, "_require_plan", side_effect=NodeError("planned")) as require_plan,
    ):
        assert try_pods(flags, requests) == EXIT_NODE
    [planned] = require_plan.call_args.args
    [group] = planned.groups
    group.lab.provider.require_ready()
    turns = fit_node.call_args.args[1]
    return planned, list(map(len, turns))


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [SMALL_DROPLET, HOST])
@pytest.mark.parametrize(
    ("each", "lengths"),
    [
        ({"cpu": "1"}, [2, 1]),
        ({"memory": "350Mi"}, [2, 1]),
        ({"memory": "1500Mi"}, [1, 1, 1]),
        ({"ephemeral-storage": "8Gi"}, [2, 1]),
    ],
)
def test_a_small_machine_gets_more_turns(flags: str, each: JSON, lengths: list[int]) -> None:
    _, turns = plan(flags, [each] * 3)
    assert turns == lengths


def test_a_large_host_gets_one_turn(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setitem(HOST_OUTPUT, "getconf", "16")
    _, turns = plan(HOST, [{"cpu": "4"}] * 4)
    assert turns == [4]


@pytest.mark.parametrize(("pods", "vcpus", "lengths"), [(2, "2", [2]), (5, "4", [4, 1])])
def test_the_default_droplet_grows_with_the_pods(pods: int, vcpus: str, lengths: list[int]) -> None:
    planned, turns = plan(DROPLET, [{"cpu": "1"}] * pods)
    assert turns == lengths
    assert planned.groups[0].lab.provider.describe_node()["vcpus"] == vcpus


def test_an_account_may_lack_the_larger_default() -> None:
    small = cloud.size("s-2vcpu-4gb", 2, 4096, 0.036)
    assert Catalog([small], "fra1", NodeOptions()).find_largest(None) == small


@pytest.mark.parametrize("flags", [SMALL_DROPLET, HOST])
@pytest.mark.parametrize(("large", "reason"), [({"cpu": "3"}, "3 CPUs, but"), ({"memory": "4Gi"}, "4096 MiB")])
def test_a_pod_that_exceeds_the_machine_is_named_and_the_others_run(flags: str, large: JSON, reason: str) -> None:
    planned, turns = plan(flags, [large, {"cpu": "2"}])
    [pod] = planned.unmeasured
    assert (turns, pod.code) == ([1], EXIT_UNKNOWN)
    assert reason in pod.reason


def test_a_small_droplet_takes_a_pod_of_more_than_half_its_memory() -> None:
    planned, turns = plan(SMALL_DROPLET, [{"memory": "2500Mi"}])
    assert turns == [1]
    assert not planned.unmeasured


def test_an_unknown_size_is_invalid_input(capfd: pytest.CaptureFixture[str]) -> None:
    assert try_pods(f"{DROPLET} --size huge", [{}]) == EXIT_USAGE
    assert "cloud: --size huge: unknown size" in capfd.readouterr().err


def test_no_droplet_is_rented_if_no_pod_fits_it(capfd: pytest.CaptureFixture[str]) -> None:
    with patch.object(workflow, "run_groups", side_effect=NodeError("rented")):
        assert try_pods(SMALL_DROPLET, [{"cpu": "3"}, {"memory": "4Gi"}]) == EXIT_USAGE
    assert "3 CPUs, but" in capfd.readouterr().err
