"""The kernel stage on real captures: parsed values, the formulas, and detection of corrupted output."""

import json
import re

import pytest

from lab.parsers.node import list_mismatches
from lab.rules.cgroups import UNITS, Unit
from lab.stages import kernel
from lab.stages.common.values.pod_values import convert_file
from tests.helpers.captures import (
    EXPERIMENT,
    Mutant,
    Raw,
    Record,
    applicable,
    check_mutant,
    check_shown,
    cut,
    edit_json,
    edit_records,
    edit_text,
    exchange_words,
    judged,
    load,
    mutant_cases,
    nothing_shows_the_cell,
    observation_of,
    read_tables,
    verdicts,
    versions,
    without,
)

STAGE = "kernel"
TWINS = ("kernel-empty-block", "kernel-fixed")
LIMITS = "kernel-container-limits-stay"
FORMULAS = "kernel-formulas"
ALL = (*TWINS, LIMITS, FORMULAS)


def test_numbers_of_a_capture():
    """The expected values were read by hand with `systemd-cgls` and `cat`."""
    pods = judged(STAGE, "v1.34.12", load("v1.34.12", STAGE)).view["pods"]
    half = "50000 100000"
    fifth = "20000 100000"
    expected = {
        "be": (1, "max 100000", "max", 1, "max 100000", 1000),
        "ctl-burstable": (4, half, "536870912", 17, half, 937),
        "emp-burstable": (1, "max 100000", "max", 17, half, 1000),
        "ctl-guaranteed": (8, fifth, "268435456", 29, fifth, -997),
        "emp-guaranteed": (1, "max 100000", "max", 29, fifth, 1000),
        "plr-burstable": (4, half, "536870912", 59, half, 937),
    }
    actual = {}
    for name, pod in pods.items():
        actual[name] = (
            pod["pod"]["cpu_weight"],
            pod["pod"]["cpu_max"],
            pod["pod"]["memory_max"],
            pod["container"]["cpu_weight"],
            pod["containers"]["main"]["cpu_max"],
            pod["oom_score_adj"],
        )
    assert actual == expected


@pytest.mark.parametrize("version", versions(STAGE))
def test_every_claim_for_the_version_held(version):
    claims = applicable(STAGE, version)

    assert FORMULAS in claims
    assert verdicts(STAGE, version, load(version, STAGE)) == dict.fromkeys(claims, "HELD")


@pytest.mark.parametrize("version", versions(STAGE))
def test_no_number_of_a_capture_is_unexplained(version):
    observation = observation_of(STAGE, version, load(version, STAGE))

    assert list_mismatches(observation.pods.values()) == []
    assert not [note for note in kernel.notes(observation, {}) if note.startswith("not explained")]


def test_other_cgroup_files_are_read_as_text_or_by_key():
    raw = load("v1.37.1", STAGE)
    path = judged(STAGE, "v1.37.1", raw).view["pods"]["be"]["path"]
    lines = ["cpuset.cpus.effective:1-2", "cpu.max:max 100000", "cpu.stat:nr_periods 200", "cpu.stat:nr_throttled 92"]
    files = "".join(f"/sys/fs/cgroup{path}/{line}\n" for line in lines)
    pod = judged(STAGE, "v1.37.1", {**raw, "files.txt": files}).view["pods"]["be"]["pod"]

    assert (pod["cpuset_cpus_effective"], pod["cpu_max"]) == ("1-2", "max 100000")
    assert pod["cpu_stat"] == {"nr_periods": 200, "nr_throttled": 92}


def test_a_cpu_quota_doubled_by_the_kernel_is_read_as_the_kubelet_wrote_it():
    """Observed with four vCPUs on two busy cores: cpu.max was 50000 200000 after 25000 100000 was written."""
    raw = load("v1.34.12", STAGE)
    for level in ("pod", "container"):
        set_file("ctl-burstable", level, "cpu.max", "100000 200000")(raw)

    assert verdicts(STAGE, "v1.34.12", raw) == verdicts(STAGE, "v1.34.12", load("v1.34.12", STAGE))


def test_a_cpu_quota_is_unchanged_if_the_experiment_sets_the_period():
    raw = load("v1.34.12", STAGE)
    set_file("ctl-burstable", "pod", "cpu.max", "100000 200000")(raw)
    raw["configz.json"] = '{"kubeletconfig":{"cpuCFSQuotaPeriod":"200ms"}}'

    assert observation_of(STAGE, "v1.34.12", raw).pods["ctl-burstable"].cgroup.files["cpu.max"] == "100000 200000"


def test_tables_show_observed_values_and_notes_show_unexplained_ones():
    raw = load("v1.34.12", STAGE)
    set_file("ctl-burstable", "pod", "cpu.weight", "17")(raw)
    set_file("be", "pod", "memory.max", None)(raw)
    observation = observation_of(STAGE, "v1.34.12", raw)

    cells = read_tables(kernel, observation)
    settings = [("cpu.weight",), ("main", "cpu.weight"), ("cpu.max",), ("memory.max",), ("main", "oom_score_adj")]
    assert [cells["ctl-burstable", *name] for name in settings] == ["17", "17", "0.5 CPU", "512 MiB", "937"]
    assert [cells["be", *name] for name in settings] == ["1", "1", "max", "unknown", "1000"]
    assert cells["kubepods-burstable.slice", "cpu.weight"] == "12"
    (note,) = kernel.notes(observation, {})
    assert "ctl-burstable pod cpu_weight" in note
    assert re.findall(r"\d+", note) == ["17", "4"], "the observed and the computed weight"


@pytest.mark.parametrize(
    ("runc", "words"),
    [
        ("1.3.6", "differently, so 100m gives a pod 4 and its container 17"),
        ("1.2.6", "in the same way, so 100m gives a pod 4 and its container 4"),
    ],
)
def test_the_remark_on_weights_follows_the_version_of_runc(runc, words):
    raw = load("v1.37.1", "kernel")
    raw["node-facts.txt"] = re.sub(r"runc version \S+", f"runc version {runc}", raw["node-facts.txt"])

    (remark,) = kernel.remarks(kernel.STAGE.parse(raw))

    assert remark == f"The kubelet and runc {runc} convert a CPU request to cpu.weight {words}"


def test_a_swap_limit_of_zero_is_news_for_a_pod_but_not_for_a_container():
    raw = load("v1.37.1", STAGE)
    set_file("plr-burstable", "pod", "memory.swap.max", "0")(raw)
    of_pods, of_containers, *_ = kernel.tables(observation_of(STAGE, "v1.37.1", raw), {})

    shown = [entry for entry in (*of_pods.entries, *of_containers.entries) if not entry.is_default]
    assert [entry.row for entry in shown if entry.column == "memory.swap.max"] == [("plr-burstable",)]


# --- mutants ----------------------------------------------------------------------------------------------------------


def own_container(record: Record) -> bool:
    """Return whether a record is not the sandbox's, whose container has no swap limit of its own."""
    return record.get("level") == "container" and record["files"]["memory.swap.max"] == "0"


def at(record: Record, name: str, level: str) -> bool:
    is_match = own_container(record) if level == "container" else record.get("level") == level
    return is_match and record["pod"] == name


def set_file(name: str, level: str, file: str, value: str | None):
    def edit(record: Record) -> Record:
        if at(record, name, level):
            record["files"][file] = value
        return record

    return lambda raw: edit_records(raw, "cgroups.jsonl", edit)


def exchange_formulas(raw: Raw) -> None:
    """Put the log-quadratic weight in the pod's cgroup and the linear one in its container's."""
    weights: dict[str, str] = {}
    for line in raw["cgroups.jsonl"].splitlines():
        record = json.loads(line)
        if at(record, "ctl-burstable", "pod") or at(record, "ctl-burstable", "container"):
            weights[record["level"]] = record["files"]["cpu.weight"]
    set_file("ctl-burstable", "pod", "cpu.weight", weights["container"])(raw)
    set_file("ctl-burstable", "container", "cpu.weight", weights["pod"])(raw)


def set_parent(record: Record, name: str, weight: str) -> Record:
    if record.get("level") == "parent" and record["path"].endswith(f"/{name}"):
        record["files"]["cpu.weight"] = weight
    return record


def drop_level(name: str, level: str):
    return lambda raw: edit_records(raw, "cgroups.jsonl", lambda record: None if at(record, name, level) else record)


def set_process(name: str, field: str, value: str | None):
    def edit(record: Record) -> Record:
        if record["kind"] == "process" and record["pod"] == name and record["oom_score_adj"] != "-998":
            record[field] = value
        return record

    return lambda raw: edit_records(raw, "cgroups.jsonl", edit)


def drop_processes(name: str):
    def edit(record: Record) -> Record | None:
        return None if record["kind"] == "process" and record["pod"] == name else record

    return lambda raw: edit_records(raw, "cgroups.jsonl", edit)


def second_process(name: str, adjust: str):
    """Add a process with a different value to the pod's main container."""

    def change(raw: Raw) -> None:
        lines = []
        for line in raw["cgroups.jsonl"].splitlines():
            record = json.loads(line)
            lines.append(line)
            if record["kind"] == "process" and record["pod"] == name and record["oom_score_adj"] != "-998":
                lines.append(json.dumps({**record, "pid": 99999, "oom_score_adj": adjust}))
        raw["cgroups.jsonl"] = "\n".join(lines) + "\n"

    return change


def exchange(first: str, second: str, *names: str):
    def change(raw: Raw) -> None:
        for name in names:
            exchange_words(raw, name, {first: second, second: first})

    return change


def other_container(raw: Raw) -> None:
    """Make the API server report a container of the pod `be` other than the one whose cgroup was read."""

    def edit(data: Record) -> None:
        for item in data["items"]:
            if item["metadata"]["name"] == "be":
                item["status"]["containerStatuses"][0]["containerID"] = "containerd://" + "0" * 64

    edit_json(raw, "pods.json", edit)


def replaced(name: str, old: str, new: str):
    return lambda raw: edit_text(raw, name, old, new)


def unknown(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "UNKNOWN")


def falsified(*names: str) -> dict[str, str]:
    return dict.fromkeys(names, "FALSIFIED")


MUTANTS = [
    Mutant(
        name="weights of the wrong formulas", change=exchange_formulas, verdicts=falsified(FORMULAS, "kernel-fixed")
    ),
    Mutant(
        name="empty block with a weight",
        change=set_file("emp-burstable", "pod", "cpu.weight", "5"),
        verdicts=falsified(*TWINS, FORMULAS),
    ),
    Mutant(
        name="empty block with another CPU limit",
        change=set_file("emp-guaranteed", "pod", "cpu.max", "1 100000"),
        verdicts=falsified(*TWINS, FORMULAS),
    ),
    Mutant(
        name="empty block with another memory limit",
        change=set_file("emp-burstable", "pod", "memory.max", "4096"),
        verdicts=falsified(*TWINS, FORMULAS),
    ),
    Mutant(
        name="container of an empty block without its limit",
        change=set_file("emp-burstable", "container", "memory.max", "max"),
        verdicts=falsified(LIMITS, FORMULAS),
    ),
    Mutant(
        name="container weight of one more",
        change=set_file("plr-burstable", "container", "cpu.weight", "60"),
        verdicts=falsified(FORMULAS),
    ),
    Mutant(
        name="oom_score_adj of emp edited",
        change=set_process("emp-guaranteed", "oom_score_adj", "934"),
        verdicts=falsified(*TWINS, FORMULAS),
    ),
    Mutant(
        name="oom_score_adj of plr edited",
        change=set_process("plr-burstable", "oom_score_adj", "934"),
        verdicts=falsified(FORMULAS),
    ),
    Mutant(
        name="oom_score_adj not read",
        change=set_process("emp-burstable", "oom_score_adj", None),
        verdicts=unknown(*TWINS, FORMULAS),
    ),
    Mutant(
        name="processes that differ", change=second_process("emp-burstable", "0"), verdicts=unknown(*TWINS, FORMULAS)
    ),
    Mutant(name="no process of emp", change=drop_processes("emp-burstable"), verdicts=unknown(*TWINS, FORMULAS)),
    Mutant(name="no process of be", change=drop_processes("be"), verdicts=unknown(FORMULAS)),
    Mutant(
        name="pod weight not read",
        change=set_file("emp-guaranteed", "pod", "cpu.weight", None),
        verdicts=unknown(*TWINS, FORMULAS),
    ),
    Mutant(
        name="container limit not read",
        change=set_file("ctl-guaranteed", "container", "memory.max", None),
        verdicts=unknown(LIMITS, FORMULAS),
    ),
    Mutant(name="non-numeric weight", change=set_file("be", "pod", "cpu.weight", "many"), verdicts=unknown(*ALL)),
    Mutant(
        name="container level missing",
        change=drop_level("emp-guaranteed", "container"),
        verdicts=unknown(LIMITS, FORMULAS),
    ),
    Mutant(name="pod level missing", change=drop_level("emp-burstable", "pod"), verdicts=unknown(*TWINS, FORMULAS)),
    Mutant(name="another container than the API server's", change=other_container, verdicts=unknown(FORMULAS)),
    Mutant(
        name="emp missing in the pod list",
        change=lambda raw: edit_json(
            raw,
            "pods.json",
            lambda data: data.update(
                items=[item for item in data["items"] if item["metadata"]["name"] != "emp-burstable"]
            ),
        ),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="emp and ctl of another class exchanged in both views",
        change=exchange("emp-burstable", "ctl-guaranteed", "pods.json", "cgroups.jsonl"),
        verdicts=falsified(*TWINS, LIMITS),
    ),
    Mutant(
        name="be and emp exchanged by the cgroup reader alone",
        change=exchange("be", "emp-burstable", "cgroups.jsonl"),
        verdicts=unknown("kernel-empty-block", LIMITS, FORMULAS),
        only_where="kernel-empty-block",
    ),
    Mutant(
        name="older runc",
        change=replaced("node-facts.txt", "runc version 1.3.6", "runc version 1.3.1"),
        verdicts=falsified(FORMULAS),
    ),
    Mutant(
        name="runc without a version", change=replaced("node-facts.txt", "runc version", "runc"), verdicts=unknown(*ALL)
    ),
    Mutant(
        name="runc that failed",
        change=replaced("node-facts.txt", "libseccomp: 2.6.1", "(exit 1)"),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="node of twice the memory",
        change=replaced("node-facts.txt", "== memory-kib\n", "== memory-kib\n2"),
        verdicts=falsified(FORMULAS),
    ),
    Mutant(
        name="gate PodLevelResources off on the API server",
        change=replaced("gates-apiserver.txt", 'Resources",stage="BETA"} 1', 'Resources",stage="BETA"} 0'),
        verdicts=unknown(*ALL),
    ),
    Mutant(name="cgroup records truncated", change=cut("cgroups.jsonl", 0.7), verdicts=unknown(*ALL)),
    Mutant(
        name="cgroup records of a newer format",
        change=replaced("cgroups.jsonl", '"version": 1', '"version": 2'),
        verdicts=unknown(*ALL),
    ),
    *(
        Mutant(name=f"{name} missing", change=without(name), verdicts=unknown(*ALL))
        for name in ("pods.json", "cgroups.jsonl")
    ),
    *nothing_shows_the_cell(ALL, "kernel-fixed"),
]


@pytest.mark.matrix
@pytest.mark.parametrize(("version", "mutant"), mutant_cases(STAGE, MUTANTS))
def test_mutant_is_detected(version, mutant):
    check_mutant(STAGE, version, mutant)


@pytest.mark.matrix
@pytest.mark.parametrize("name", kernel.pods(EXPERIMENT))
@pytest.mark.parametrize("level", ["pod", "container"])
@pytest.mark.parametrize(("file", "other"), [("cpu.weight", "77"), ("cpu.max", "77000 100000"), ("memory.max", "77")])
def test_mutant_of_any_compared_value_falsifies_the_formulas_or_leaves_them_unknown(name, level, file, other):
    version = "v1.34.12"
    raw = load(version, STAGE)

    for value, verdict in ((other, "FALSIFIED"), (None, "UNKNOWN")):
        changed = dict(raw)
        set_file(name, level, file, value)(changed)

        assert verdicts(STAGE, version, changed)[FORMULAS] == verdict
        check_shown(STAGE, version, changed)


@pytest.mark.parametrize("text", ["", "77", "50000 0", "50000 100000 7"])
def test_mutant_with_a_malformed_cpu_max_is_still_shown(text):
    raw = load("v1.34.12", STAGE)
    set_file("be", "pod", "cpu.max", text)(raw)

    assert verdicts(STAGE, "v1.34.12", raw)[FORMULAS] == "FALSIFIED"
    check_shown(STAGE, "v1.34.12", raw)


@pytest.mark.parametrize(("content", "expected"), [("4915", (4915, "")), ("max", ("max", ""))])
def test_a_count_in_a_cgroup_file_is_not_a_size(monkeypatch, content, expected):
    monkeypatch.setitem(UNITS, "pids.max", Unit.COUNT)
    assert convert_file("pids.max", content) == expected
