"""Save the state of the pods and the node after a step, and the logs since the previous one."""

from lab.experiment.model import Experiment
from lab.experiment.schema import NAMESPACE, Step
from lab.nodes.host import Command
from lab.nodes.journal import JournalPosition
from lab.parsers.kubelet_log import LIFECYCLE_MARKS, MARKS, select_lines
from lab.parsers.pods import parse_lab_pods
from lab.stages.common.collecting import inside
from lab.stages.common.collecting.context import StageContext
from lab.stages.kernel import save_extra_files
from lab.workload_stages.steps.changes import CHANGES_FILE
from lab.workload_stages.steps.components import list_restarts
from lab.workload_stages.steps.pod_watch import PodWatch
from lab.workload_stages.steps.samples.sampler import save_samples

EVENTS = "/api/v1/namespaces/{namespace}/events"
ALL_POD_EVENTS = "/api/v1/events?fieldSelector=involvedObject.kind%3DPod"
AVAILABLE = Command(argv=("grep", "MemAvailable", "/proc/meminfo"), repeatable=True)
LOG_SCRIPT = "pod_logs.py"
LINK_LOGS = """\
mkdir -p /var/log/lab-pods && cd /var/log/pods || exit
for namespace; do
    for file in "$namespace"_*/*/*.log; do
        cp --link --force --parents "$file" /var/log/lab-pods/ || [ ! -e "$file" ] || exit
    done
done
"""
"""A shell script that does for other namespaces what pod_logs.py does for ``lab``. The kubelet may remove a file."""


class Journal:
    """Reads the journal in consecutive parts, so that every line belongs to exactly one step."""

    def __init__(self, cursor: JournalPosition) -> None:
        self._cursor = cursor
        self._previous: set[str] = set()

    def read(self, ctx: StageContext) -> tuple[str, str]:
        """Return the kubelet's and the kernel's lines since the last call."""
        # The next part starts before this one ends, and drops the lines of the overlap.
        start = self._cursor
        self._cursor = ctx.get_journal_cursor()
        kubelet = ctx.read_journal(start, unit=ctx.cluster.kubelet_unit).splitlines(keepends=True)
        kernel = ctx.read_journal(start, unit=None).splitlines(keepends=True)
        texts = self._join_new(kubelet), self._join_new(kernel)
        self._previous = {*kubelet, *kernel}
        return texts

    def _join_new(self, lines: list[str]) -> str:
        return "".join(line for line in lines if line not in self._previous)


def select_log_scripts(experiment: Experiment) -> tuple[str, ...]:
    """Return the node scripts that read the containers' logs. The lab's own commands log nothing."""
    return (LOG_SCRIPT, "pod_watch.py") if experiment.node.real_images else ()


def manage_logs(ctx: StageContext, mode: str) -> None:
    """Forget the logs of earlier stages (``reset``), or protect those of pods that are about to go (``keep``)."""
    if ctx.experiment.node.real_images:
        _run_log_script(ctx, mode)


def _run_log_script(ctx: StageContext, mode: str) -> str:
    namespaces = _list_other_namespaces(ctx.experiment)
    if namespaces and mode != "reset":
        ctx.host.run(Command(argv=("sh", "-c", LINK_LOGS, "sh", *namespaces), repeatable=True))
    return ctx.script(LOG_SCRIPT, mode, repeatable=True).stdout


def _list_other_namespaces(experiment: Experiment) -> list[str]:
    """Return the namespaces other than ``lab`` that have measured pods."""
    placement = experiment.placement
    return sorted({placement.pods[name] for name in placement.annotated})


def delete_events(ctx: StageContext) -> None:
    """Delete the events of earlier stages, which would be taken for those of the first step."""
    others = {*ctx.experiment.named_namespaces, ctx.experiment.placement.shelter}
    for namespace in (NAMESPACE, *(sorted(others) if _list_other_namespaces(ctx.experiment) else ())):
        ctx.kubectl.call("delete", "--raw", EVENTS.format(namespace=namespace), repeatable=True)


def save_snapshot(ctx: StageContext, number: int, step: Step, journal: Journal, watch: PodWatch) -> None:
    """Save the files of a step. The kernel's log marks a snapshot as complete, so it is the last of them."""
    # Read this first, before evicted pods release their memory.
    ctx.save(f"{number}-available.txt", ctx.host.run(AVAILABLE).stdout)
    pods = ctx.kubectl.get_text("pods", "-A")
    ctx.save(f"{number}-pods.json", pods)
    ctx.save(f"{number}-node.json", ctx.get_node_json())
    args = [f"{name}={pod.uid}" for name, pod in parse_lab_pods(pods).items()]
    cgroups = ctx.script("pod_cgroups.py", *args, repeatable=True)
    ctx.save(f"{number}-cgroups.jsonl", cgroups.stdout)
    save_samples(ctx, number)
    # The step ends here. On a slow node, the rest takes many seconds, and a kill in that time belongs to the next step.
    kubelet, kernel = journal.read(ctx)
    inside.save(ctx, pods, f"{number}-")
    save_extra_files(ctx, "steps", f"{number}-files.txt")
    if ctx.experiment.node.real_images:
        ctx.save(f"{number}-logs.jsonl", _run_log_script(ctx, "print"))
    events = ALL_POD_EVENTS if _list_other_namespaces(ctx.experiment) else EVENTS.format(namespace=NAMESPACE)
    ctx.save(f"{number}-events.json", ctx.kubectl.raw(events))
    ctx.save(f"{number}-{CHANGES_FILE}", watch.take_changes(pods))
    ctx.save(f"{number}-evictions.log", select_lines(kubelet, MARKS))
    ctx.save(f"{number}-lifecycle.log", select_lines(kubelet, LIFECYCLE_MARKS))
    ctx.save(f"{number}-kernel.log", kernel)
    if list_restarts(step):
        for name, output in ctx.cluster.texts.items():
            ctx.save(f"{number}-{name}", output)
