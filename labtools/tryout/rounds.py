"""A round: one watch of all pods, with the memory of each container over time."""

import json
import math
import re
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field, replace

from lab.core.model import JSON, Raw
from lab.manifest.workloads import get_mapping, list_mappings
from lab.nodes.host import Command
from lab.parsers.pods import ListedPod, parse_pod_list
from lab.stages.common.admissions.records import read_admissions
from lab.stages.common.collecting.context import StageContext
from lab.stages.common.collecting.services import list_output_properties, start_service
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.watch.observation import Usage, WatchedPod
from lab.workload_stages.watch.outcome import ROUNDING_S
from lab.workload_stages.watch.parser import parse
from labtools.tryout import memory, storage
from labtools.tryout.memory import Growth, Sample, Thrashing
from labtools.tryout.traffic import Ports, Traffic, is_idle, parse_ports, parse_traffic

SCRIPT = "pod_memory.py"
SAMPLES_FILE = "memory-1.jsonl"
ROUND_FILE = "round.json"
"""The duration of a round of a search, and whether it ended early. It is the last file of its round."""
EXTENSION_FILE = "extension.json"
"""For how long a watch without ``--duration`` went on."""
POD_LEVEL = ""
"""The container name that stands for the pod itself."""

_OUTPUT = "/run/lab-memory.jsonl"
_MOST_SAMPLES = 240
_LATER_ROUND = re.compile(r"round-(?P<number>\d+)-(?P<name>.+)")


@dataclass(frozen=True, slots=True, kw_only=True)
class Round:
    """The pods of one round by name. ``stored`` lacks those that the API server rejected."""

    pods: Mapping[str, WatchedPod]
    stored: Mapping[str, ListedPod]
    samples: Mapping[tuple[str, str], Sequence[Sample]]
    duration_s: float
    was_cut: bool
    watched_s: float = 0.0
    """How long it really lasted. ``duration_s`` counts from the start of the last container."""
    extended_s: float = 0.0
    """How long it waited for undecided pods after ``duration_s``."""
    limit_s: float = 0.0
    """How long it would have waited."""
    traffic: Mapping[tuple[str, str], Traffic] = field(default_factory=dict)

    def read_usage(self, pod: str, container: str) -> Usage:
        """Return the counters of a container. Its peak includes the samples that were taken after they were read."""
        usage = self.pods[pod].containers[container].usage
        sampled_mib = max((sample.used_mib for sample in self.list_samples(pod, container)), default=None)
        if sampled_mib is None or sampled_mib <= (usage.peak_mib or 0):
            return usage
        return replace(usage, peak_mib=math.ceil(sampled_mib * 10) / 10)

    def measure_volumes(self, pod: str) -> dict[str, float | None]:
        """Return the most that each memory-backed volume was seen to hold."""
        samples = self.list_samples(pod, POD_LEVEL)
        held = {}
        for volume in list_mappings(self.pods[pod].spec, "volumes"):
            if get_mapping(volume, "emptyDir").get("medium") == "Memory":
                sizes = [
                    sample.volumes_mib[volume["name"]] for sample in samples if volume["name"] in sample.volumes_mib
                ]
                held[volume["name"]] = max(sizes, default=None)
        return held

    def list_listening(self, pod: str) -> dict[str, Traffic]:
        """Return the running containers of a pod that listen on a TCP port."""
        uid = self.stored[pod].uid if pod in self.stored else ""
        return {name: self.traffic[uid, name] for name in self.list_running(pod) if (uid, name) in self.traffic}

    def list_idle(self, pod: str) -> dict[str, Traffic]:
        """Return those of them that were not seen to serve anything except probes."""
        watched = self.pods[pod]
        idle = {}
        for name, traffic in self.list_listening(pod).items():
            if watched.spec.get("hostNetwork"):
                # The counters are those of the node.
                traffic = replace(traffic, connections=None, received_bytes=None)
            life_s = traffic.time_s - (watched.started_s or traffic.time_s)
            start_s = life_s if watched.ready_s is None else watched.ready_s
            if is_idle(traffic, watched.spec, life_s=life_s, start_s=start_s):
                idle[name] = traffic
        return idle

    def list_samples(self, pod: str, container: str) -> Sequence[Sample]:
        """Return the samples of all instances of a container, or of the pod."""
        if pod not in self.stored:
            return ()
        return self.samples.get((self.stored[pod].uid, container), ())

    def list_running(self, pod: str) -> dict[str, list[Sample]]:
        """Return the samples of the current instance of each running container."""
        running = {}
        for name, container in self.pods[pod].containers.items():
            if container.is_running:
                running[name] = memory.select_last_instance(self.list_samples(pod, name))
        return running

    def find_growth(self, pod: str) -> dict[str, Growth]:
        """Return the running containers of a pod whose memory is still rising."""
        rising = {}
        for name, samples in self.list_running(pod).items():
            if self.pods[pod].containers[name].has_failed:
                # Every container grows after a restart.
                continue
            if len(samples) >= memory.LEAST_SAMPLES and (growth := memory.find_growth(samples)):
                rising[name] = growth
        return rising

    def find_exhausting(self, pod: str, within_s: float) -> Growth | None:
        """Return a rise of memory that would reach the limit of a container, or of its pod, within a time."""
        watched = self.pods[pod]
        limited = [(samples, watched.containers[name].usage) for name, samples in self.list_running(pod).items()]
        limited.append((list(self.list_samples(pod, POD_LEVEL)), watched.usage))
        ready_s = (watched.find_first_s(Kind.READY) or 0) + ROUNDING_S
        for samples, usage in limited:
            if usage.limit_mib and (growth := memory.find_exhausting(samples, usage.limit_mib, within_s, ready_s)):
                return growth
        return None

    def find_thrashing(self, pod: str, container: str) -> Thrashing | None:
        """Return what a lack of memory has cost a container: in the second half of its run, if it still runs."""
        samples = self.list_running(pod).get(container)
        if samples is None:
            return self.find_any_thrashing(pod, container)
        return memory.find_thrashing(samples[len(samples) // 2 :])

    def find_any_thrashing(self, pod: str, container: str) -> Thrashing | None:
        """Return what a lack of memory has cost the last instance of a container since its start."""
        samples = memory.select_last_instance(self.list_samples(pod, container))
        if not samples:
            return None
        start_s = samples[0].time_s - _choose_interval(self.duration_s)
        at_start = replace(samples[0], time_s=start_s, reread_mib=0.0, stall_s=0.0)
        return memory.find_thrashing([at_start, *samples])

    def list_undersampled(self, pod: str) -> list[str]:
        """Return the running containers with too few samples to tell whether their memory is rising."""
        running = self.list_running(pod)
        return [name for name, samples in running.items() if len(samples) < memory.LEAST_SAMPLES]

    def get_resources(self, pod: str, container: str) -> JSON:
        """Return the resources of a container or pod as the API server stored them, with all defaults."""
        if pod not in self.stored:
            return {}
        specs = {item.name: item.spec for item in self.stored[pod].containers}
        specs[POD_LEVEL] = self.stored[pod].spec
        return dict(specs[container].get("resources", {}))


@contextmanager
def sample_memory(ctx: StageContext) -> Iterator[None]:
    """Sample the memory of all pods during a block, and save the samples."""
    interval_s = _choose_interval(ctx.experiment.get_settings("watch").duration_s)
    start_service(ctx, "lab-memory", list_output_properties(_OUTPUT), SCRIPT, str(interval_s))
    yield
    stop = ("sh", "-c", f"systemctl stop lab-memory; cat {_OUTPUT}")
    result = ctx.host.run(Command(argv=stop, timeout_s=150))
    ctx.save(SAMPLES_FILE, result.stdout)


class SampleReader:
    """Reads the samples while :func:`sample_memory` still takes them. Each of them leaves the node only once."""

    def __init__(self) -> None:
        self._text = ""

    def read(self, ctx: StageContext) -> str:
        """Return the content of :data:`SAMPLES_FILE` as if the sampling ended now."""
        argv = ("tail", f"--bytes=+{len(self._text) + 1}", _OUTPUT)
        new = ctx.host.run(Command(argv=argv, repeatable=True)).stdout
        self._text += new[: new.rfind("\n") + 1]
        return self._text + json.dumps({"kind": "end"})


def _choose_interval(duration_s: float) -> float:
    """Sample once per second, but more often in a short watch and less often in a long one."""
    if duration_s < 4 * memory.LEAST_SAMPLES:
        return max(0.25, duration_s / (4 * memory.LEAST_SAMPLES))
    return max(1.0, duration_s / _MOST_SAMPLES)


def name_file(number: int, name: str) -> str:
    """Return the name of a round's raw file. The first round has the files of an ordinary watch."""
    return name if number == 1 else f"round-{number}-{name}"


def split_raw(raw: Raw) -> list[Raw]:
    """Return the raw output of each finished round of a search, under the names of an ordinary watch."""
    first: dict[str, str] = {}
    later: dict[int, dict[str, str]] = {}
    for name, text in raw.items():
        if match := _LATER_ROUND.fullmatch(name):
            files = later.setdefault(int(match["number"]), {})
            files[match["name"]] = text
        else:
            first[name] = text
    rounds = [first, *(later[number] for number in sorted(later))]
    return [first | files for files in rounds if ROUND_FILE in files]


def _blame_wrong_ports(pod: WatchedPod) -> WatchedPod:
    containers = dict(pod.containers)
    for name in filter(pod.has_wrong_port, pod.containers):
        probes = [replace(item, starvation=None) for item in containers[name].open_probes]
        containers[name] = replace(containers[name], starvation=None, open_probes=probes)
    return replace(pod, containers=containers)


def parse_round(raw: Raw) -> Round:
    watched = parse(raw)
    record = json.loads(raw.get(ROUND_FILE, "{}"))
    stored = parse_pod_list(raw["pods-1.json"], "pods-1.json")
    admissions = read_admissions(raw)
    extension = json.loads(raw.get(EXTENSION_FILE, "{}"))
    ports = parse_ports(raw[SAMPLES_FILE])
    uids = {pod.name: pod.uid for pod in stored if pod.is_measured}
    pods = {}
    for name, pod in watched.runs[0].items():
        pod_ports = ports.get(uids.get(name, ""), Ports())
        seen = replace(pod, admission=admissions.get(name), ports=pod_ports.all, loopback_ports=pod_ports.loopback)
        pods[name] = replace(_blame_wrong_ports(seen), storage_due_s=storage.find_due_s(pod, raw))
    return Round(
        pods=pods,
        stored={pod.name: pod for pod in stored if pod.is_measured},
        samples=memory.parse_samples(raw[SAMPLES_FILE]),
        duration_s=record.get("duration_s", watched.duration_s),
        was_cut=record.get("was_cut", False),
        watched_s=watched.watched_s,
        extended_s=extension.get("seconds", 0.0),
        limit_s=extension.get("limit_s", 0.0),
        traffic=parse_traffic(raw[SAMPLES_FILE]),
    )
