"""The lines and pods of the chart of samples."""

import math
from types import SimpleNamespace

import pytest
from matplotlib.figure import Figure

from lab.core.formatting import MIB
from lab.core.sampled_quantities import MEMORY_MAX, WORKING_SET
from lab.parsers.pods import parse_lab_pods
from lab.parsers.starvation import Waits
from lab.workload_stages.pod_history.timeline import Kind
from lab.workload_stages.steps.sample_reports import chart, series
from lab.workload_stages.steps.samples.parser import StepSampleReader
from lab.workload_stages.steps.stage import STAGE
from tests.helpers.load import starve
from tests.helpers.raw import read_raw
from tests.helpers.samples import format_samples, sample_cgroup

RAW = read_raw("tests/data/captures/timeline")
RESULTS = STAGE.parse(RAW)


def read_step(rounds):
    return StepSampleReader(Waits(), is_user_mode=False).read("f", format_samples(rounds), {"u": "web"}, 0)


def list_levels(line):
    return [None if math.isnan(value) else value for _, value in line]


def sample_all_steps():
    """Return the capture with a sample of each listed pod at the end of each step."""
    raw = dict(RAW)
    for step in RESULTS.steps.values():
        pods = parse_lab_pods(RAW[f"{step.number}-pods.json"]).values()
        cgroups = [sample_cgroup(pod.uid, "app", current=MIB, limit=64 * MIB) for pod in pods]
        raw[f"{step.number}-samples.jsonl"] = format_samples({step.snapshot.time_s: cgroups})
    return STAGE.parse(raw)


def test_a_line_breaks_at_a_restart_and_at_a_gap():
    instances = {0: "a", 1: "a", 2: "b", 9: "b"}
    step = read_step({at: [sample_cgroup("u", "app", instance=name, current=MIB)] for at, name in instances.items()})
    assert list_levels(series.trace([step], "web", "app", WORKING_SET)) == [1, 1, None, 1, None, 1]


def test_a_line_never_runs_back_in_time():
    steps = [
        read_step({at: [sample_cgroup("u", "app", current=at * MIB)] for at in times}) for times in ((1, 4), (2, 3))
    ]
    assert list_levels(series.trace(steps, "web", "app", WORKING_SET)) == [1, 2, 3, 4]


def test_a_kill_is_marked_at_the_usage_before_it():
    line = [(1, 300.0), (2, 550.0), (3, 2.0), (3, math.nan)]
    assert [series.find_level(line, time_s) for time_s in (0, 2.9, 9)] == [300, 550, 2]


def test_the_only_container_of_a_pod_has_the_lower_of_both_limits():
    limits = [("max", "max"), (64 * MIB, "max"), ("max", 32 * MIB), (64 * MIB, 16 * MIB)]
    rounds = {
        at: [sample_cgroup("u", limit=of_pod), sample_cgroup("u", "app", limit=own)]
        for at, (of_pod, own) in enumerate(limits)
    }
    only = series.Series("web", "app", "web", stands_for_pod=True)
    assert list_levels(series.trace_limit([read_step(rounds)], only, MEMORY_MAX)) == [None, 64, 32, 16]


@pytest.mark.parametrize(
    ("count", "claimed", "shown", "sentence"),
    [
        (6, {"p1"}, "012345", ""),
        (8, {"p1", "p3", "restarts"}, "13", "Of 8 pods, the chart shows the 2 that the claims name."),
        (8, {"restarts"}, "234567", "Of 8 pods, the chart shows the 6 with the largest working sets."),
        (7, {f"p{number}" for number in range(7)}, "0123456", ""),
    ],
)
def test_beyond_six_pods_the_claims_choose(monkeypatch, count, claimed, shown, sentence):
    names = {str(number): f"p{number}" for number in range(count)}
    text = format_samples({0: [sample_cgroup(uid, current=int(uid)) for uid in names]})
    step = StepSampleReader(Waits(), is_user_mode=False).read("f", text, names, 0)
    monkeypatch.setattr(series, "list_sampled_steps", lambda results: [(None, step)])

    assert series.choose_pods([RESULTS], {}, claimed) == ([f"p{number}" for number in shown], sentence)


def test_each_version_has_its_own_time_axis_with_named_steps_and_marked_events():
    results = sample_all_steps()
    figure = Figure(figsize=(12, 8))

    chart.draw(figure, [("v1.36.5", results), ("v1.37.1", results)], {}, set())

    first, second = figure.axes
    assert [axes.get_title("left") for axes in (first, second)] == ["v1.36.5", "v1.37.1"]
    assert not first.get_shared_x_axes().joined(first, second)
    assert {line.get_marker() for line in first.lines} == {"None", "s", "v"}
    caption = figure.subfigs[-1].texts[0].get_text().replace("\n", " ")
    for step, label in zip(results.steps.values(), first.texts, strict=True):
        assert label.get_text().replace("\n", " ") == step.name or f"{label.get_text()} {step.name}" in caption
    assert (chart.has_samples(results), chart.has_samples(RESULTS)) == (True, False)


def test_a_node_that_was_always_starved_gets_an_empty_panel_for_cpu():
    start_s = RESULTS.steps["loop"].snapshot.time_s
    uid = parse_lab_pods(RAW["2-pods.json"])["batch"].uid
    text = format_samples({start_s + second: [sample_cgroup(uid, "app", used_s=1 + second)] for second in range(9)})
    figure = Figure(figsize=(12, 8))

    chart.draw(figure, [("v1.37.1", STAGE.parse(starve(RAW | {"2-samples.jsonl": text}, start_s)))], {}, {"cores"})

    _, cpu = figure.axes
    assert [text.get_text() for text in cpu.texts] == ["unknown"]
    assert cpu.get_ylim()[1] == chart.LEAST_CORES
    assert "unknown where the node was starved" in figure.subfigs[-1].texts[0].get_text().replace("\n", " ")


def draw_step(number, claimed=frozenset(), *, cores=0.0, high="max"):
    """Return the chart of the capture, with samples of the pod ``batch`` in one step."""
    end_s = list(RESULTS.steps.values())[number - 1].snapshot.time_s
    uid = parse_lab_pods(RAW["2-pods.json"])["batch"].uid
    rounds = {end_s - 3 + at: [sample_cgroup(uid, "app", used_s=1 + cores * at, high=high)] for at in range(3)}
    figure = Figure(figsize=(12, 8))
    results = STAGE.parse(RAW | {f"{number}-samples.jsonl": format_samples(rounds)})
    chart.draw(figure, [("v1.37.1", results)], {}, claimed)
    return figure


def list_legend(figure):
    return [text.get_text() for text in figure.subfigs[0].legends[0].get_texts()]


@pytest.mark.parametrize(
    ("step", "cores", "claimed", "has_cpu"),
    [(2, 0.09, set(), False), (2, 0.11, set(), True), (1, 0.9, set(), False), (2, 0.0, {"throttled_share"}, True)],
)
def test_cpu_gets_panels_if_a_claim_reads_it_or_a_pod_is_busy_after_the_first_step(step, cores, claimed, has_cpu):
    figure = draw_step(step, claimed, cores=cores)

    assert [axes.get_ylabel() for axes in figure.axes] == ["Memory (MiB)", "CPU (cores)"][: 1 + has_cpu]
    assert ("working set, CPU usage" in list_legend(figure)) == has_cpu


def test_memory_high_is_drawn_only_where_it_is_set():
    figure = draw_step(2, high=40 * MIB)

    assert [40, 40, 40] in [list(line.get_ydata()) for line in figure.axes[0].lines]
    assert "memory.high" in list_legend(figure)
    assert "memory.high" not in list_legend(draw_step(2))


def test_samples_without_memory_high_get_its_value_at_the_end_of_the_step():
    rounds = {at: [sample_cgroup("u", "app")] for at in range(2)}
    for (cgroup,) in rounds.values():
        del cgroup["memory.high"]
    container = SimpleNamespace(name="app", cgroup=SimpleNamespace(files={"memory.high": str(40 * MIB)}))
    pods = {"web": SimpleNamespace(observed=SimpleNamespace(containers=[container]))}
    step = SimpleNamespace(snapshot=SimpleNamespace(samples=read_step(rounds), pods=pods))

    line = series.trace_memory_high(SimpleNamespace(steps={"leak": step}), series.Series("web", "app", "web"))

    assert line == [(0, 40), (1, 40)]


@pytest.mark.parametrize(("new_mib", "marked"), [(32, [(0, 32)]), (64, [(0, 64)])], ids=["limit", "only requests"])
def test_a_resize_is_marked_only_on_what_it_has_changed(new_mib, marked):
    def sample(at):
        app = sample_cgroup("u", "app", instance="a", limit=(64 if at < 20 else new_mib) * MIB)
        sidecar = sample_cgroup("u", "proxy", instance="p", limit=16 * MIB)
        init = [sample_cgroup("u", "migrate", instance="m", limit=8 * MIB)] if at < 3 else []
        return [*init, app, sidecar]

    memory, cpu = Figure().subplots(2)
    resized = SimpleNamespace(kind=Kind.RESIZED, pod="web", container="", first_time_s=None, time_s=20)
    step = read_step({at: sample(at) for at in range(30)})
    panel = chart._Panel(memory=memory, cpu=cpu, origin_s=20, steps=[step], events=[resized])

    chart._draw_events(panel, [series.Series("web", name, name) for name in ("migrate", "app", "proxy")])

    assert ([tuple(line.get_xydata()[0]) for line in memory.lines], len(cpu.lines)) == (marked, 0)
