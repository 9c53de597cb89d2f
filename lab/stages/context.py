"""What a stage's ``collect`` may use: the cluster, the experiment, node programs, and a place to save raw texts."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import NodeError
from lab.experiment import NAMESPACE, NODE, Experiment
from lab.kubernetes.contract import PROJECT_FOLDER, Cluster
from lab.kubernetes.kubectl import Kubectl, pod_state
from lab.nodes.host import Command, Completed, Deadline, Host, wait_until

POD_START_S = 400.0
POD_STOP_S = 240.0

MEASURE = """\
out=$1 limit=$2
shift 2
mkdir -p "${out%/*}"
rm -f "$out" "$out.stderr"
systemd-run --quiet --wait --collect --slice=lab.slice --property=RuntimeMaxSec="$limit" \\
    sh -c 'out=$0; exec python3 "$@" >"$out" 2>"$out.stderr"' "$out" "$@"
status=$?
cat "$out"
cat "$out.stderr" >&2
exit $status
"""
"""Run a program in a slice of its own; what it says crosses the network only when it has ended."""

KILL_PODS = """\
cd /sys/fs/cgroup/kubepods.slice || exit
for uid; do
    for file in ./*-pod"$uid".slice/cgroup.kill ./*/*-pod"$uid".slice/cgroup.kill; do
        [ ! -e "$file" ] || echo 1 >"$file"
    done
done
"""
"""The lab's containers ignore SIGTERM, and the kubelet waits at least two seconds before it sends SIGKILL."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Started:
    """A running pod. ``container_id`` is that of its first container."""

    name: str
    uid: str
    container_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StageContext:
    """One attempt of one stage on one cluster.

    ``save(name, text)`` stores a raw text at once. ``params`` are the stage's sampling parameters (part of its stamp),
    ``seed`` decides random orders (recorded, not part of the stamp). ``progress(text)`` prints a line that stays;
    ``status(text, done)`` reports the current activity and the fraction of the stage that is done.
    """

    cluster: Cluster
    experiment: Experiment
    save: Callable[[str, str], None]
    params: Mapping[str, Any]
    seed: int
    progress: Callable[[str], None]
    status: Callable[[str, float], None] = lambda text, done: None

    @property
    def host(self) -> Host:
        """The node."""
        return self.cluster.node.host

    @property
    def kubectl(self) -> Kubectl:
        """kubectl for the cluster."""
        return self.cluster.kubectl

    def script(self, name: str, *words: str, timeout_s: float = 90.0, repeatable: bool = False) -> Completed:
        """Run a node program; its standard output is the raw text to save."""
        argv = ("python3", f"{PROJECT_FOLDER}/node-scripts/{name}", *words)
        return self.host.run(Command(argv=argv, timeout_s=timeout_s, repeatable=repeatable))

    def measure(self, name: str, save_as: str, *words: str, timeout_s: float) -> tuple[str, str]:
        """Run a node program undisturbed and save its output, also when it failed.

        Returns the output and what went wrong (empty when it ended well).
        """
        place = (f"{PROJECT_FOLDER}/out/{save_as}", str(int(timeout_s)), f"{PROJECT_FOLDER}/node-scripts/{name}")
        argv = ("sh", "-c", MEASURE, "sh", *place, *words)
        done = self.host.run(Command(argv=argv, timeout_s=timeout_s + 60, check=False))
        self.save(save_as, done.stdout)
        if done.exit_status == 0:
            return done.stdout, ""
        return done.stdout, f"{name} ended with {done.exit_status}: {done.stderr.strip()[-400:]}"

    def ensure_pods(self, cases: Sequence[str], **changes: Any) -> dict[str, Started]:
        """Have exactly these pods running in the lab's namespace: the others are deleted, the missing ones made."""
        present = {item["metadata"]["name"]: item for item in self.kubectl.get("pods", "-n", NAMESPACE)["items"]}
        unusable = [name for name, pod in present.items() if name not in cases or pod_state(pod) != "Running"]
        self.delete_pods(unusable)
        missing = [case for case in cases if case not in present or case in unusable]
        return self._start(cases, missing, POD_START_S, changes)

    def add_pod(self, case: str, *, timeout_s: float = POD_START_S, **changes: Any) -> Started:
        """Start one more pod next to those that run."""
        return self._start([case], [case], timeout_s, changes)[case]

    def _start(
        self, cases: Sequence[str], missing: Sequence[str], timeout_s: float, changes: Mapping[str, Any]
    ) -> dict[str, Started]:
        if missing:
            self.kubectl.apply("---\n".join(self.experiment.render(case, **changes) for case in missing))
        found = self.kubectl.wait_running(NAMESPACE, cases, Deadline.after(timeout_s))
        pods = {item["metadata"]["name"]: item for item in found["items"]}
        return {
            name: Started(
                name=name,
                uid=pods[name]["metadata"]["uid"],
                container_id=pods[name]["status"]["containerStatuses"][0]["containerID"].rpartition("//")[2],
            )
            for name in cases
        }

    def apply_objects(self, stage: str) -> None:
        """Apply what the experiment wants before the pods of a stage, such as a PriorityClass."""
        for case in self.experiment.objects(stage):
            self.kubectl.apply(self.experiment.render(case))

    def delete_pods(self, names: Sequence[str]) -> None:
        """Delete pods of the lab's namespace and wait until they are gone."""
        if names:
            self.kill_pods(names)
            self.wait_deleted(names)

    def kill_pods(self, names: Sequence[str]) -> None:
        """Start the deletion of pods that are no longer measured, without waiting for it."""
        pods = [item["metadata"] for item in self.kubectl.get("pods", "-n", NAMESPACE)["items"]]
        uids = [pod["uid"].replace("-", "_") for pod in pods if pod["name"] in names]
        self.kubectl.request_deletion(NAMESPACE, names)
        self.host.run(Command(argv=("sh", "-c", KILL_PODS, "sh", *uids), check=False, repeatable=True))

    def wait_deleted(self, names: Sequence[str]) -> None:
        """Wait until these pods of the lab's namespace are gone."""
        self.kubectl.wait_deleted(NAMESPACE, names, Deadline.after(POD_STOP_S))

    def ensure_calm(self) -> None:
        """Wait until the node is Ready without memory pressure, by condition and by taint."""

        def calm() -> tuple[bool | None, str]:
            node = self.kubectl.get("nodes", "-A")["items"][0]
            state = {entry["type"]: entry["status"] for entry in node["status"]["conditions"]}
            taints = [taint["key"] for taint in node["spec"].get("taints", [])]
            good = state.get("MemoryPressure") == "False" and state.get("Ready") == "True" and not taints
            return (True if good else None), f"{state}, taints {taints}"

        wait_until("the node to be without pressure", calm, Deadline.after(180), interval_s=0.2)

    def ensure_critical(self) -> None:
        """The stand-in for CoreDNS: a system-cluster-critical pod with 100m, in kube-system, on a calm node."""
        self.ensure_calm()
        found = {item["metadata"]["name"]: item for item in self.kubectl.get("pods", "-n", "kube-system")["items"]}
        if pod_state(found.get("critical")) != "Running":
            if "critical" in found:
                self.kubectl.delete("kube-system", ["critical"], deadline=Deadline.after(POD_STOP_S))
            self.kubectl.apply(self.experiment.render("critical"))
            self.kubectl.wait_running("kube-system", ["critical"], Deadline.after(POD_START_S))

    def journal_cursor(self) -> str:
        """Cursor of the journal's newest entry on the node: later reads start after it."""
        argv = ("journalctl", "-n", "0", "--show-cursor", "--no-pager", "-q")
        text = self.host.run(Command(argv=argv, repeatable=True)).stdout
        found = text.rpartition("-- cursor: ")[2].strip()
        if not found:
            raise NodeError(f"the node's journal gave no cursor: {text!r}")
        return found

    def journal(self, cursor: str, *, unit: str | None) -> str:
        """The journal after a cursor with Unix times: of one unit, or (None) of the kernel."""
        source = ("-u", unit) if unit else ("-k",)
        argv = ("journalctl", *source, "--after-cursor", cursor, "-o", "short-unix", "--no-pager", "-q", "-a")
        return self.host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout

    def node_object(self) -> str:
        """The node object in JSON, as it came."""
        return self.kubectl.get_text("node", NODE)
