"""How `lab try` divides pods into turns, and which node they get."""

import json
from fractions import Fraction

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import UsageError
from lab.nodes.contract import MachineSize
from labtools.tryout import sizing
from labtools.tryout.sizing import ANY, Size
from labtools.tryout.turns import Room, divide, plan_remote_turns, plan_turns
from tests.labtools.manifests import parse_workloads

AMOUNTS = st.fractions(0, 10, max_denominator=10)
REQUESTS = st.lists(st.builds(Room, AMOUNTS, AMOUNTS, st.just(1), AMOUNTS), max_size=30)
ROOMS = st.builds(Room, AMOUNTS, AMOUNTS, st.integers(1, 8), AMOUNTS)


def make_pods(*requests):
    containers = [{"name": "app", "resources": {"requests": request}} for request in requests]
    pods = [{"apiVersion": "v1", "kind": "Pod", "spec": {"containers": [container]}} for container in containers]
    return parse_workloads(json.dumps(pods), "pods.json")


def fit_together(requests, room):
    return all(sum(amounts) <= most for *amounts, most in zip(*requests, room, strict=True))


@given(REQUESTS, ROOMS)
def test_every_pod_has_one_turn_that_holds_it_and_no_turn_is_needless(requests, room):
    turns = divide(requests, room)

    assert sorted(index for turn in turns for index in turn) == list(range(len(requests)))
    for number, turn in enumerate(turns):
        turn_requests = [requests[index] for index in turn]
        assert turn == sorted(turn)
        assert len(turn_requests) == 1 or fit_together(turn_requests, room)
        for earlier in turns[:number]:
            assert not fit_together([*turn_requests, *(requests[index] for index in earlier)], room)


@given(REQUESTS.filter(bool))
def test_pods_that_fit_exactly_have_one_turn(requests):
    room = Room(*(sum(amounts, Fraction(0)) for amounts in zip(*requests, strict=True)))
    assert len(divide(requests, room)) == 1


@pytest.mark.parametrize(
    ("requests", "chosen", "most_cpus", "lengths"),
    [
        ([{"cpu": 2}] * 4, ANY, 8, [4]),
        ([{"cpu": 2}] * 5, ANY, 8, [1] * 5),
        ([{"cpu": 2}] * 5, ANY, None, [5]),
        ([{"cpu": 6}, *[{"cpu": 2}] * 3], ANY, 8, [1, 3]),
        ([{}] * 50, ANY, 8, [50]),
        ([{}] * 51, ANY, 8, [15, 15, 15, 6]),
        ([{}] * 111, ANY, None, [110, 1]),
        ([{"ephemeral-storage": "3Gi"}] * 3, ANY, 8, [2, 1]),
        ([{"cpu": 1}] * 3, Size(cpus=2), 8, [2, 1]),
        ([{"memory": "300Mi"}] * 3, Size(memory_mib=1024), 8, [2, 1]),
        ([{"cpu": 64}, {"cpu": 1}], Size(cpus=1), 8, [2]),
    ],
)
def test_turns_begin_where_a_node_ends(requests, chosen, most_cpus, lengths):
    turns = plan_turns(make_pods(*requests), chosen, most_cpus)
    assert list(map(len, turns)) == lengths


def test_many_small_pods_fit_a_default_droplet():
    droplet = MachineSize(vcpus=4, memory_mib=8192, disk_mib=160 * 1024)
    turns = plan_remote_turns(make_pods(*[{"cpu": "250m", "memory": "512Mi"}] * 40), droplet)
    size = sizing.find_largest([sizing.size_node(turn, None) for turn in turns])
    assert (len(turns), size.cpus <= 4, size.memory_mib <= 8192) == (5, True, True)


def test_pods_that_must_run_together_get_advice():
    with pytest.raises(UsageError, match=r"5 pods together request 10 CPUs.*-n or --exclude"):
        sizing.size_node(make_pods(*[{"cpu": 2}] * 5), 8)
