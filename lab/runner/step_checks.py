"""Check the node after each step, so that a later failure does not cost the steps before it.

A stage counts only if the node passes a check at its end. That check is impossible without the API server or the
connection, so it also runs after every step. If the kubelet then exits in step 4, steps 1 to 3 have the same evidence
as an experiment that has only those three.
"""

import logging
from collections.abc import Callable

from lab.core.model import ComponentCrash, ComponentExit, NodeError, TransportError
from lab.core.signals import has_received_signal
from lab.experiment.model import Experiment
from lab.kubernetes.contract import Cluster

log = logging.getLogger(__name__)


class StepChecks:
    """Remembers the last step after which the node was healthy."""

    def __init__(self, cluster: Cluster, experiment: Experiment) -> None:
        self._cluster = cluster
        self._experiment = experiment
        self.valid_steps = 0

    def check(self, check_monitor: Callable[[], None], number: int) -> None:
        """Check the node after a step. A fault that may pass, such as a foreign pod, does not end the stage."""
        try:
            self._cluster.check_node(self._experiment)
            check_monitor()
        except TransportError, ComponentCrash:
            raise
        except ComponentExit as error:
            # Unless a command of the experiment is restarting the component, the next step meets the same error.
            log.info("after step %d: %s", number, error)
        except NodeError as error:
            log.info("the node failed its check after step %d: %s", number, error)
            self.valid_steps = 0
        else:
            self.valid_steps = number

    def should_store(self, error: BaseException) -> bool:
        """Return whether the steps are stored after the error that ended them.

        A crash is always stored. Another exit of a component, or a lost connection, is stored if a step still counts.
        A full disk or the end of the virtual machine can look like any of these.
        """
        if not isinstance(error, ComponentExit | TransportError) or has_received_signal():
            return False
        if not self.valid_steps and not isinstance(error, ComponentCrash):
            return False
        node = self._cluster.node
        return not (node.explain_full_disk() or node.explain_exit())
