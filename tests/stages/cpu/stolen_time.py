"""A simulated node whose hypervisor steals time."""

import json
from collections.abc import Callable
from contextlib import contextmanager
from dataclasses import dataclass, field
from types import SimpleNamespace
from unittest.mock import MagicMock, Mock, patch

from lab.claims.judge import judge
from lab.stages.common.contract import Options
from lab.stages.common.other_work.quiet import WaitBudget
from lab.stages.cpu import stage as cpu
from tests.helpers.captures import EXPERIMENT, cell_of, claims
from tests.stages.cpu.captured_attempts import CTL, EMP, load

VERSION = "v1.37.1"
CAPTURE = load(VERSION)
(EQUAL,) = [claim for claim in claims() if claim.id == "cpu-equal"]


@dataclass(kw_only=True)
class Node:
    """A node on which the pods would get ``cores`` without steal time. ``steal`` gets the number of a window, from 0.

    A kernel that ``charges_steal`` counts stolen time as the usage of the running process.
    """

    steal: Callable[[int], float] = lambda number: 0.0
    cores: tuple[float, float] = (0.6, 0.6)
    cpus: int = 2
    is_local: bool = False
    charges_steal: bool = False
    options: Options = field(default_factory=Options)
    raw: dict[str, str] = field(default_factory=dict)
    lines: list[str] = field(default_factory=list)
    windows: list[str] = field(default_factory=list)

    def collect(self) -> Node:
        self.raw = {name: text for name, text in CAPTURE.items() if not name.startswith(("window-", "controller-"))}
        budget = Mock(spec=WaitBudget, remaining_s=600, total_s=600)
        budget.charge = lambda since_s: setattr(budget, "remaining_s", budget.remaining_s - 60)
        context = Mock(experiment=EXPERIMENT, params=cpu.params(self.options), seed=1, wait_budget=budget)
        context.configure_mock(measure=self._measure, progress=self.lines.append, save=self.raw.__setitem__)
        context.load = SimpleNamespace(snapshots=[], record=record_quiet_machine)
        context.cluster.node.facts = {"vcpus": str(self.cpus)}
        context.cluster.node.local_address = "10.0.2.2" if self.is_local else None
        context.ensure_pods = lambda names, **changes: dict.fromkeys(names, SimpleNamespace(uid="uid"))
        context.get_node_json.return_value = CAPTURE["node.json"]

        def add_pod(name, busy):
            context.kubectl.get_text.return_value = CAPTURE[f"pods-1-{name}.json"]
            return SimpleNamespace(uid="uid", container_id="id")

        context.add_pod = add_pod
        with patch.object(cpu, "displacement", MagicMock()):
            cpu.collect(context)
        return self

    def _measure(self, script, file, *args, timeout_s):
        pod = CTL if CTL in file else EMP
        steal = self.steal(len(self.windows))
        self.windows.append(file)
        records = [json.loads(line) for line in CAPTURE[f"window-1-{pod}-1.jsonl"].splitlines()]
        before, after = (next(record for record in records if record["kind"] == kind) for kind in ("before", "after"))
        target = self.cores[pod == EMP]
        used = {"target-container": target, "target-pod": target}
        used |= {"neighbour-pod": self.cpus - target, "kubepods": self.cpus}
        speed = 1 if self.charges_steal else 1 - steal
        samples = []
        for second in range(cpu.params(self.options)["window_s"] + 1):
            ticks = 100 * self.cpus * second
            stolen = round(ticks * steal)
            samples.append(
                {
                    "kind": "sample",
                    "t": before["t"] + second,
                    "mono": second,
                    "usage_usec": {name: round(cores * speed * second * 1e6) for name, cores in used.items()},
                    "running": {"target": 1, "neighbour": self.cpus},
                    "stat": f"cpu {ticks - stolen} 0 0 0 0 0 0 {stolen} 0 0",
                }
            )
        lines = [records[0], before, *samples, after, records[-1]]
        self.raw[file] = "".join(json.dumps(line) + "\n" for line in lines)
        return self.raw[file], ""

    def judge(self, claim=EQUAL):
        result = judge(cpu.STAGE, cell_of(VERSION), self.raw, [claim])
        assert not result.problem
        return result.judgements[0]

    def list_notes(self):
        return cpu.STAGE.notes(cpu.STAGE.parse(self.raw), {})


@contextmanager
def record_quiet_machine(listener):
    yield [{"wall": wall, "control_plane_s": {}, "node_s": None} for wall in (0, 100)]


def in_turn(*fractions):
    """Return the steal time of the windows in their order. The last value stays."""
    return lambda number: fractions[min(number, len(fractions) - 1)]
