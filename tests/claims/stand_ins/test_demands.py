"""The estimate of which pods are crowded out, against a scheduler that places one replica after another."""

from fractions import Fraction

from hypothesis import given
from hypothesis import strategies as st

from lab.claims.stand_ins.demands import Demand, find_crowded

CAPACITY = {"cpu": Fraction(10), "memory": Fraction(10)}
SIZES = st.integers(0, 7).map(Fraction)
WORKLOADS = st.tuples(st.integers(0, 3), st.fixed_dictionaries({"cpu": SIZES, "memory": SIZES}), st.integers(1, 4))


def list_kept_out(replicas):
    """Return the names of the demands with a replica that does not fit when it arrives."""
    free = dict(CAPACITY)
    kept_out = set()
    for demand in replicas:
        if all(quantity <= free[resource] for resource, quantity in demand.usage.items()):
            free = {resource: quantity - demand.usage[resource] for resource, quantity in free.items()}
        else:
            kept_out.add(demand.name)
    return kept_out


@given(st.lists(WORKLOADS, max_size=5), st.data())
def test_no_order_within_a_turn_keeps_out_a_pod_that_is_not_called_crowded(workloads, data):
    demands = [
        Demand(name=str(number), turn=(turn,), usage=usage, replicas=replicas, is_bounded=True)
        for number, (turn, usage, replicas) in enumerate(workloads)
    ]
    shuffled = data.draw(st.permutations([demand for demand in demands for _ in range(demand.replicas)]))

    assert list_kept_out(sorted(shuffled, key=lambda demand: demand.turn)) <= set(find_crowded(demands, CAPACITY))
