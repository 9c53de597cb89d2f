"""A node on which models of programs run. It answers the stage's rounds with the raw files of a real one.

Its API server, scheduler and kernel are written from the Kubernetes documentation, not from the lab's rules.
"""

import copy
import json
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path
from tempfile import TemporaryDirectory
from types import SimpleNamespace
from unittest import mock

from lab.kubernetes.client.status import read_status
from lab.stages.common.collecting.context import StageContext
from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.tryout import adhoc
from labtools.tryout.limits import stage
from labtools.tryout.limits.search import Search
from labtools.tryout.limits.trials import Target
from tests.helpers.raw import read_raw
from tests.labtools.manifests import open_input

MIB = 1 << 20
NO_LIMIT = float("inf")
CAPTURE = read_raw("tests/data/captures/limits/cache")
NODE_TEXTS = {name: CAPTURE[name] for name in ("node-facts.txt", "gates-kubelet.txt", "gates-apiserver.txt")}
RESERVED_MIB = 512


@dataclass(frozen=True, kw_only=True)
class Life:
    """What a program does under one limit. The functions take the seconds since its start."""

    used: Callable[[float], float]
    exit_code: int | None = None
    end_s: float = 1.0
    ready_s: float = 0.0
    cache_mib: float = 0.0
    reread: Callable[[float], float] = lambda second: 0
    stall: Callable[[float], float] = lambda second: 0
    shared: Callable[[float], float] = lambda second: 0
    shared_size_mib: float = 0.0
    killed_workers: int = 0
    log: str = ""
    needs: str = ""
    """The container without which it exits."""
    connections: int | None = None
    """How many its pod has accepted, if it listens."""


def holds(size_mib, after_s=0, **fields):
    return lambda limit_mib: Life(used=lambda second: size_mib if second >= after_s else 3, **fields)


def fills_heap(live_mib, share=0.25, end_s=1.0):
    """A runtime with a heap of a share of its limit, which exits when that is full."""

    def run(limit_mib):
        heap_mib = min(limit_mib, 4096) * share
        exit_code = 1 if heap_mib < live_mib else None
        return Life(used=lambda second: min(heap_mib, live_mib), exit_code=exit_code, end_s=end_s)

    return run


def scans(file_mib):
    """A database that reads its whole file once per second."""

    def run(limit_mib):
        cache_mib = min(file_mib, limit_mib - 3)
        lost_mib = file_mib if cache_mib < file_mib else 0
        return Life(used=lambda second: 3, cache_mib=cache_mib, reread=lambda second: lost_mib * second)

    return run


def exits(code, **fields):
    return lambda limit_mib: Life(used=lambda second: 3, exit_code=code, **fields)


def container(name="app", limit=None, request=None):
    resources = {}
    for kind, size_mib in {"limits": limit, "requests": request}.items():
        if size_mib:
            resources[kind] = {"memory": f"{size_mib}Mi"}
    return {"name": name, "image": "app", "resources": resources}


def pod(name, *containers, **spec):
    return {
        "apiVersion": "v1",
        "kind": "Pod",
        "metadata": {"name": name},
        "spec": {"containers": [*containers], **spec},
    }


def limit_range(scope, key, value):
    item = {"type": scope, key: {"memory": str(value) if key == "maxLimitRequestRatio" else f"{value}Mi"}}
    return {"apiVersion": "v1", "kind": "LimitRange", "metadata": {"name": "rules"}, "spec": {"limits": [item]}}


def read_mib(owner, kind):
    quantity = owner.get("resources", {}).get(kind, {}).get("memory")
    return float(quantity.removesuffix("Mi")) if quantity else None


def list_containers(spec):
    return [*spec.get("initContainers", ()), *spec["containers"]]


class SimulatedNode:
    """``programs`` has a function of the limit for each ``pod/container``. ``history`` has every round's outcomes."""

    def __init__(self, objects, programs, *, node_mib=8000, duration_s=12, has_services=False):
        self.programs = programs
        self.node_mib = node_mib
        self.has_services = has_services
        self.rules = [item for obj in objects if obj["kind"] == "LimitRange" for item in obj["spec"]["limits"]]
        self.history = []
        self.durations = []
        self.refusals = []
        self.lines = []
        self.raw = dict(NODE_TEXTS)
        self.before_round = lambda number: None
        self._samples = ""
        with TemporaryDirectory() as folder:
            manifest = Path(folder, "pods.json")
            manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": objects}))
            finder = PodFinder(open_input(manifest), "try")
            self.workloads = collect_workloads(finder, finder.stream(), "pods.json")
            tables = {"node": {"real_images": True}, "stages": {"watch": {"duration_s": duration_s}}}
            self.experiment = adhoc.build_experiment(self.workloads, Path(folder), **tables)

    def search(self):
        """Run the stage, and return the search that its files give."""
        node = {"status": {"allocatable": {"memory": f"{self.node_mib + RESERVED_MIB}Mi"}}}
        cluster = SimpleNamespace(
            texts=NODE_TEXTS,
            node=SimpleNamespace(host=SimpleNamespace(run=lambda command: SimpleNamespace(stdout=self._samples))),
            kubectl=SimpleNamespace(get_text=lambda *_: json.dumps(node)),
        )
        context = StageContext(
            cluster=cluster,
            experiment=self.experiment,
            stamped=(),
            save=self.raw.__setitem__,
            params={},
            seed=0,
            progress=self.lines.append,
        )
        with (
            mock.patch.object(stage.watch, "collect", self._run_first),
            mock.patch.object(stage.watch, "run_window", self._run),
            mock.patch.object(stage, "_delete_pods"),
        ):
            stage.SEARCH_STAGE.collect(context)
        return Search.replay(self.raw)

    def _run_first(self, ctx, should_stop):
        names = list(ctx.experiment.pods)
        plan = {
            "windows": [{"repetition": 1, "pods": names}],
            "containers": {name: list(ctx.experiment.cases[name].containers) for name in names},
            "neighbour": None,
            "duration_s": ctx.experiment.get_settings("watch").duration_s,
            "engine": "kvm",
            "services": self.has_services,
        }
        ctx.save("plan.json", json.dumps(plan))
        self._run(ctx, 1, names, should_stop)

    def _run(self, ctx, _number, names, should_stop):
        self.before_round(len(self.history) + 1)
        duration_s = int(ctx.experiment.get_settings("watch").duration_s)
        specs = {}
        rejected = {}
        for name in names:
            spec = self._add_defaults(copy.deepcopy(dict(ctx.experiment.cases[name].spec)))
            if self._is_allowed(spec):
                specs[name] = spec
            else:
                rejected[name] = "rejected: LimitRange"
        requested_mib = sum(read_mib(item, "requests") or 0 for spec in specs.values() for item in spec["containers"])
        if rejected or requested_mib > self.node_mib:
            self.refusals.append(len(self.history) + 1)
        runs = self._start(specs, duration_s)
        seconds = duration_s
        for second in sorted({int(run.end_s) + 1 for run in runs.values() if run.end_s < duration_s - 1}):
            statuses = {name: read_status(self._describe(name, spec, runs, second)) for name, spec in specs.items()}
            if should_stop(statuses):
                seconds = second
                break
        self.durations.append(seconds)
        self.history.append({target.title: (run.limit_mib, run.works(duration_s)) for target, run in runs.items()})
        pods = [self._describe(name, spec, runs, seconds) for name, spec in specs.items()]
        ctx.save("pods-1.json", json.dumps({"items": pods}))
        ctx.save("events-1.json", json.dumps({"items": []}))
        ctx.save("controller-1.json", json.dumps({"not_created": rejected, "snapshots": []}))
        ctx.save("watch-1.jsonl", format_records("pod-watch", self._count(runs, seconds)))
        self._samples = format_records("pod-memory", [item for run in runs.values() for item in run.sample(seconds)])

    def _add_defaults(self, spec):
        for item in list_containers(spec):
            resources = item.setdefault("resources", {})
            for rule in self.rules:
                if rule["type"] == "Container" and "max" in rule:
                    resources.setdefault("limits", {}).setdefault("memory", rule["max"]["memory"])
            if "limits" in resources:
                resources.setdefault("requests", {}).setdefault("memory", resources["limits"]["memory"])
        return spec

    def _is_allowed(self, spec):
        pairs = [(read_mib(item, "requests") or 0, read_mib(item, "limits") or 0) for item in spec["containers"]]
        if any(0 < limit < request for request, limit in pairs):
            return False
        total = tuple(map(sum, zip(*pairs, strict=True)))
        for rule in self.rules:
            for request, limit in pairs if rule["type"] == "Container" else [total]:
                if "max" in rule and not 0 < limit <= float(rule["max"]["memory"].removesuffix("Mi")):
                    return False
                ratio = float(rule.get("maxLimitRequestRatio", {}).get("memory", 0))
                if ratio and not 0 < limit <= request * ratio:
                    return False
        return True

    def _start(self, specs, duration_s):
        runs = {}
        for name, spec in specs.items():
            for item in list_containers(spec):
                target = Target(name, item["name"])
                limit_mib = read_mib(item, "limits") or read_mib(spec, "limits") or NO_LIMIT
                runs[target] = run = ContainerRun(target, limit_mib, self.programs[target.title](limit_mib), duration_s)
                if item in spec.get("initContainers", ()) and run.exit_code != 0:
                    break
        for run in runs.values():
            needed = [other for target, other in runs.items() if target.title == run.life.needs]
            if any(other.exit_code for other in needed) and not run.exit_code:
                run.exit_code, run.end_s = 1, 2.0
        return runs

    def _describe(self, name, spec, runs, second):
        status = {"phase": "Running", "qosClass": "Burstable"}
        for key, field in (("initContainers", "initContainerStatuses"), ("containers", "containerStatuses")):
            status[field] = []
            for item in spec.get(key, ()):
                run = runs.get(Target(name, item["name"]))
                waiting = {"restartCount": 0, "ready": False, "state": {"waiting": {"reason": "PodInitializing"}}}
                status[field].append({"name": item["name"], **(run.describe(second) if run else waiting)})
        is_initialized = all(Target(name, item["name"]) in runs for item in spec["containers"])
        status["conditions"] = [{"type": "Initialized", "status": str(is_initialized)}]
        return {"metadata": {"name": name, "namespace": "lab", "uid": name}, "spec": spec, "status": status}

    def _count(self, runs, seconds):
        records = [record for run in runs.values() for record in run.count(seconds)]
        for name in dict.fromkeys(target.pod for target in runs):
            pod_records = [record for record in records if record["kind"] == "cgroup" and record["uid"] == name]
            records.append(
                {**pod_records[0], "id": None, "container": "", "peak": sum(record["peak"] for record in pod_records)}
            )
        return records


class ContainerRun:
    """One container in one round. It is not restarted."""

    def __init__(self, target, limit_mib, life, duration_s):
        self.target = target
        self.id = target.title.replace("/", "-")
        self.limit_mib = limit_mib
        self.life = life
        self.exit_code = life.exit_code
        self.end_s = NO_LIMIT if life.exit_code is None else life.end_s
        for second in range(duration_s):
            if second < self.end_s and life.used(second) > limit_mib:
                self.exit_code, self.end_s = 137, second + 0.5

    def works(self, duration_s):
        has_failed = self.exit_code and self.end_s < duration_s
        is_reading = self.life.reread(duration_s) > self.life.reread(duration_s / 2)
        return not (has_failed or is_reading or self.life.killed_workers or self.life.ready_s > duration_s)

    def describe(self, second):
        status = {"restartCount": 0, "containerID": f"containerd://{self.id}"}
        if second < self.end_s:
            return status | {"ready": second >= self.life.ready_s, "state": {"running": {}}}
        reason = {0: "Completed", 137: "OOMKilled"}.get(self.exit_code, "Error")
        ended = {"exitCode": self.exit_code, "reason": reason, "containerID": status["containerID"]}
        return status | {"ready": False, "state": {"terminated": ended}}

    def count(self, seconds):
        has_ended = self.end_s <= seconds
        used_mib = max(self.life.used(second) for second in range(seconds) if second < self.end_s)
        yield {
            "kind": "cgroup",
            "uid": self.target.pod,
            "id": self.id,
            "container": self.target.container,
            "final": True,
            "populated": int(not has_ended),
            "peak": int(min(used_mib + self.life.cache_mib, self.limit_mib) * MIB),
            "oom_kill": int(has_ended and self.exit_code == 137) + self.life.killed_workers,
            "nr_periods": 0,
            "nr_throttled": 0,
        }
        finished_ns = 1 + int(self.end_s * 1e9) if has_ended else 0
        yield {"kind": "instance", "id": self.id, "started_ns": 1, "finished_ns": finished_ns}
        if self.life.log:
            yield {"kind": "log", "id": self.id, "text": self.life.log, "tail": True}

    def sample(self, seconds):
        life = self.life
        for second in range(int(min(seconds, self.end_s))):
            yield {
                "kind": "sample",
                "t": second,
                "uid": self.target.pod,
                "id": self.id,
                "container": self.target.container,
                "used": life.used(second) * MIB,
                "cache": life.cache_mib * MIB,
                "shared": life.shared(second) * MIB,
                "shared_size": life.shared_size_mib * MIB,
                "reread": life.reread(second) * MIB,
                "stall_us": life.stall(second) * 1e6,
            }
        if life.connections is not None and seconds < self.end_s:
            counters = {"ports": [80], "connections": life.connections, "received": 100 * life.connections}
            yield {"kind": "traffic", "uid": self.target.pod, "container": self.target.container, **counters}


def format_records(program, records):
    lines = [{"kind": "start", "program": program, "version": 1}, *records, {"kind": "end", "own_s": 0}]
    return "".join(json.dumps({"t": 0, **line}) + "\n" for line in lines)
