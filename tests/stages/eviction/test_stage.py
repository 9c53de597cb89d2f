"""The eviction stage on real captures and damaged copies of them."""

import dataclasses
import json
import re

import pytest

from lab.stages import by_name
from lab.stages.eviction import stage as eviction
from tests.helpers.captures import (
    Mutant,
    Raw,
    Record,
    applicable,
    check_mutant,
    cut,
    edit_json,
    edit_records,
    edit_text,
    load,
    mutant_cases,
    nothing_shows_the_cell,
    observation_of,
    read_tables,
    verdicts,
    versions,
    without,
)

STAGE = "eviction"
ORDER = "eviction-order"
CLASS = "eviction-not-by-class"
KILL = "eviction-no-kernel-kill"
CRITICAL = "eviction-critical-last"
VERSION = "v1.34.12"
ALL = (ORDER, CLASS, KILL, CRITICAL)
PODS = ("be", "ctl", "gua-ctl", "emp", "gua-emp")
LOG = "1-kubelet.log"
HOG = "1-hog.jsonl"
KERNEL = "1-kernel.log"


@pytest.mark.parametrize("version", versions(STAGE))
def test_every_claim_for_the_version_held(version):
    claim_ids = applicable(STAGE, version)

    assert set(claim_ids) == set(ALL)
    assert verdicts(STAGE, version, load(version, STAGE)) == dict.fromkeys(claim_ids, "HELD")


def test_a_repetition_without_output_is_unknown():
    raw = {"plan.json": load(VERSION, STAGE)["plan.json"]}
    observation = observation_of(STAGE, VERSION, raw)

    assert {text for key, text in read_tables(eviction, observation).items() if key != ("Repetitions",)} == {"unknown"}
    assert eviction.notes(observation, {}) == []
    assert "not collected" in by_name[STAGE].explain_missing(observation)
    assert set(verdicts(STAGE, VERSION, raw).values()) == {"UNKNOWN"}


# --- several repetitions ----------------------------------------------------------------------------------------------


def build_view(*changes: dict[str, object]) -> dict[str, object]:
    """Return the view of one repetition per argument, with those values changed."""
    observation = observation_of(STAGE, VERSION, load(VERSION, STAGE))
    [known] = observation.repetitions
    repetitions = tuple(dataclasses.replace(known, **changed) for changed in changes)
    return eviction.STAGE.view(dataclasses.replace(observation, repetitions=repetitions))


def test_the_view_intersects_the_models_and_sums_the_kills():
    view = build_view(
        {"models": ("kubelet_source", "usage_only"), "oom_kills": 1},
        {"models": ("kubelet_source", "priority_first"), "oom_kills": 2, "critical_last": False},
    )

    assert view["models"] == ["kubelet_source"]
    assert view["oom_kills"] == 3
    assert view["critical_last"] is False
    assert view["orders"] == [list(PODS), list(PODS)]


@pytest.mark.parametrize(
    ("field", "names"),
    [
        ("order", {"orders", "spared"}),
        ("models", {"models"}),
        ("oom_kills", {"oom_kills"}),
        ("critical_last", {"critical_last"}),
        ("first_ranking", {"rankings"}),
        ("held", {"held", "orders", "models", "spared"}),
    ],
)
def test_a_value_missing_in_one_repetition_is_missing_in_the_view(field, names):
    assert {name for name, value in build_view({}, {field: None}).items() if value is None} == names


def test_view_has_no_order_when_the_hog_missed_its_target_once():
    view = build_view({}, {"held": False})

    assert (view["orders"], view["models"], view["oom_kills"]) == (None, None, 0)


def test_the_view_of_no_repetitions_has_no_values():
    assert set(build_view().values()) == {None}


# --- mutants ----------------------------------------------------------------------------------------------------------


def class_order(raw: Raw) -> list[str]:
    """Return the pods by QoS class, BestEffort first."""
    items = json.loads(raw["1-pods-before.json"])["items"]
    classes = {item["metadata"]["name"].removeprefix("evict-"): item["status"]["qosClass"] for item in items}
    return sorted(PODS, key=lambda name: ("BestEffort", "Burstable", "Guaranteed").index(classes[name]))


def log_of_class_order(raw: Raw) -> None:
    """Rewrite the logs as if the kubelet evicted by QoS class."""
    renamed = dict(zip(PODS, class_order(raw), strict=True))
    logs = [name for name in raw if name.endswith("-kubelet.log")]
    for name in logs:
        raw[name] = re.sub(r'"lab/evict-([a-z-]+)"', lambda match: f'"lab/evict-{renamed[match[1]]}"', raw[name])


OUTCOMES = ("pod is evicted successfully", "pod failed to evict", "pods successfully cleaned up")
"""The log messages that end an eviction: a quick kill, or a slow kill and its cleanup."""


def outcomes_of_pods(raw: Raw, edit) -> None:
    """Change the lines that end an eviction; ``edit(line)`` returns None to remove one."""
    lines = [edit(line) if any(part in line for part in OUTCOMES) else line for line in raw[LOG].splitlines()]
    raw[LOG] = "\n".join(line for line in lines if line is not None) + "\n"


def evictions_exchanged(raw: Raw) -> None:
    """Swap two pods, but only in the lines that end an eviction."""
    names = {"lab/evict-ctl": "lab/evict-emp", "lab/evict-emp": "lab/evict-ctl"}
    outcomes_of_pods(raw, lambda line: re.sub('lab/evict-(ctl|emp)(?=")', lambda match: names[match[0]], line))


def eviction_missing(name: str):
    return lambda raw: outcomes_of_pods(raw, lambda line: None if f'lab/evict-{name}"' in line else line)


def evicted_twice(raw: Raw) -> None:
    outcomes_of_pods(raw, lambda line: line.replace("lab/evict-gua-emp", "lab/evict-emp"))


def cut_before_last_eviction(raw: Raw) -> None:
    ranked = raw[LOG].rindex('ranked for eviction" pods=["lab/evict-gua-emp"')
    raw[LOG] = raw[LOG][: raw[LOG].index("\n", ranked) + 1]


def without_lines(name: str, *parts: str, count: int | None = None):
    """Remove the lines that contain all parts, or only the first ``count`` of them."""

    def change(raw: Raw) -> None:
        kept = []
        left = count
        for line in raw[name].splitlines():
            if all(part in line for part in parts) and left != 0:
                left = None if left is None else left - 1
            else:
                kept.append(line)
        raw[name] = "\n".join(kept) + "\n"

    return change


def cut_after(part: str, characters: int | None = None):
    """Truncate the log after the first line that contains ``part``, or ``characters`` after its start."""

    def change(raw: Raw) -> None:
        start = raw[LOG].index(part)
        end = raw[LOG].index("\n", start) + 1 if characters is None else start + characters
        raw[LOG] = raw[LOG][:end]

    return change


def with_line(name: str, line: str):
    """Insert a line between the hog's two marks."""

    def change(raw: Raw) -> None:
        head, mark, tail = raw[name].partition("\n")
        raw[name] = f"{head}{mark}{line}\n{tail}"

    return change


def hog(kind: str, edit):
    def change(record: Record) -> Record | None:
        return edit(record) if record["kind"] == kind else record

    return lambda raw: edit_records(raw, HOG, change)


def put(**values: object):
    return lambda record: {**record, **values}


def last_sample(edit):
    def change(raw: Raw) -> None:
        last = max(json.loads(line)["t"] for line in raw[HOG].splitlines() if '"kind": "sample"' in line)
        hog("sample", lambda record: edit(record) if record["t"] == last else record)(raw)

    return change


def kills_in_pods(count: int):
    def edit(record: Record) -> Record:
        events = record["pod_events"].replace("oom_kill 0", f"oom_kill {count}")
        return {**record, "pod_events": events}

    return last_sample(edit)


def without_pod(name: str, file: str):
    def edit(data: Record) -> None:
        data["items"] = [item for item in data["items"] if item["metadata"]["name"] != name]

    return lambda raw: edit_json(raw, file, edit)


def critical_first(raw: Raw) -> None:
    critical_last = r'pods=\["(lab/[a-z-]+)"(.*),"kube-system/critical"\]'
    raw[LOG] = re.sub(critical_last, r'pods=["kube-system/critical","\1"\2]', raw[LOG])


def pod_is_not_critical(raw: Raw) -> None:
    def edit(data: Record) -> None:
        for item in data["items"]:
            if item["metadata"]["name"] == "critical":
                item["spec"]["priority"] = 1999999999

    edit_json(raw, "1-pods-before.json", edit)


def one_more_repetition(raw: Raw) -> None:
    edit_json(raw, "plan.json", lambda plan: plan.update(repetitions=plan["repetitions"] + 1))


def unknown(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "UNKNOWN")


def falsified(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "FALSIFIED")


OOM_LINE = "1796024550.000000 node kernel: Out of memory: Killed process 1234 (dd) total-vm:1kB, oom_score_adj:1000"
RANKED = '"Eviction manager: pods ranked for eviction"'

MUTANTS = [
    Mutant(name="log of class order", change=log_of_class_order, verdicts=falsified(ORDER, CLASS)),
    Mutant(name="two evictions exchanged", change=evictions_exchanged, verdicts=unknown(ORDER, CLASS)),
    Mutant(name="ranking line truncated", change=cut_after(RANKED, 80), verdicts=unknown(*ALL)),
    Mutant(
        name="log cut inside its last ranking",
        change=lambda raw: raw.update({LOG: raw[LOG][: raw[LOG].rindex(RANKED) + 70]}),
        verdicts=unknown(*ALL),
    ),
    Mutant(name="log cut before the last eviction", change=cut_before_last_eviction, verdicts=unknown(ORDER, CLASS)),
    Mutant(name="log empty", change=lambda raw: raw.update({LOG: ""}), verdicts=unknown(ORDER, CLASS, CRITICAL)),
    Mutant(name="one eviction missing", change=eviction_missing("emp"), verdicts=unknown(ORDER, CLASS)),
    Mutant(name="an eviction twice", change=evicted_twice, verdicts=unknown(ORDER, CLASS)),
    Mutant(
        name="a ranking missing",
        change=without_lines(LOG, RANKED, '["lab/evict-gua-ctl"'),
        verdicts=unknown(ORDER, CLASS),
    ),
    Mutant(name="no ranking at all", change=without_lines(LOG, RANKED), verdicts=unknown(ORDER, CLASS, CRITICAL)),
    Mutant(
        name="one pod missing in the pod list",
        change=without_pod("evict-emp", "1-pods-before.json"),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="pod without a class",
        change=lambda raw: edit_json(
            raw, "1-pods-before.json", lambda data: [item["status"].pop("qosClass") for item in data["items"]]
        ),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="working sets without their last poll's figures",
        change=lambda raw: edit_records(
            raw,
            "1-working-sets.jsonl",
            lambda record: {**record, "summary": {"error": "status 500"}} if record["kind"] == "poll" else record,
        ),
        verdicts=unknown(*ALL),
    ),
    Mutant(name="out of memory in the kernel log", change=with_line(KERNEL, OOM_LINE), verdicts=falsified(KILL)),
    Mutant(
        name="cgroup out of memory in the kernel log",
        change=with_line(KERNEL, "1796024550.0 node kernel: Memory cgroup out of memory: Killed process 7 (dd)"),
        verdicts=falsified(KILL),
    ),
    Mutant(name="kernel log without the hog's marks", change=without_lines(KERNEL, "lab-hog"), verdicts=unknown(KILL)),
    Mutant(name="kernel log that ends early", change=without_lines(KERNEL, "release"), verdicts=unknown(KILL)),
    Mutant(name="kernel log that begins late", change=without_lines(KERNEL, "press"), verdicts=unknown(KILL)),
    Mutant(name="kill counter up", change=hog("release", put(oom_kill=1)), verdicts=falsified(KILL)),
    Mutant(name="kill counter not read", change=hog("press", put(oom_kill=None)), verdicts=unknown(KILL)),
    Mutant(name="kill counter of the pods up", change=kills_in_pods(2), verdicts=falsified(KILL)),
    Mutant(name="kill counter of the pods not read", change=last_sample(put(pod_events=None)), verdicts=unknown(KILL)),
    Mutant(name="hog without its end", change=hog("end", lambda record: None), verdicts=unknown(*ALL)),
    Mutant(
        name="hog without its press", change=hog("press", lambda record: None), verdicts=unknown(ORDER, CLASS, KILL)
    ),
    Mutant(
        name="hog without its release", change=hog("release", lambda record: None), verdicts=unknown(ORDER, CLASS, KILL)
    ),
    Mutant(
        name="hog far above its target",
        change=hog("sample", put(mem_available_kib=1500 * 1024)),
        verdicts=unknown(ORDER, CLASS),
    ),
    Mutant(
        name="hog far below its target",
        change=hog("sample", put(mem_available_kib=800 * 1024)),
        verdicts=unknown(ORDER, CLASS),
    ),
    Mutant(
        name="MemAvailable not read", change=hog("sample", put(mem_available_kib=None)), verdicts=unknown(ORDER, CLASS)
    ),
    Mutant(name="hog without samples", change=hog("sample", lambda record: None), verdicts=unknown(ORDER, CLASS, KILL)),
    Mutant(name="critical pod ranked first", change=critical_first, verdicts=falsified(CRITICAL)),
    Mutant(name="no critical pod", change=pod_is_not_critical, verdicts=unknown(CRITICAL)),
    Mutant(name="a repetition that was planned and not run", change=one_more_repetition, verdicts=unknown(*ALL)),
    *(
        Mutant(name=f"{name} missing", change=without(name), verdicts=unknown(*ALL))
        for name in ("plan.json", "1-working-sets.jsonl", "1-pods-before.json", HOG, LOG, KERNEL)
    ),
    *nothing_shows_the_cell(ALL),
]


@pytest.mark.matrix
@pytest.mark.parametrize(("version", "mutant"), mutant_cases(STAGE, MUTANTS))
def test_mutant_is_noticed(version, mutant):
    check_mutant(STAGE, version, mutant)


@pytest.mark.parametrize("version", versions(STAGE))
def test_pressure_on_another_resource_makes_the_order_unknown(version):
    raw = load(version, STAGE)
    edit_text(raw, LOG, 'resourceName="memory"', 'resourceName="ephemeral-storage"')

    assert verdicts(STAGE, version, raw)[ORDER] == "UNKNOWN"


@pytest.mark.parametrize("version", versions(STAGE))
def test_a_failed_watcher_makes_a_claim_unknown(version):
    raw = load(version, STAGE)
    hog("release", put(watcher_status=9))(raw)
    hog("watch-end", lambda record: None)(raw)

    assert set(verdicts(STAGE, version, raw).values()) & {"UNKNOWN"}


@pytest.mark.parametrize("version", versions(STAGE))
def test_an_order_by_class_fits_only_the_class_model(version):
    raw = load(version, STAGE)
    log_of_class_order(raw)
    for repetition in observation_of(STAGE, version, raw).repetitions:
        assert repetition.models == ("class_tiers",)
        assert repetition.order == tuple(class_order(raw)) != PODS


# --- slow kills: killing a pod took longer than the kubelet waits, on a busy machine ---------------------------------


def test_slow_kills_are_evictions_at_the_time_of_their_cleanup():
    raw = load(VERSION, STAGE)
    [repetition] = observation_of(STAGE, VERSION, raw).repetitions

    assert repetition.order == PODS
    assert repetition.slow_kills == ("ctl", "gua-ctl", "emp")
    lines = raw[LOG].splitlines()
    ends = [lines[event.line - 1] for event in repetition.evicted]
    assert [any(part in line for part in (OUTCOMES[0], OUTCOMES[2])) for line in ends] == [True] * 5
    press = next(record["t"] for record in map(json.loads, raw[HOG].splitlines()) if record["kind"] == "press")
    assert [event.after_s for event in repetition.evicted] == [round(float(line[:17]) - press, 1) for line in ends]


def test_a_failed_kill_without_cleanup_ends_at_the_first_ranking_without_the_pod():
    raw = load(VERSION, STAGE)
    without_lines(LOG, "cleaned up", "evict-emp")(raw)
    [repetition] = observation_of(STAGE, VERSION, raw).repetitions

    assert repetition.order == PODS
    end = raw[LOG].splitlines()[repetition.evicted[PODS.index("emp")].line - 1]
    assert 'pods ranked for eviction" pods=["lab/evict-gua-emp"' in end


# --- with one pod of lower priority -----------------------------------------------------------------------------------

PRIORITY = "eviction-priority"
PRIORITY_MUTANTS = [
    Mutant(name=name, change=change, verdicts={"priority-between": "UNKNOWN"})
    for name, change in (
        ("low missing in the pod list", without_pod("evict-low", "1-pods-before.json")),
        ("eviction of low missing", eviction_missing("low")),
        ("hog without its end", hog("end", lambda record: None)),
        ("log cut", cut(LOG)),
        *((f"{name} missing", without(name)) for name in ("plan.json", "1-working-sets.jsonl", HOG, LOG)),
    )
]


@pytest.mark.parametrize("version", versions(PRIORITY))
def test_the_priority_claim_held(version):
    assert verdicts(PRIORITY, version, load(version, PRIORITY)) == {"priority-between": "HELD"}


@pytest.mark.parametrize(("version", "mutant"), mutant_cases(PRIORITY, PRIORITY_MUTANTS))
def test_mutant_with_a_pod_of_lower_priority_is_noticed(version, mutant):
    check_mutant(PRIORITY, version, mutant)


@pytest.mark.parametrize("version", versions(STAGE))
def test_an_order_without_the_low_priority_pod_cannot_judge_the_claim(version):
    assert verdicts(PRIORITY, version, load(version, STAGE)) == {"priority-between": "UNKNOWN"}
