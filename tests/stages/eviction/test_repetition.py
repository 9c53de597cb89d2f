"""Parsing one repetition of the eviction stage: order, times, available memory, OOM kills and critical pods."""

import json
import re
from dataclasses import replace
from typing import Any
from unittest.mock import ANY

import pytest

from lab.core.model import Missing, ParseError
from lab.stages.eviction.observation import Evictions, explain_missing
from lab.stages.eviction.repetition import Evicted, Repetition, parse_ranked_pods, parse_repetition, shorten_names
from lab.stages.eviction.report import notes, tables
from tests.helpers.captures import load, versions

MIB = 1 << 20
CASES = ("evict-a", "evict-b")
START = 1_700_000_000.0


def line(after_s: float, message: str, level: str = "I") -> str:
    """A line of the kubelet's log as ``journalctl -o short-unix`` prints it, ``after_s`` after the hog's start."""
    header = f"{level}1130 07:42:24.231559     454 eviction_manager.go:376]"
    return f"{START + after_s:.6f} node kubelet[454]: {header} {message}"


def reclaim(after_s: float) -> str:
    return line(after_s, '"Eviction manager: attempting to reclaim" resourceName="memory"')


def observed(after_s: float, available: str) -> str:
    return line(
        after_s,
        f'"Eviction manager: threshold observed resource" signal="memory.available" resourceName="memory" '
        f'available="{available}" capacity="4011856Ki"',
    )


def ranking(after_s: float, *pods: str) -> str:
    return line(after_s, f'"Eviction manager: pods ranked for eviction" pods={json.dumps(pods)}')


def evicted(after_s: float, pod: str) -> str:
    return line(after_s, f'"Eviction manager: pod is evicted successfully" pod="{pod}"')


A = "lab/evict-a"
B = "lab/evict-b"
CRITICAL = "kube-system/critical"
LOG = [
    observed(3.0, "2000Ki"),
    observed(9.0, "1048576Ki"),
    reclaim(10.0),
    ranking(10.1, A, B, CRITICAL),
    evicted(12.04, A),
    observed(14.0, "2097152Ki"),
    reclaim(15.0),
    ranking(15.1, B, CRITICAL),
    evicted(20.06, B),
]


def pod(name: str, kind: str, request: str | None, namespace: str = "lab", **spec: Any) -> dict[str, Any]:
    resources = {"requests": {"memory": request}} if request else {}
    return {
        "metadata": {"namespace": namespace, "name": name, "uid": f"uid-{name}"},
        "spec": {"containers": [{"name": "main", "resources": resources}], **spec},
        "status": {"qosClass": kind},
    }


PODS = [
    pod("evict-a", "BestEffort", None, priority=-100),
    pod("evict-b", "Burstable", "256Mi"),
    pod("probe", "BestEffort", None),
    pod("critical", "Burstable", "70Mi", "kube-system", priority=2_000_000_000),
]


def program(name: str, *records: dict[str, Any], **start: Any) -> str:
    version = {"hog": 3, "working-set": 2}[name]
    lines = [{"kind": "start", "program": name, "version": version, **start}, *records]
    return "".join(json.dumps(record) + "\n" for record in lines)


def poll(**sizes: int) -> dict[str, Any]:
    pods = {f"lab/evict-{name}": size for name, size in sizes.items()}
    return {"kind": "poll", "summary": {"pods": {**pods, "lab/probe": 1}}}


SETS = program("working-set", poll(a=1, b=1), poll(a=50 * MIB, b=200 * MIB + MIB // 2), {"kind": "end", "ok": True})


def hog(
    available_mib: list[float | None],
    *,
    first_s: float = 0.0,
    kills: tuple[int | None, int | None] = (3, 3),
    pod_kills: list[int | None] | None = None,
    end: dict[str, Any] | None = None,
) -> str:
    """A hog's output with one sample a second; MemAvailable in MiB."""
    counts = pod_kills or [0] * len(available_mib)
    samples = [
        {
            "kind": "sample",
            "t": START + first_s + number,
            "mem_available_kib": None if mib is None else round(mib * 1024),
            "pod_events": None if count is None else f"low 0\noom 7\noom_kill {count}\noom_group_kill 9",
        }
        for number, (mib, count) in enumerate(zip(available_mib, counts, strict=True))
    ]
    return program(
        "hog",
        {"kind": "press", "t": START, "oom_kill": kills[0]},
        *samples,
        {"kind": "watch-end", "samples": len(samples)},
        {"kind": "release", "t": START + 99, "oom_kill": kills[1], "floor_hits": 0, "watcher_status": 0},
        end or {"kind": "end", "ok": True, "reason": ""},
        options={"target_mib": "1000"},
    )


KERNEL = ["1.0 node unknown: lab-hog press", "2.0 node unknown: lab-hog release"]


def repetition(number: int = 1, cases: tuple[str, ...] = CASES, **changed: Any) -> Repetition:
    """Parse a complete repetition with some files replaced. ``log`` and ``kernel`` are lists of lines."""
    texts = {
        "working-sets.jsonl": changed.get("sets", SETS),
        "pods-before.json": json.dumps({"items": changed.get("pods", PODS)}),
        "pods-after.json": json.dumps({"items": changed.get("pods_after", [])}),
        "hog.jsonl": changed.get("hog", hog([1000.0] * 30)),
        "kubelet.log": "\n".join(changed.get("log", LOG)) + "\n",
        "kernel.log": "\n".join(changed.get("kernel", KERNEL)) + "\n",
    }
    return parse_repetition({f"{number}-{name}": text for name, text in texts.items()}, number, cases)


def has_problem(result: Repetition, pattern: str) -> bool:
    return any(re.search(pattern, problem) for problem in result.problems)


def test_a_complete_repetition():
    assert repetition() == Repetition(
        repetition=1,
        problems=(),
        order=("a", "b"),
        first_ranking=("a", "b"),
        # Two pods are too few to distinguish the models.
        models=None,
        undecided=ANY,
        oom_kills=0,
        held=True,
        held_mib=1000.0,
        pods=ANY,
        first_reclaim_s=10.0,
        evicted=(
            Evicted(pod="evict-a", time_s=START + 12.04, after_s=12.0, available_mib=1024.0, line=5),
            Evicted(pod="evict-b", time_s=START + 20.06, after_s=20.1, available_mib=2048.0, line=9),
        ),
        ranked_critical=(CRITICAL,),
        critical_last=True,
    )
    assert "class_tiers and kubelet_source" in repetition().undecided
    assert (repetition().gaps_s, repetition().working_sets_mib) == ([8.0], {"a": 50, "b": 200})


def test_only_the_files_of_the_repetition_are_read():
    assert repetition(2).order == ("a", "b")
    absent = ("working-sets.jsonl", "pods-before.json", "hog.jsonl", "kernel.log")
    result = parse_repetition({"2-hog.jsonl": "x", "1-kubelet.log": "y"}, 1, CASES)
    assert result == Repetition(repetition=1, problems=tuple(f"not collected: {name}" for name in absent))


@pytest.mark.parametrize("version", versions("eviction"))
def test_a_real_repetition_fits_only_the_model_of_the_kubelet(version):
    order = ("be", "ctl", "gua-ctl", "emp", "gua-emp")
    result = parse_repetition(load(version, "eviction"), 1, [f"evict-{name}" for name in sorted(order)])

    assert (result.order, result.models, result.undecided, result.problems) == (order, ("kubelet_source",), "", ())
    assert (result.held, result.oom_kills, result.critical_last) == (True, 0, True)


def test_the_legacy_output_of_the_hog_is_read():
    assert repetition(hog=hog([1000.0] * 30).replace('"version": 3', '"version": 2')) == repetition()


# --- pods -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("cases", "expected"),
    [
        (["evict-be", "evict-gua-ctl"], ["be", "gua-ctl"]),
        (["my-app-a", "my-app-b"], ["a", "b"]),
        (["web-1", "web-12"], ["1", "12"]),
        (["web", "worker"], ["web", "worker"]),
        (["evict-a"], ["evict-a"]),
    ],
)
def test_only_whole_words_of_a_common_prefix_are_removed(cases, expected):
    assert shorten_names(cases) == {f"lab/{case}": name for case, name in zip(cases, expected, strict=True)}


def test_pod_overhead_counts_as_a_request():
    pods = [PODS[0], pod("evict-b", "Burstable", "256Mi", overhead={"memory": "10Mi"})]
    assert repetition(pods=pods).pods[1].memory_request_bytes == 266 * MIB


@pytest.mark.parametrize(("distance", "is_too_close"), [(2 * MIB - 1, True), (2 * MIB, False)])
def test_pods_of_similar_size_cannot_distinguish_the_models(distance, is_too_close):
    sets = program("working-set", poll(a=50 * MIB, b=306 * MIB + distance), {"kind": "end", "ok": True})
    assert ("pods a and b" in repetition(sets=sets).undecided) is is_too_close


def test_ranked_pods_have_the_working_sets_of_the_last_poll():
    result = parse_ranked_pods(SETS, json.dumps({"items": PODS}), CASES)

    assert [(p.name, p.qos, p.memory_request_bytes, p.usage_bytes, p.priority) for p in result] == [
        ("a", "BestEffort", 0, 50 * MIB, -100),
        ("b", "Burstable", 256 * MIB, 200 * MIB + MIB // 2, 0),
    ]


@pytest.mark.parametrize(
    ("sets", "error"),
    [
        ("", ParseError),
        (program("working-set", poll(a=1, b=1)), ParseError),
        (program("working-set", {"kind": "end", "ok": True}), IndexError),
        (program("working-set", poll(a=1), {"kind": "end", "ok": True}), KeyError),
    ],
    ids=["empty", "cut", "no poll", "a pod without a size"],
)
def test_missing_working_sets_are_an_error(sets, error):
    with pytest.raises(error):
        parse_ranked_pods(sets, json.dumps({"items": PODS}), CASES)


def test_a_pod_without_a_class_is_an_error():
    with pytest.raises(Missing, match="does not have evict-"):
        parse_ranked_pods(SETS, json.dumps({"items": [{**PODS[0], "status": {}}, *PODS[1:]]}), CASES)


def test_a_pod_missing_from_the_pod_list_is_an_error():
    sets = program("working-set", poll(a=50 * MIB, c=200 * MIB), {"kind": "end", "ok": True})

    with pytest.raises(Missing, match="does not have evict-b"):
        repetition(pods=[PODS[0], pod("evict-c", "Burstable", "256Mi"), PODS[3]], sets=sets)


# --- order ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "log",
    [
        [],
        LOG[:4],
        LOG[:-1],
        [*LOG, ranking(30.0, B), evicted(31.0, B)],
    ],
    ids=["nothing", "ranked only", "one is left", "one twice"],
)
def test_the_order_is_none_unless_every_pod_is_evicted_once(log):
    result = repetition(log=log)

    assert (result.order, result.models, result.undecided) == (None, None, "")
    assert any("expected all of a, b" in text for text in result.problems)


def test_an_eviction_that_contradicts_the_ranking_makes_the_order_none():
    result = repetition(log=[ranking(1.0, A, B), evicted(2.0, B), ranking(3.0, A), evicted(4.0, A)])

    assert (result.order, result.models) == (None, None)
    assert has_problem(result, "b was evicted.* a ")
    assert result.first_ranking == ("a", "b")


def test_an_eviction_without_any_ranking_makes_the_order_none():
    result = repetition(log=[evicted(2.0, A), evicted(4.0, B)])

    assert result.order is None
    assert has_problem(result, "a was evicted")


def test_an_eviction_for_another_resource_makes_the_order_none():
    result = repetition(log=[*LOG[:6], reclaim(15.0).replace("memory", "ephemeral-storage"), *LOG[7:]])

    assert result.order is None
    assert has_problem(result, "^b .* ephemeral-storage")


def failed(after_s: float, pod: str) -> str:
    return line(after_s, f'"Eviction manager: pod failed to evict" err="timeout" pod="{pod}"', "E")


def cleaned_up(after_s: float, pod: str) -> str:
    return line(after_s, f'"Eviction manager: pods successfully cleaned up" pods=["{pod}"]')


def test_a_slow_kill_is_an_eviction_at_the_time_of_its_cleanup():
    slow_kill = [failed(12.0, A), cleaned_up(13.0, "lab/probe"), ranking(13.2, A, B), cleaned_up(13.5, A)]
    result = repetition(log=[*LOG[:4], *slow_kill, *LOG[5:]])

    assert (result.order, result.slow_kills, result.gaps_s) == (("a", "b"), ("a",), [6.6])
    assert (result.evicted[0].after_s, result.evicted[0].line) == (13.5, 8)


@pytest.mark.parametrize(
    "lines",
    [[failed(12.0, A)], [cleaned_up(11.0, A), failed(12.0, A)], [failed(12.0, CRITICAL), cleaned_up(13.0, CRITICAL)]],
    ids=["no cleanup", "an earlier cleanup", "another pod"],
)
def test_other_failed_kills_are_not_evictions(lines):
    result = repetition(log=[*LOG[:4], *lines, ranking(15.1, B, A, CRITICAL), evicted(20.0, B)])
    assert (result.order, result.slow_kills) == (None, ())


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param([ranking(13.0, A, B), evicted(13.2, A), cleaned_up(13.5, A)], id="a second kill succeeds"),
        pytest.param([ranking(13.0, A, B), failed(13.2, A), cleaned_up(13.5, A)], id="a second kill is slow"),
        pytest.param([], id="the next ranking lacks it"),
    ],
)
def test_a_pod_that_outlasts_the_wait_for_its_cleanup_is_evicted_once(lines):
    result = repetition(log=[*LOG[:4], failed(12.0, A), *lines, *LOG[5:]])
    assert (result.order, result.slow_kills, len(result.evicted)) == (("a", "b"), ("a",), 2)


def test_two_evictions_after_one_ranking_make_the_order_none():
    assert repetition(log=[ranking(1.0, A, B), evicted(2.0, A), evicted(3.0, B)]).order is None


def test_the_next_victim_is_the_first_pod_that_is_not_critical():
    log = [ranking(1.0, CRITICAL, A, B), evicted(2.0, A), ranking(3.0, B), evicted(4.0, B)]

    assert repetition(log=log).order == ("a", "b")


def test_a_foreign_critical_pod_without_statistics_falsifies_nothing():
    helm = "kube-system/helm-install"
    pods = [*PODS, pod("helm-install", "Burstable", "10M", "kube-system", priority=2_000_000_000)]
    log = [ranking(1.0, helm, A, B, CRITICAL), evicted(2.0, A), ranking(3.0, helm, B, CRITICAL), evicted(4.0, B)]

    result = repetition(log=log, pods=pods)

    assert (result.order, result.critical_last) == (("a", "b"), None)
    assert helm in result.problems[-1]


def test_other_pods_evictions_are_not_part_of_the_order():
    result = repetition(log=[evicted(1.0, "lab/probe"), evicted(2.0, "other/evict-a"), *LOG])

    assert result.order == ("a", "b")
    assert [eviction.after_s for eviction in result.evicted] == [12.0, 20.1]


def test_a_first_ranking_that_lacks_a_pod_is_none():
    result = repetition(log=[ranking(1.0, A), evicted(2.0, A), ranking(3.0, B), evicted(4.0, B)])

    assert (result.order, result.first_ranking) == (("a", "b"), None)


# --- times and values -------------------------------------------------------------------------------------------------


def test_without_the_start_of_the_hog_only_gaps_are_known():
    text = "".join(part for part in hog([1000.0] * 30).splitlines(keepends=True) if '"press"' not in part)
    result = repetition(hog=text)

    assert (result.first_reclaim_s, [eviction.after_s for eviction in result.evicted]) == (None, [None, None])
    assert result.gaps_s == [8.0]
    assert (result.held, result.held_mib) == (None, None)


def test_without_evictions_no_time_is_known():
    result = repetition(log=[reclaim(10.0)])

    assert (result.first_reclaim_s, result.evicted, result.gaps_s) == (10.0, (), [])


def test_available_memory_is_none_before_the_first_observation():
    assert [eviction.available_mib for eviction in repetition(log=LOG[2:]).evicted] == [None, 2048.0]


def test_available_memory_is_that_of_the_last_observation():
    assert repetition(log=[*LOG[:4], observed(11.0, "1300Ki"), *LOG[4:]]).evicted[0].available_mib == 1.3


def test_observations_of_other_signals_are_ignored():
    other = observed(11.0, "1Ki").replace("memory.available", "nodefs.available")

    assert repetition(log=[*LOG[:4], other, *LOG[4:]]).evicted[0].available_mib == 1024.0


# --- available memory -------------------------------------------------------------------------------------------------

# Samples at 0.5 to 11.5 s; the first eviction is at 12.04 s.
FAR_BEFORE = (3000.0,) * 12


@pytest.mark.parametrize(
    ("mib", "held"),
    [(1000, True), (1100, True), (1101, False), (900, True), (899, False)],
)
def test_the_median_after_the_first_eviction_must_be_near_the_target(mib, held):
    result = repetition(hog=hog([*FAR_BEFORE, *[float(mib)] * 9], first_s=0.5))

    assert result.held is held
    assert result.held_mib == mib
    assert has_problem(result, f"{mib} MiB") is not held


def test_outliers_do_not_move_the_median():
    result = repetition(hog=hog([*FAR_BEFORE, 1000.0, 1400.0, 1010.0, 700.0, 990.0], first_s=0.5))

    assert (result.held, result.held_mib) == (True, 1000)


@pytest.mark.parametrize("values", [[1000.0] * 12, [1000.0] * 12 + [None] * 5], ids=["too early", "not read"])
def test_held_is_none_without_a_sample_after_the_first_eviction(values):
    result = repetition(hog=hog(values))

    assert (result.held, result.held_mib) == (None, None)


def test_a_sample_at_the_time_of_the_first_eviction_is_included():
    assert repetition(hog=hog([*FAR_BEFORE, 1000.0])).held_mib == 1000


def test_samples_of_a_failed_watcher_are_not_trusted():
    result = repetition(hog=hog([1000.0] * 30).replace('"watcher_status": 0', '"watcher_status": 9'))

    assert (result.held, result.held_mib) == (None, None)
    assert has_problem(result, "watcher")


def test_a_failed_hog_is_reported():
    result = repetition(hog=hog([1000.0] * 30, end={"kind": "end", "ok": False, "reason": "pods were left"}))

    assert result.problems == ("hog: pods were left",)


# --- kills ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("kills", "pod_kills", "extra", "count"),
    [
        ((3, 3), [0, 0, 0], None, 0),
        ((3, 4), [0, 0, 0], None, 1),
        ((3, 3), [2, 3, 5], None, 3),
        ((0, 2), [0, 1, 1], None, 2),
        ((3, 3), [0, 1], None, 1),
        ((3, 3), [0, None, 1], None, 1),
        ((3, 3), [0, 0, 0], "1.5 node kernel: dd invoked oom-killer: gfp_mask=0x0", 1),
        ((3, 3), [0, 0, 0], "1.5 node kernel: oom-kill:constraint=CONSTRAINT_MEMCG", 1),
        ((3, 3), [0, 0, 0], "1.5 node kernel: Memory cgroup out of memory: Killed process 1 (dd)", 1),
        ((3, 3), [0, 0, 0], "1.5 node kernel: oom_reaper: started", 0),
        ((5, 3), [0, 0, 0], None, 0),
    ],
)
def test_kills_are_the_largest_of_three_counts(kills, pod_kills, extra, count):
    kernel = [KERNEL[0], KERNEL[1]]
    if extra:
        kernel.insert(1, extra)

    text = hog([1000.0] * len(pod_kills), first_s=13.0, kills=kills, pod_kills=pod_kills)

    assert repetition(hog=text, kernel=kernel).oom_kills == count


@pytest.mark.parametrize(
    ("kills", "pod_kills"),
    [((None, 3), [0, 0]), ((3, None), [0, 0]), ((3, 3), [None, 0]), ((3, 3), [0, None]), ((3, 3), [0])],
)
def test_counters_not_read_at_both_ends_leave_kills_unknown(kills, pod_kills):
    result = repetition(hog=hog([1000.0] * len(pod_kills), first_s=13.0, kills=kills, pod_kills=pod_kills))

    assert result.oom_kills is None
    assert has_problem(result, "kill counters")


@pytest.mark.parametrize(
    "kernel",
    [[], KERNEL[:1], KERNEL[1:], KERNEL[::-1]],
    ids=["empty", "no release", "no press", "release before press"],
)
def test_a_kernel_log_that_does_not_cover_the_window_leaves_kills_unknown(kernel):
    result = repetition(kernel=kernel)

    assert result.oom_kills is None
    assert has_problem(result, "kernel log")


def test_a_kernel_log_without_timestamps_covers_the_window():
    assert repetition(kernel=["lab-hog press", "lab-hog release"]).oom_kills == 0


# --- critical pods ----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("rankings", "last"),
    [
        ([(A, B, CRITICAL)], True),
        ([(CRITICAL,)], True),
        ([(A, CRITICAL, B)], False),
        ([(A, B, CRITICAL), (CRITICAL, B)], False),
        ([(A, B), (B, CRITICAL)], True),
        ([(A, B)], None),
        ([], None),
    ],
)
def test_critical_pods_last_in_every_ranking_that_names_one(rankings, last):
    assert repetition(log=[ranking(float(at), *pods) for at, pods in enumerate(rankings)]).critical_last is last


def test_a_pod_is_critical_by_its_priority_and_not_by_its_name():
    just_below = pod("critical", "Burstable", "70Mi", "kube-system", priority=1_999_999_999)

    assert repetition(pods=[*PODS[:3], just_below]).critical_last is None


def test_refused_critical_pods_are_reported():
    refused = line(22.0, f'"Eviction manager: cannot evict a critical pod" pod="{CRITICAL}"', "E")
    result = repetition(log=[*LOG, refused])

    assert (result.ranked_critical, result.refused_critical) == ((CRITICAL,), (CRITICAL,))


def test_a_failed_repetition_explains_a_missing_value_better_than_an_undecided_one():
    failed = replace(repetition(), repetition=2, problems=("the hog was killed",))
    evictions = Evictions(pods={}, repetitions=(repetition(), failed))
    assert explain_missing(evictions) == "in repetition 2, the hog was killed"


def refused(after_s: float, name: str) -> str:
    return line(after_s, f'"Eviction manager: cannot evict a critical pod" pod="{name}"', "E")


def test_a_spared_pod_is_a_result_and_the_models_concern_the_others():
    control = "lab/evict-c"
    result = repetition(
        cases=(*CASES, "evict-c"),
        pods=[*PODS, pod("evict-c", "BestEffort", None, priority=2_000_001_000)],
        sets=program("working-set", poll(a=50 * MIB, b=200 * MIB, c=50 * MIB), {"kind": "end", "ok": True}),
        log=[*LOG[:-2], ranking(15.1, control, B, CRITICAL), refused(15.2, control), LOG[-1]],
    )

    assert (result.order, result.spared, result.problems) == (("a", "b"), ("c",), ())
    assert (result.models, result.undecided) == (repetition().models, repetition().undecided)
    assert result.critical_last
    evictions = Evictions(pods={f"evict-{name}": name for name in "abc"}, repetitions=(result,))
    assert "'spared'" in repr(tables(evictions, {})[0])
    assert str(notes(evictions, {})[0]) == "evict-c: the kubelet refused to evict this pod, because it is critical"


@pytest.mark.parametrize(("tried", "orders", "spared"), [([A, B], [()], [("a", "b")]), ([A], None, None)])
def test_critical_pods_count_as_spared_only_if_the_kubelet_tried_to_evict_them(tried, orders, spared):
    pods = [pod(name, "BestEffort", None, priority=2_000_000_000) for name in CASES]
    log = [reclaim(10), ranking(10.1, A, B), *(refused(10.2, name) for name in tried)]

    evictions = Evictions(pods={"evict-a": "a", "evict-b": "b"}, repetitions=(repetition(pods=pods, log=log),))

    assert (evictions.orders, evictions.spared) == (orders, spared)
    assert ("unknown" in repr(tables(evictions, {}))) == (orders is None)


def test_a_pod_that_exits_under_pressure_is_the_cause_of_an_unknown_order():
    result = repetition(log=LOG[:5], pods_after=[{**PODS[1], "status": {"phase": "Succeeded"}}])

    assert result.problems[0] == "evict-b exited before an eviction: raise or remove lives_s"


def test_the_models_are_not_judged_on_a_working_set_that_has_changed():
    raw = dict(load("v1.37.1", "eviction"))
    cases = json.loads(raw["plan.json"])["cases"]
    assert parse_repetition(raw, 1, cases).models
    raw["1-hog.jsonl"] = re.sub(r'("lab/evict-ctl": ?)\d+', r"\g<1>0", raw["1-hog.jsonl"])

    result = parse_repetition(raw, 1, cases)

    assert result.order
    assert result.models is None
    assert result.undecided.startswith("the working set of ctl changed")
