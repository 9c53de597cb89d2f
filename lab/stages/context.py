"""The context in which a stage collects raw output."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from lab.core.model import JSON, NodeError
from lab.experiment import NAMESPACE, NODE, Experiment
from lab.kubernetes.contract import PROJECT_FOLDER, Cluster
from lab.kubernetes.kubectl import Kubectl, summarize_pod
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
"""Run a script in its own slice. The output is buffered, so that network traffic does not disturb the measurement."""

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
class RunningPod:
    """A running pod. ``container_id`` is that of its first container."""

    name: str
    uid: str
    container_id: str


@dataclass(frozen=True, slots=True, kw_only=True)
class StageContext:
    """One attempt of a stage on a cluster.

    ``save(name, text)`` stores raw output immediately. ``params`` are part of the stamp; ``seed`` is not.
    ``progress(text)`` logs a line; ``status(text, done)`` reports the current activity and the completed fraction.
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

    def script(self, name: str, *args: str, timeout_s: float = 90.0, repeatable: bool = False) -> Completed:
        """Run a node script."""
        argv = ("python3", f"{PROJECT_FOLDER}/node-scripts/{name}", *args)
        return self.host.run(Command(argv=argv, timeout_s=timeout_s, repeatable=repeatable))

    def measure(self, name: str, save_as: str, *args: str, timeout_s: float) -> tuple[str, str]:
        """Run a node script in isolation and save its output. Return the output and an error message, if any."""
        wrapper_args = (f"{PROJECT_FOLDER}/out/{save_as}", str(int(timeout_s)), f"{PROJECT_FOLDER}/node-scripts/{name}")
        argv = ("sh", "-c", MEASURE, "sh", *wrapper_args, *args)
        result = self.host.run(Command(argv=argv, timeout_s=timeout_s + 60, check=False))
        self.save(save_as, result.stdout)
        if result.exit_status == 0:
            return result.stdout, ""
        return result.stdout, f"{name} exited with status {result.exit_status}: {result.stderr.strip()[-400:]}"

    def list_pods(self, namespace: str = NAMESPACE) -> dict[str, JSON]:
        """Return the pods of a namespace by name."""
        return {pod["metadata"]["name"]: pod for pod in self.kubectl.get("pods", "-n", namespace)["items"]}

    def ensure_pods(self, cases: Sequence[str], **changes: Any) -> dict[str, RunningPod]:
        """Create and delete pods until exactly these are running in the lab's namespace."""
        present = self.list_pods()
        unusable = [name for name, pod in present.items() if name not in cases or summarize_pod(pod) != "Running"]
        self.delete_pods(unusable)
        missing = [case for case in cases if case not in present or case in unusable]
        return self._start(cases, missing, changes)

    def add_pod(self, case: str, **changes: Any) -> RunningPod:
        """Start an additional pod."""
        return self._start([case], [case], changes)[case]

    def _start(self, cases: Sequence[str], missing: Sequence[str], changes: Mapping[str, Any]) -> dict[str, RunningPod]:
        if missing:
            self.kubectl.apply("---\n".join(self.experiment.render(case, **changes) for case in missing))
        pod_list = self.kubectl.wait_running(NAMESPACE, cases, Deadline.after(POD_START_S))
        pods = {item["metadata"]["name"]: item for item in pod_list["items"]}
        return {
            name: RunningPod(
                name=name,
                uid=pods[name]["metadata"]["uid"],
                container_id=pods[name]["status"]["containerStatuses"][0]["containerID"].rpartition("//")[2],
            )
            for name in cases
        }

    def apply_objects(self, stage: str) -> None:
        """Apply the objects that the pods of a stage depend on, such as a PriorityClass."""
        for case in self.experiment.select_objects(stage):
            self.kubectl.apply(self.experiment.render(case))

    def delete_pods(self, names: Sequence[str]) -> None:
        """Delete pods of the lab's namespace and wait until they are gone."""
        if names:
            self.kill_pods(names)
            self.wait_deleted(names)

    def kill_pods(self, names: Sequence[str]) -> None:
        """Start the deletion of pods that are no longer measured, without waiting for it."""
        uids = [pod["metadata"]["uid"].replace("-", "_") for name, pod in self.list_pods().items() if name in names]
        self.kubectl.request_deletion(NAMESPACE, names)
        self.host.run(Command(argv=("sh", "-c", KILL_PODS, "sh", *uids), check=False, repeatable=True))

    def wait_deleted(self, names: Sequence[str]) -> None:
        """Wait until these pods of the lab's namespace are gone."""
        self.kubectl.wait_deleted(NAMESPACE, names, Deadline.after(POD_STOP_S))

    def wait_healthy(self) -> None:
        """Wait until the node is Ready and has neither memory pressure nor taints."""

        def probe() -> tuple[bool | None, str]:
            node = self.kubectl.get("nodes", "-A")["items"][0]
            state = {entry["type"]: entry["status"] for entry in node["status"]["conditions"]}
            taints = [taint["key"] for taint in node["spec"].get("taints", [])]
            healthy = state.get("MemoryPressure") == "False" and state.get("Ready") == "True" and not taints
            return (True if healthy else None), f"{state}, taints {taints}"

        wait_until("the node to be Ready without memory pressure", probe, Deadline.after(180), interval_s=0.2)

    def ensure_critical(self) -> None:
        """Wait for a healthy node and start the critical pod that substitutes for CoreDNS."""
        self.wait_healthy()
        pods = self.list_pods("kube-system")
        if summarize_pod(pods.get("critical")) != "Running":
            if "critical" in pods:
                self.kubectl.delete("kube-system", ["critical"], deadline=Deadline.after(POD_STOP_S))
            self.kubectl.apply(self.experiment.render("critical"))
            self.kubectl.wait_running("kube-system", ["critical"], Deadline.after(POD_START_S))

    def get_journal_cursor(self) -> str:
        """Return the cursor of the newest entry in the node's journal."""
        argv = ("journalctl", "-n", "0", "--show-cursor", "--no-pager", "-q")
        text = self.host.run(Command(argv=argv, repeatable=True)).stdout
        cursor = text.rpartition("-- cursor: ")[2].strip()
        if not cursor:
            raise NodeError(f"journalctl printed no cursor: {text!r}")
        return cursor

    def journal(self, cursor: str, *, unit: str | None) -> str:
        """Return the journal of a unit, or of the kernel if ``unit`` is None, after a cursor."""
        source = ("-u", unit) if unit else ("-k",)
        argv = ("journalctl", *source, "--after-cursor", cursor, "-o", "short-unix", "--no-pager", "-q", "-a")
        return self.host.run(Command(argv=argv, timeout_s=90, repeatable=True)).stdout

    def get_node_json(self) -> str:
        """Return the raw JSON of the Node object."""
        return self.kubectl.get_text("node", NODE)
