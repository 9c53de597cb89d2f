"""Tabulate the pods along an upgrade path."""

from collections.abc import Collection, Mapping

from lab.core.markdown import escape, table
from lab.stages.common.values.tables import Labels
from lab.workload_stages.steps.observation import PodSnapshot, StepResult, StepResults

COMPONENT_TITLES = {"apiserver": "API server", "kubelet": "kubelet"}


def format_upgrade_table(observation: StepResults, labels: Labels) -> str:
    """Return a Markdown table of the pods after every upgrade step; empty without those or a step named start."""
    steps = observation.steps
    upgrades = [name for name, step in steps.items() if step.upgrade]
    if "start" not in steps or not upgrades:
        return ""

    incarnations = {name: pod.incarnation for name, pod in _get_pods(steps["start"]).items()}
    originals = list(incarnations)
    rows = []
    replaced: dict[str, list[str]] = {}
    for name in ["start", *upgrades]:
        # Prefer the later snapshot, by which time a static pod has restarted.
        pods = _get_pods(steps.get(f"{name}, new pods", steps[name]))
        changes = [f"{COMPONENT_TITLES[component]} {version}" for component, version in steps[name].upgrade.items()]
        title = ", ".join(changes) or name
        states = []
        for original in originals:
            pod = pods.get(original)
            states.append(pod.state if pod else "unknown")
            if pod and pod.incarnation != incarnations[original]:
                incarnations[original] = pod.incarnation
                replaced.setdefault(labels.get(original, original), []).append(title)
        rows.append([title, *states, _describe_new_pods(name, pods)])

    pod_labels = [labels.get(name, name) for name in originals]
    header = ["after", *pod_labels, "new pods"]
    restarted = "; ".join(f"{pod} after {', '.join(titles)}" for pod, titles in replaced.items())
    restarts = escape(f"Restarted or recreated: {restarted or 'none'}.")
    binaries = escape(f"Binaries (sha256): {_describe_binaries(steps.values())}.")
    return f"{table(header, rows)}\n\n{restarts}\n{binaries}\n"


def _get_pods(step: StepResult) -> Mapping[str, PodSnapshot]:
    return step.state.pods if step.state else {}


def _describe_new_pods(step: str, pods: Mapping[str, PodSnapshot]) -> str:
    """Return the states of the copies that were created after a step."""
    suffix = "-" + step.replace(" ", "-")
    states = []
    for name, pod in pods.items():
        if name.endswith(suffix):
            states.append(f"{name.removesuffix(suffix)}: {pod.state}")
    return "; ".join(states) or "-"


def _describe_binaries(steps: Collection[StepResult]) -> str:
    binaries: list[str] = []
    for step in steps:
        if step.snapshot:
            binaries += [binary for binary in step.snapshot.binaries if binary not in binaries]
    return ", ".join(binaries)
