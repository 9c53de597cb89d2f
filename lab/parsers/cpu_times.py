"""The ``cpu`` line of /proc/stat, of a node or of this machine."""

from dataclasses import dataclass

TICKS = 100
"""Clock ticks per second in /proc/stat (USER_HZ) on x86-64 and ARM."""

# Positions among the states of a line, which go from user to steal.
IDLE = 3
IOWAIT = 4
STEAL = 7


@dataclass(frozen=True, slots=True, kw_only=True)
class CpuTimes:
    """How all CPUs together spent a period. ``stolen_s`` is the time that a hypervisor withheld."""

    working_s: float
    idle_s: float
    stolen_s: float

    @property
    def total_s(self) -> float:
        """The length of the period, multiplied by the number of CPUs."""
        return self.working_s + self.idle_s + self.stolen_s


def subtract_cpu_times(first: str, last: str) -> CpuTimes:
    begin = [int(ticks) for ticks in first.split()[1:9]]
    end = [int(ticks) for ticks in last.split()[1:9]]
    spent = [after - before for before, after in zip(begin, end, strict=True)]
    idle = spent[IDLE] + spent[IOWAIT]
    working = sum(spent) - idle - spent[STEAL]
    return CpuTimes(working_s=working / TICKS, idle_s=idle / TICKS, stolen_s=spent[STEAL] / TICKS)
