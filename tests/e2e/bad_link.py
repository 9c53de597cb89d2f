"""Faults of the link to a mock droplet, timed by the requests that the lab sends to its API server."""

import itertools
import random
import threading
from collections.abc import Callable
from dataclasses import dataclass

from tests.helpers.link import Link

OUTAGE_S = 60
UPLOAD_GAP_BYTES = 25 << 20


@dataclass(frozen=True)
class Fault:
    """``action`` is applied to the link ``delay_s`` after the first kubectl command or input with the text ``cue``."""

    cue: str
    delay_s: float
    action: Callable[[Link], None]


def plan_resets(seed):
    """Return ten resets. That without a delay meets a `kubectl create`, which must not run twice."""
    rng = random.Random(seed)
    faults = [Fault("create -f", 0, Link.reset)]
    for cue, count, longest_gap_s in (("get", 2, 4), ("emp-burstable", 1, 4), ("cpu-emp", 2, 6), ("evict-be", 4, 14)):
        delays_s = itertools.accumulate(rng.uniform(longest_gap_s / 2, longest_gap_s) for _ in range(count))
        faults += [Fault(cue, delay_s, Link.reset) for delay_s in delays_s]
    return faults


def reset_twice_during_the_upload(link):
    """Nothing before the upload of k3s is nearly so large."""
    link.reset_after_bytes = UPLOAD_GAP_BYTES
    link.later_resets_bytes = [UPLOAD_GAP_BYTES]


def plan_outage(cue, delay_s, seconds=OUTAGE_S):
    return Fault(cue, delay_s, lambda link: link.fall_silent(seconds))


def inject(faults, link, control_plane):
    """Make the control plane's kubectl start the timers of the faults."""
    pending = list(faults)
    kubectl = control_plane.kubectl

    def start_timers_and_run(args, stdin):
        request = f"{' '.join(args)}\n{stdin}"
        for fault in [fault for fault in pending if fault.cue in request]:
            pending.remove(fault)
            timer = threading.Timer(fault.delay_s, fault.action, (link,))
            timer.daemon = True
            timer.start()
        return kubectl(args, stdin)

    control_plane.kubectl = start_timers_and_run
