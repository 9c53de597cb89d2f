"""The steal time of the machine that runs a local node is the hypervisor's, and not other work."""

import pytest

from lab.parsers.starvation import LOAD_FILE, PROVIDER, Waits
from tests.helpers.load import format_load


@pytest.mark.parametrize(
    ("other_ticks", "stolen_ticks", "ending"),
    [(0, 120, "because of CPU steal time"), (150, 30, "while other work on this machine used 1.5 cores")],
)
def test_the_larger_cause_is_named(other_ticks, stolen_ticks, ending):
    records = []
    for second in range(11):
        stat = f"cpu {(20 + other_ticks) * second} 0 0 0 0 0 0 {stolen_ticks * second}"
        counters = {"ran_s": 0.2 * second, "waited_s": 0.6 * second, "own_s": 0.2 * second}
        records.append({"kind": "machine", "t": second, "stat": stat, **counters})

    starvation = Waits.from_raw({LOAD_FILE: format_load(records)}).find_outside(0, 10)

    assert starvation.describe().endswith(ending)


@pytest.mark.parametrize(("provider", "advice"), [("digitalocean", "--size"), ("host", "SSH host")])
def test_the_advice_names_a_remote_node_that_was_starved(provider, advice):
    records = []
    for second in range(11):
        stat = f"cpu {40 * second} 0 0 0 0 0 0 {160 * second}"
        records.append({"kind": "node", "t": second, "stat": stat, "cpus": 2, "pods": {}, "services_usec": None})

    starvation = Waits.from_raw({LOAD_FILE: format_load(records), PROVIDER: provider}).find_outside(0, 10)

    assert advice in starvation.advise()
