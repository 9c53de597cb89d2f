"""The lab for tests on slow nodes: `patient_lab.py SLOWDOWN ARGUMENT...`.

The nodes of parallel tests starve each other, and an emulated node starves its pods. The lab would rightly answer
"cannot tell", so these tests switch that off and give their probes time. tests/e2e/test_busy_machine.py does not.
"""

import math
import sys

from lab.cli.main import start
from lab.kubernetes import services, upstream
from lab.nodes.local import provider
from lab.observe import starvation
from lab.stages import qos_class
from lab.stages.common import context, startup
from lab.stages.eviction import stage as eviction
from lab.workloads.watch import collect

if __name__ == "__main__":
    slowdown = int(sys.argv.pop(1))
    provider.BOOT_S *= slowdown
    upstream.START_S *= slowdown
    services.SERVICES_START_S *= slowdown
    context.POD_STOP_S *= slowdown
    startup.SLOW_CONFIRM_S *= slowdown
    for module in (context, collect, qos_class):
        module.POD_START_S *= slowdown
    if slowdown > 1:
        # Frequent statistics kept an emulated kubelet so busy that reading them timed out.
        eviction.FAST_STATISTICS = ()
    starvation.LEAST_WAIT_S = math.inf
    start()
