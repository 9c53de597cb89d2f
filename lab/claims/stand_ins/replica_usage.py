"""Find the steps in which the replicas that the lab does not run would have used the node's memory or CPUs."""

from collections.abc import Iterator, Mapping, Sequence
from fractions import Fraction

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.room import omit_replicas
from lab.claims.stand_ins.written import Written
from lab.core.model import JSON
from lab.experiment.loads import SPIN
from lab.experiment.substitution import values
from lab.experiment.substitution.needs import join_command
from lab.experiment.substitution.pod_state import PodState
from lab.manifest.workloads import Object, get_limits, list_containers
from lab.rules.quantities import parse_quantity
from lab.stages.common.pod_use import Addition

_NOTICEABLE_MIB = 100
"""Further replicas that allocate less than this together decide nothing."""


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the further replicas decide in each step. A counter such as ``cpu.stat`` keeps their effect."""
    counts = {name: pod.replicas for name, pod in written.pods.items() if pod.replicas > 1}
    previous: Mapping[str, PodState] = {}
    for moment in moments if counts else ():
        running = {name: pod for name, pod in moment.state.pods.items() if _has_run(pod, previous.get(name))}
        previous = moment.state.pods
        replicated = [name for name in counts if name in running]
        if causes := _select_memory_users(replicated, written, moment):
            yield moment.doubt(omit_replicas(causes, written, values.AVAILABLE_MEMORY), causes)
        cores = {name: _count_wanted_cores(pod.spec) * counts.get(name, 1) for name, pod in running.items()}
        causes = [name for name in replicated if cores[name]]
        if causes and moment.step and sum(cores.values()) > moment.state.cpus:
            yield moment.doubt(omit_replicas(causes, written, values.CPU_SAMPLES), running)
            steps = [later.name for later in moments[moment.number :]]
            yield Addition(decision=omit_replicas(causes, written, values.CPU_COUNTERS), pods=running, steps=steps)


def _has_run(pod: PodState, before: PodState | None) -> bool:
    """Return whether a pod has run in a step. The replicas of a pod that has failed would continue."""
    has_ended_earlier = pod.has_ended and before is not None and before.has_ended
    return pod.is_on_node and (pod.is_failing or not has_ended_earlier)


def _select_memory_users(replicated: Sequence[str], written: Written, moment: Moment) -> list[str]:
    """Nobody knows how much memory a real image takes."""
    missing_mib = {name: (written.pods[name].replicas - 1) * written.pods[name].allocated_mib for name in replicated}
    if sum(missing_mib.values()) >= _NOTICEABLE_MIB:
        return [name for name in replicated if missing_mib[name]]
    return [name for name in replicated if name in moment.edited and moment.edited[name].runs_own_program]


def _count_wanted_cores(spec: JSON) -> Fraction:
    """Return how many cores the ``busy`` processes of a pod would use on an idle node."""
    by_container = [_cap(Fraction(join_command(item).count(SPIN)), item) for item in list_containers(spec)]
    return _cap(sum(by_container, Fraction()), spec)


def _cap(cores: Fraction, owner: Object) -> Fraction:
    """Apply the CPU limit of a container or a pod. A limit of 0 is none."""
    limit = parse_quantity(str(get_limits(owner).get("cpu", 0)))
    return min(cores, limit) if limit else cores
