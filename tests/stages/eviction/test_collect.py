"""What the eviction stage does before the hog starts: it frees memory, checks the headroom and explains a shortage."""

import json
from dataclasses import replace
from unittest.mock import Mock

import pytest

from lab.core.formatting import MIB
from lab.core.model import CommandError, NodeError, NodeFault, WaitTimeout
from lab.experiment.loading import assemble_experiment
from lab.nodes import host, page_cache
from lab.nodes.host import Completed
from lab.stages import by_name
from lab.stages.common.collecting.context import RunningPod
from lab.stages.common.contract import Options
from lab.stages.eviction import headroom, working_sets
from tests.helpers.captures import EXPERIMENT
from tests.helpers.hog_output import build_hog_output
from tests.stages.node_programs import Clock

STAGE = by_name["eviction"]
CAPACITY_MIB = 4000
LEAST_MIB = 2048 + 555 + 1
"""The least available memory with which the bundled pods stay above the threshold."""
LOW_ON_MEMORY = "The node was low on resource: memory. Threshold quantity: 2Gi, available: 1947648Ki. "


def build_summary(available_mib, time="T1"):
    used_mib = CAPACITY_MIB - available_mib
    memory = {"time": time, "availableBytes": available_mib * MIB, "workingSetBytes": used_mib * MIB}
    return json.dumps({"node": {"memory": memory}})


def build_failed_pod(message=LOW_ON_MEMORY, reason="Evicted"):
    status = {"phase": "Failed", "reason": reason, "message": message}
    return {"metadata": {"namespace": "lab", "name": "evict-be", "uid": "uid"}, "spec": {}, "status": status}


def build_working_sets(summary, **end):
    records = [
        {"kind": "start", "program": "working-set", "version": 2},
        {"kind": "poll", "summary": summary},
        {"kind": "end", "ok": False, "off": ["evict-be"], "gone": [], **end},
    ]
    return "\n".join(map(json.dumps, records))


class FakeNode:
    """A stage context whose kubelet gives these summaries in turn, and then repeats the last one."""

    def __init__(self, *summaries, provider="digitalocean", memory_mib=4096, threshold="2Gi"):
        self.summaries = list(summaries)
        self.actions = []
        self.saved = {}
        self.arguments = {}
        self.pods = []
        self.working_sets = ""
        self.hog = ""
        self.kernel_mib = 3000
        self.cache_mib = 0
        self.drop_error = ""
        self.is_dropping = False
        ctx = self.ctx = Mock(experiment=EXPERIMENT, params=STAGE.params(Options(reps=2)))
        ctx.cluster.node = Mock(host=ctx.host, provider=provider, facts={"memory_mib": str(memory_mib)})
        config = {"evictionHard": {"memory.available": threshold}}
        ctx.cluster.texts = {"configz.json": json.dumps({"kubeletconfig": config})}
        ctx.unstartable = set()
        ctx.save = self.save
        ctx.host.run = self.run
        ctx.measure = self.measure
        ctx.ensure_pods.side_effect = self.start_pods
        ctx.wait_healthy = lambda: self.actions.append("wait")
        ctx.list_pods = lambda: {pod["metadata"]["name"]: pod for pod in self.pods}
        ctx.kubectl.get_text = lambda *args: json.dumps({"items": self.pods})

    def save(self, name, text):
        assert name not in self.saved, "raw output is never overwritten"
        self.saved[name] = text

    def run(self, command):
        if page_cache.UNIT in " ".join(command.argv):
            self.is_dropping = command.argv[0] == "systemd-run"
            return None
        if command.argv[-1] == page_cache.DROP:
            self.actions.append("drop")
            return Completed(exit_status=int(bool(self.drop_error)), stdout="", stderr=self.drop_error, seconds=0)
        if command.argv[-1] == "/proc/meminfo":
            text = f"MemAvailable: {self.kernel_mib * 1024} kB\nActive(file): {self.cache_mib * 1024} kB\n"
            return Completed(exit_status=0, stdout=text, stderr="", seconds=0)
        self.actions.append("summary")
        summary = self.summaries.pop(0) if len(self.summaries) > 1 else self.summaries[0]
        if isinstance(summary, Exception):
            raise summary
        return Completed(exit_status=0, stdout=summary, stderr="", seconds=0)

    def start_pods(self, names):
        self.actions.append("pods")
        return {name: RunningPod(name=name, uid=name, container_id="") for name in names}

    def measure(self, script, save_as, *args, timeout_s):
        self.actions.append(script)
        self.arguments[script] = dict(arg.split("=", 1) for arg in args)
        assert self.is_dropping == (script != "hog.py"), "the cache is kept small until the hog starts"
        if script == "working_set.py" and self.working_sets:
            return self.working_sets, "working_set.py exited with status 1: Killed"
        return self.hog, ""

    def fail(self, kind=NodeError):
        """Run the stage, which must fail before the hog starts. Return the message."""
        with pytest.raises(kind) as caught:
            STAGE.collect(self.ctx)
        assert "hog.py" not in self.actions
        return str(caught.value)


@pytest.fixture(autouse=True)
def clock(monkeypatch):
    fake = Clock()
    monkeypatch.setattr(host, "time", fake)
    return fake


def test_the_page_cache_is_dropped_before_every_repetition_and_enough_memory_costs_no_wait(clock):
    node = FakeNode(build_summary(LEAST_MIB))
    started_s = clock.now

    STAGE.collect(node.ctx)

    repetition = ["wait", "pods", "working_set.py", "summary", "hog.py"]
    assert node.actions == ["drop", "summary", *repetition, "drop", *repetition]
    assert clock.now == started_s
    assert node.saved["stats-summary.json"] == build_summary(LEAST_MIB)


def test_a_node_that_cannot_drop_its_cache_is_still_measured():
    node = FakeNode(build_summary(3000))
    node.drop_error = "Read-only file system"

    STAGE.collect(node.ctx)

    node.ctx.progress.assert_called_with("cannot drop the page cache: Read-only file system")
    assert node.actions.count("hog.py") == 2


def test_a_sample_from_before_the_drop_does_not_fail_the_stage():
    node = FakeNode(build_summary(1900), build_summary(1900), build_summary(2900, "T2"))

    STAGE.collect(node.ctx)

    assert node.saved["stats-summary.json"] == build_summary(2900, "T2")


def test_a_shortage_is_reported_with_its_numbers_before_any_other_wait():
    node = FakeNode(build_summary(1900), build_summary(LEAST_MIB - 1, "T2"))

    assert node.fail() == (
        "the node has too little memory for this stage: the kubelet reported 2603 MiB available without the pods, "
        "they use 555 MiB, and it evicts below 2048 MiB. Use `--size s-4vcpu-8gb`."
    )
    assert node.actions == ["drop", "summary", "summary"]


@pytest.mark.parametrize(
    ("provider", "memory_mib", "advice"),
    [
        ("digitalocean", 4096, "Use `--size s-4vcpu-8gb`."),
        ("digitalocean", 8192, "Use a `--size` with at least 10240 MiB of memory."),
        ("local", 4096, "Set `[node] memory_mib = 6144` in cases.toml."),
        ("host", 4096, "Stop other programs on the host, or use one with 6 GiB of memory."),
    ],
)
def test_the_advice_fits_the_provider_and_the_shortage(provider, memory_mib, advice):
    node = FakeNode(build_summary(1600), build_summary(1600, "T2"), provider=provider, memory_mib=memory_mib)

    assert node.fail().endswith(f" MiB. {advice}")


@pytest.mark.parametrize(("threshold", "threshold_mib"), [("1500Mi", 1500), ("10%", 400), ("0%", 0), ("100%", 0)])
def test_the_threshold_is_the_one_in_effect(threshold, threshold_mib):
    node = FakeNode(build_summary(2200), threshold=threshold)

    assert headroom.check(node.ctx, 555).threshold_mib == threshold_mib


@pytest.mark.parametrize(
    "summary",
    [build_summary(1900), CommandError("curl: 500"), "{", '{"node": {"memory": {"time": "T1"}}}'],
    ids=["outdated", "error", "truncated", "incomplete"],
)
def test_a_missing_figure_is_not_a_shortage(summary):
    node = FakeNode(summary)

    STAGE.collect(node.ctx)

    assert node.ctx.progress.call_args_list[0].args[0].startswith("cannot check that the pods fit")
    assert node.actions.count("hog.py") == 2


@pytest.mark.parametrize("moment", ["while the pods start", "while they allocate", "just before the hog"])
def test_an_early_eviction_is_reported_with_the_numbers_and_a_size(moment):
    node = FakeNode(build_summary(2650))
    node.pods = [build_failed_pod()]
    if moment == "while the pods start":
        node.ctx.ensure_pods.side_effect = NodeError("pod evict-be: failed")
    elif moment == "while they allocate":
        node.working_sets = build_working_sets({"pods": {}}, gone=["evict-be"])

    message = node.fail()

    assert message.startswith("the node has too little memory for this stage: the kubelet evicted evict-be before")
    for text in ("2650 MiB available", "use 555 MiB", "below 2048 MiB", "--size s-4vcpu-8gb", "available: 1947648Ki"):
        assert text in message
    assert "Evicted" in node.saved["1-pods-before.json"]


def test_the_status_of_a_stopped_pod_is_awaited(clock):
    node = FakeNode(build_summary(2650))
    node.pods = [{**build_failed_pod(), "status": {"phase": "Running"}}]
    node.working_sets = build_working_sets({"pods": {}}, gone=["evict-be"])

    def report_eviction(seconds):
        node.pods = [build_failed_pod()]

    clock.sleep = report_eviction

    assert "the kubelet evicted evict-be" in node.fail()


@pytest.mark.parametrize(
    "pod",
    [build_failed_pod("The node was low on resource: ephemeral-storage."), build_failed_pod("exit code 1", "Error")],
    ids=["evicted for disk", "crashed"],
)
def test_a_pod_that_stops_for_another_reason_gets_no_advice_about_memory(pod):
    node = FakeNode(build_summary(3000))
    node.pods = [pod]
    node.working_sets = build_working_sets({"pods": {}}, gone=["evict-be"])

    message = node.fail()

    assert message.endswith(pod["status"]["message"])
    assert "memory" not in message


def test_a_fault_of_the_node_is_not_replaced():
    node = FakeNode(build_summary(3000))
    node.pods = [build_failed_pod()]
    node.ctx.ensure_pods.side_effect = NodeFault("k3s exited")

    assert node.fail(NodeFault) == "k3s exited"


@pytest.mark.parametrize(
    ("summary", "state"),
    [
        ({"pods": {"lab/evict-be": 20 * MIB}}, "pod evict-be: uses 20 MiB, expected 51 MiB"),
        ({"pods": {}}, "pod evict-be: has no statistics"),
        ({"error": "status 500"}, "unreadable: status 500"),
    ],
)
def test_a_timeout_says_what_the_kubelet_reported(summary, state):
    node = FakeNode(build_summary(3000))
    node.working_sets = build_working_sets(summary)

    assert state in node.fail(WaitTimeout)


def test_a_script_that_crashed_is_not_called_a_timeout():
    node = FakeNode(build_summary(3000))
    node.working_sets = "{"

    assert node.fail() == "repetition 1: working_set.py exited with status 1: Killed"


def build_settings(hard, soft="0%", grace="0s"):
    values = {"evictionHard": hard, "evictionSoft": soft, "evictionSoftGracePeriod": grace}
    return {name: {"memory.available": value} for name, value in values.items()}


@pytest.mark.parametrize(
    ("settings", "target_mib", "deadline_s"),
    [
        ({}, 1000, 240),
        (build_settings("500Mi"), 300, 240),
        (build_settings("5%"), 100, 240),
        (build_settings("100Mi", "1Gi", "1m30s"), 824, 240 + 5 * 90),
        (build_settings("500Mi", "1Gi", "1h"), 300, 240),
    ],
)
def test_the_hog_follows_the_threshold(settings, target_mib, deadline_s):
    node = FakeNode(build_summary(3000))
    node.ctx.experiment = replace(EXPERIMENT, kubelet=settings)

    STAGE.collect(node.ctx)

    hog = node.arguments["hog.py"]
    assert (int(hog["target_mib"]), float(hog["deadline_s"])) == (target_mib, deadline_s)


def build_reserving_node(threshold, excess_mib):
    """The kubelet's sample before the hog starts is outdated at first."""
    outdated = build_summary(3900)
    node = FakeNode(outdated, outdated, build_summary(3000 + excess_mib, "T2"), threshold=threshold)
    node.ctx.experiment = replace(EXPERIMENT, kubelet=build_settings(threshold))
    node.ctx.params["repetitions"] = 1
    return node


@pytest.mark.parametrize(
    ("threshold", "excess_mib", "cache_mib", "target_mib"),
    [("5%", 20, 99, 90), ("10%", 90, 99, 179), ("500Mi", 212, 0, 224), ("500Mi", -60, 90, 300), ("2Gi", 212, 0, 1000)],
)
def test_the_hog_crosses_the_threshold_by_the_figure_of_the_kubelet(threshold, excess_mib, cache_mib, target_mib):
    node = build_reserving_node(threshold, excess_mib)
    node.cache_mib = cache_mib

    STAGE.collect(node.ctx)

    assert int(node.arguments["hog.py"]["target_mib"]) == target_mib


def test_without_a_safe_target_the_stage_stops_for_good_and_its_advice_works():
    node = build_reserving_node("5%", 119)

    message = node.fail()

    assert "3119 MiB as available when MemAvailable is 3000 MiB" in message
    assert '"memory.available" = "400Mi"' in message
    assert node.ctx.unstartable
    STAGE.collect(build_reserving_node("400Mi", 119).ctx)


def test_a_hog_that_missed_the_threshold_is_not_repeated():
    node = build_reserving_node("5%", 0)
    node.ctx.params["repetitions"] = 2
    node.hog = build_hog_output(kubelet_mib=224, kernel_mib=105, ok=False)

    with pytest.raises(NodeError, match="224 MiB as available when MemAvailable is 105 MiB"):
        STAGE.collect(node.ctx)

    assert node.actions.count("hog.py") == 1
    assert node.ctx.unstartable


def test_a_percentage_that_is_too_low_on_this_node_fails_before_the_pods_start():
    node = FakeNode(build_summary(3000))
    node.ctx.experiment = replace(EXPERIMENT, kubelet=build_settings("2%"))

    assert 'press = { available = "64Mi", once = true }' in node.fail()
    assert "pods" not in node.actions


def test_the_hog_does_not_wait_for_a_critical_pod():
    node = FakeNode(build_summary(3000))
    metadata = {"namespace": "lab", "name": "evict-be", "uid": "1"}
    node.pods = [{"metadata": metadata, "spec": {"containers": [], "priority": 2_000_000_000}, "status": {}}]

    STAGE.collect(node.ctx)

    assert node.arguments["hog.py"].keys() & {"evict-be", "evict-ctl"} == {"evict-ctl"}


@pytest.mark.parametrize(
    ("load", "samples_mib"),
    [({"file_mib": 100}, [60, 151, 151, 151]), ({"write_mib": 100}, [53, 53, 53]), ({"busy": 100}, [65])],
)
def test_other_loads_may_add_to_a_working_set_until_it_is_steady(tmp_path, load, samples_mib):
    ctx = FakeNode().ctx
    ctx.experiment = assemble_experiment(tmp_path, {"cases": {"web": {"memory_mib": 50, **load}}}, {})
    remaining = list(samples_mib)

    def measure(script, file, *args, timeout_s):
        options = dict(arg.split("=", 1) for arg in args)
        size = int(options["web"].removeprefix("uid:"))
        tolerance = int(options["tolerance"])
        sample = remaining.pop(0) * MIB
        assert 45 * MIB == size - tolerance <= sample <= size + tolerance
        return build_working_sets({"pods": {"lab/web": sample}}), ""

    ctx.measure = measure
    working_sets.wait(ctx, {"web": RunningPod(name="web", uid="uid", container_id="")}, {"web": 51}, 1)

    assert not remaining
