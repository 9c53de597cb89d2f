"""The lab for tests on slow nodes: `patient_lab.py SLOWDOWN ARGUMENT...`.

The nodes of parallel tests starve each other, and an emulated node starves its pods. The lab would rightly answer
"cannot tell", so these tests switch that off and give their probes time. Only test_busy_machine.py does not.
"""

import math
import sys
from dataclasses import replace
from functools import partial, partialmethod

from lab.cli.main import start
from lab.kubernetes import contract
from lab.kubernetes.upstream import distribution, services
from lab.nodes.local import provider
from lab.nodes.ssh import SshHost
from lab.parsers import starvation
from lab.runner import confinement
from lab.stages import kernel
from lab.stages.common.collecting import context, startup
from lab.stages.eviction import hog
from lab.stages.eviction import stage as eviction
from lab.workload_stages.watch import collect


def press_longer(press, slowdown, ctx, *args):
    params = {**ctx.params, "deadline_s": ctx.params["deadline_s"] * slowdown}
    press(replace(ctx, params=params), *args)


def run_longer(host, run, slowdown, command):
    return run(host, replace(command, timeout_s=command.timeout_s * slowdown))


if __name__ == "__main__":
    slowdown = int(sys.argv.pop(1))
    provider.BOOT_S *= slowdown
    distribution.START_S *= slowdown
    services.SERVICES_START_S *= slowdown
    context.POD_STOP_S *= slowdown
    startup.SLOW_CONFIRM_S *= slowdown
    for module in (context, collect, kernel):
        module.POD_START_S *= slowdown
    if slowdown > 1:
        # Frequent statistics kept an emulated kubelet so busy that reading them timed out.
        eviction.FAST_STATISTICS = ()
        # An emulated runtime needed more than the kubelet's two minutes to start four containers at once.
        contract.KUBELET["runtimeRequestTimeout"] = f"{2 * slowdown}m"
        # An eviction took up to a minute.
        hog.press = partial(press_longer, hog.press, slowdown)
        # Collecting the node's facts took more than two minutes.
        SshHost.run = partialmethod(run_longer, SshHost.run, slowdown)
    starvation.LEAST_WAIT_S = math.inf
    # Other tests keep every core busy.
    confinement.MOST_OTHER_WORK = math.inf
    start()
