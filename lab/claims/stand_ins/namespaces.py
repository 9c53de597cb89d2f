"""Find the steps that a Namespace refuses because no controller lets its deletion end.

In a cluster, the controller manager releases the PersistentVolumeClaims of a deleted Namespace. A node with upstream
Kubernetes lacks that controller, so the Namespace stays Terminating and cannot be used again.
"""

from collections.abc import Iterator, Sequence

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.stages.common.pod_use import Addition

_TERMINATING = Decision(
    values=values.ANSWER | values.EXISTENCE,
    action="releases the PersistentVolumeClaims of a deleted Namespace only on k3s",
    remedy="measure on k3s, or remove the PersistentVolumeClaim from the experiment",
)


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the missing controller decides. A step that was accepted has met a new Namespace."""
    for moment in moments:
        if moment.name in written.reusing_steps and moment.state.is_refused:
            yield moment.doubt(_TERMINATING, moment.arrivals)
