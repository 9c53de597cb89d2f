"""Divide pods that only sleep into turns, if they do not fit on one node together."""

from collections.abc import Sequence
from fractions import Fraction
from typing import NamedTuple

from lab.manifest.workloads import Workload
from lab.nodes.contract import MachineSize
from lab.nodes.local.machine import MAX_GUEST_CPUS
from labtools.tryout import sizing
from labtools.tryout.sizing import Size

KUBELET_MAX_PODS = 110
USER_MODE_MAX_PODS = 50
"""User-Mode Linux starts this many well within the lab's time limit, also next to a second node."""
USER_MODE_TURN_PODS = 15
"""The pods of a turn must also be deleted in time, and 50 take almost half of that limit."""
SMALL_NODE = Size(cpus=2, memory_mib=16384)
"""A local node for turns. Under User-Mode Linux, more CPUs cost more time than the turns that they save."""
LOCAL_STORAGE_MIB = 7900
"""The allocatable ephemeral storage of a local node is 7963 MiB."""
ALLOCATABLE_DISK = Fraction(7, 8)
"""The share of a remote disk that pods may request. The file system and the eviction threshold take the rest."""


class Room(NamedTuple):
    """What pods request, or what a node has for them."""

    cpus: Fraction
    memory_mib: Fraction
    pods: int = 1
    storage_mib: Fraction = Fraction(0)

    def subtract(self, request: Room) -> Room:
        return Room(
            cpus=self.cpus - request.cpus,
            memory_mib=self.memory_mib - request.memory_mib,
            pods=self.pods - request.pods,
            storage_mib=self.storage_mib - request.storage_mib,
        )

    def holds(self, request: Room) -> bool:
        left = self.subtract(request)
        return left.pods >= 0 and min(left.cpus, left.memory_mib, left.storage_mib) >= 0


def divide(requests: Sequence[Room], room: Room) -> list[list[int]]:
    """Return the indices of the requests in each turn. Each takes the first turn that holds it, or else a new one.

    >>> divide([Room(cpus, 0) for cpus in (2, 3, 9, 1)], Room(4, 1024, 110))
    [[0, 3], [1], [2]]
    """
    turns: list[list[int]] = []
    free: list[Room] = []
    for index, request in enumerate(requests):
        number = next((number for number, left in enumerate(free) if left.holds(request)), len(turns))
        if number == len(turns):
            turns.append([])
            free.append(room)
        turns[number].append(index)
        free[number] = free[number].subtract(request)
    return turns


def plan_turns(workloads: Sequence[Workload], chosen: Size, most_cpus: int | None) -> list[list[Workload]]:
    """Return one turn if the largest local node holds all pods. Otherwise it is only as large as one pod needs."""
    requests = [_measure_request(workload, chosen) for workload in workloads]

    def divide_for(node: Size, user_mode_pods: int) -> list[list[int]]:
        room = Room(
            cpus=Fraction(chosen.cpus or node.cpus),
            memory_mib=_measure_memory(node, chosen),
            pods=user_mode_pods if most_cpus else KUBELET_MAX_PODS,
            storage_mib=Fraction(LOCAL_STORAGE_MIB),
        )
        return divide(requests, room)

    largest = Size(most_cpus or MAX_GUEST_CPUS, sizing.find_memory_limit())
    turns = divide_for(largest, USER_MODE_MAX_PODS)
    if len(turns) > 1:
        needed = [sizing.size_node([workload], most_cpus, chosen=chosen) for workload in workloads]
        turns = divide_for(sizing.find_largest([SMALL_NODE, *needed]), USER_MODE_TURN_PODS)
    return [[workloads[index] for index in turn] for turn in turns]


def plan_remote_turns(workloads: Sequence[Workload], machine: MachineSize) -> list[list[Workload]]:
    requests = [_measure_request(workload, sizing.ANY) for workload in workloads]
    memory_mib = min(machine.memory_mib, sizing.find_memory_limit())
    room = Room(
        cpus=Fraction(machine.vcpus),
        memory_mib=_measure_memory(Size(memory_mib=memory_mib), sizing.ANY),
        pods=KUBELET_MAX_PODS,
        storage_mib=machine.disk_mib * ALLOCATABLE_DISK,
    )
    return [[workloads[index] for index in turn] for turn in divide(requests, room)]


def _measure_request(workload: Workload, chosen: Size) -> Room:
    """A pod that exceeds the ``chosen`` node stays pending, and takes nothing from the others."""
    cpus, memory_mib = sizing.sum_requests([workload])
    if 0 < chosen.cpus < cpus or 0 < chosen.memory_mib < memory_mib:
        return Room(Fraction(0), Fraction(0), pods=0)
    return Room(cpus, memory_mib, storage_mib=sizing.measure_storage_mib(workload))


def _measure_memory(node: Size, chosen: Size) -> Fraction:
    """Return the MiB that the pods of a turn may request."""
    if chosen.memory_mib:
        return sizing.estimate_allocatable_mib(chosen.memory_mib)
    return max(0, node.memory_mib - sizing.NODE_HEADROOM_MIB) / sizing.MEMORY_MARGIN
