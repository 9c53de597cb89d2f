"""Run node-scripts/pod_memory.py during the steps, and save the samples of each step when it ends."""

from collections.abc import Iterator
from contextlib import contextmanager

from lab.core.model import WaitTimeout
from lab.experiment.model import Experiment
from lab.nodes.host import Command
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.collecting.services import start_service
from lab.workload_stages.steps.samples.parser import SAMPLES_FILE

SCRIPT = "pod_memory.py"
UNIT = "lab-samples"
FOLDER = f"/run/{UNIT}"
INTERVAL_S = 1
PROPERTIES = (f"RuntimeDirectory={UNIT}", "OOMScoreAdjust=-1000")
END_STEP = f"""\
systemctl kill --signal=USR1 {UNIT} || exit
timeout 30 sh -c 'until [ -e "$0" ]; do sleep 0.1; done' "$1" && cat "$1" && rm "$1"
"""
"""A shell script that asks for the last sample of a step, and prints the file ``$1`` once it is complete."""


def is_enabled(experiment: Experiment) -> bool:
    """Return whether cases.toml has ``sample = true``."""
    return experiment.get_settings("steps").sample


def select_scripts(experiment: Experiment) -> tuple[str, ...]:
    """Return the sampler and what it imports, if it runs."""
    return (SCRIPT, "pod_watch.py") if is_enabled(experiment) else ()


def list_inputs(experiment: Experiment) -> dict[str, str]:
    """Return the key for the stamp. A stored setting would not do, because earlier attempts lack it."""
    return {"stages.steps.sample": "true"} if is_enabled(experiment) else {}


@contextmanager
def run_sampler(ctx: StageContext) -> Iterator[None]:
    """Sample all pods during a block, if the experiment asks for that."""
    if not is_enabled(ctx.experiment):
        yield
        return
    stop = Command(argv=("systemctl", "stop", UNIT), check=False, repeatable=True)
    # An attempt that lost its connection has left the sampler running.
    ctx.host.run(stop)
    start_service(ctx, UNIT, PROPERTIES, SCRIPT, str(INTERVAL_S), FOLDER)
    try:
        yield
    except WaitTimeout:
        ctx.host.run(stop)
        raise
    ctx.host.run(stop)


def save_samples(ctx: StageContext, number: int) -> None:
    """Save the samples since the previous step. If the sampler has ended or hangs, the file is empty."""
    if is_enabled(ctx.experiment):
        argv = ("sh", "-c", END_STEP, "sh", f"{FOLDER}/{number}.jsonl")
        result = ctx.host.run(Command(argv=argv, timeout_s=120, check=False))
        ctx.save(f"{number}-{SAMPLES_FILE}", result.stdout)
