"""The class stage on real captures: parsed values, verdicts, and detection of corrupted output."""

import re

import pytest

from lab.stages import qos_class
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

STAGE = "class"
EMPTY = ("class-empty-block", "class-fixed")
ALL = (*EMPTY, "class-controls", "class-views-agree")


def test_classes_and_blocks_of_a_capture():
    pods = judged(STAGE, "v1.34.12", load("v1.34.12", STAGE)).view["pods"]

    assert {name: (pod["stored"], pod["status_class"], pod["cgroup_class"]) for name, pod in pods.items()} == {
        "be": ("absent", "BestEffort", "BestEffort"),
        "ctl-burstable": ("absent", "Burstable", "Burstable"),
        "emp-burstable": ("{}", "BestEffort", "BestEffort"),
        "ctl-guaranteed": ("absent", "Guaranteed", "Guaranteed"),
        "emp-guaranteed": ("{}", "BestEffort", "BestEffort"),
        "plr-burstable": (
            '{"limits": {"cpu": "500m", "memory": "512Mi"}, "requests": {"cpu": "100m", "memory": "256Mi"}}',
            "Burstable",
            "Burstable",
        ),
    }
    assert all(pod["expected_class"] == pod["status_class"] for pod in pods.values())


@pytest.mark.parametrize("version", versions(STAGE))
def test_every_claim_for_the_version_held(version):
    claims = applicable(STAGE, version)

    assert "class-views-agree" in claims
    assert verdicts(STAGE, version, load(version, STAGE)) == dict.fromkeys(claims, "HELD")


def test_tables_and_notes_show_views_that_differ():
    raw = load("v1.34.12", STAGE)
    set_status("plr-burstable", "Guaranteed")(raw)
    drop_pod("be")(raw)
    observation = observation_of(STAGE, "v1.34.12", raw)

    cells = read_tables(qos_class, observation)
    for pod, classes in {"plr-burstable": ("Guaranteed", "Burstable"), "be": ("unknown", "BestEffort")}.items():
        assert (cells[pod, "status.qosClass"], cells[pod, "Class of the cgroup"]) == classes
    notes = "\n".join(qos_class.notes(observation, {}))
    assert re.search(r"plr-burstable: status\.qosClass .*Guaranteed.*expected Burstable", notes)


# --- mutants ----------------------------------------------------------------------------------------------------------


def set_status(name: str, kind: str):
    def change(raw: Raw) -> None:
        def edit(data: Record) -> None:
            for item in data["items"]:
                if item["metadata"]["name"] == name:
                    item["status"]["qosClass"] = kind

        edit_json(raw, "pods.json", edit)

    return change


def no_status(raw: Raw) -> None:
    def edit(data: Record) -> None:
        for item in data["items"]:
            del item["status"]["qosClass"]

    edit_json(raw, "pods.json", edit)


def drop_pod(name: str):
    def change(raw: Raw) -> None:
        def edit(data: Record) -> None:
            data["items"] = [item for item in data["items"] if item["metadata"]["name"] != name]

        edit_json(raw, "pods.json", edit)

    return change


def drop_levels(name: str):
    return lambda raw: edit_records(raw, "cgroups.jsonl", lambda record: None if record.get("pod") == name else record)


def move_cgroup(name: str, path: str):
    def edit(record: Record) -> Record:
        if record.get("level") == "pod" and record["pod"] == name:
            record["path"] = path
        return record

    return lambda raw: edit_records(raw, "cgroups.jsonl", edit)


def exchange(first: str, second: str, *files: str):
    def change(raw: Raw) -> None:
        for name in files:
            exchange_words(raw, name, {first: second, second: first})

    return change


def unknown(*claims: str) -> dict[str, str]:
    return dict.fromkeys(claims, "UNKNOWN")


def falsified(*claims: str) -> dict[str, str]:
    return dict.fromkeys(claims, "FALSIFIED")


MUTANTS = [
    Mutant(
        name="emp and ctl of another class exchanged in both views",
        change=exchange("emp-burstable", "ctl-guaranteed", "pods.json", "cgroups.jsonl"),
        verdicts=falsified(*EMPTY, "class-controls"),
    ),
    Mutant(
        name="emp and ctl exchanged in both views",
        change=exchange("emp-burstable", "ctl-burstable", "pods.json", "cgroups.jsonl"),
        verdicts=falsified("class-empty-block", "class-controls"),
        only_where="class-empty-block",
    ),
    Mutant(
        name="be and ctl exchanged by the cgroup reader alone",
        change=exchange("be", "ctl-guaranteed", "cgroups.jsonl"),
        verdicts=falsified("class-views-agree"),
    ),
    Mutant(
        name="status class of emp edited",
        change=set_status("emp-guaranteed", "Other"),
        verdicts=falsified(*EMPTY, "class-views-agree"),
    ),
    Mutant(
        name="status class of be edited",
        change=set_status("be", "Burstable"),
        verdicts=falsified("class-controls", "class-views-agree"),
    ),
    Mutant(name="no status has a class", change=no_status, verdicts=unknown(*ALL)),
    Mutant(
        name="emp missing in the pod list",
        change=drop_pod("emp-burstable"),
        verdicts=unknown(*EMPTY, "class-views-agree"),
    ),
    Mutant(name="be missing in the pod list", change=drop_pod("be"), verdicts=unknown("class-controls", ALL[-1])),
    Mutant(
        name="pod in another namespace",
        change=lambda raw: edit_text(raw, "pods.json", '"namespace": "lab"', '"namespace": "default"'),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="cgroup path of another class",
        change=move_cgroup("ctl-burstable", "/kubepods.slice/kubepods-podfa5449b1.slice"),
        verdicts=falsified("class-views-agree"),
    ),
    Mutant(
        name="cgroup path outside kubepods",
        change=move_cgroup("be", "/system.slice/kubelet.service"),
        verdicts=unknown("class-views-agree"),
    ),
    Mutant(
        name="cgroup of one pod not found", change=drop_levels("plr-burstable"), verdicts=unknown("class-views-agree")
    ),
    Mutant(name="cgroup records truncated", change=cut("cgroups.jsonl"), verdicts=unknown(*ALL)),
    Mutant(
        name="cgroup records without their end",
        change=lambda raw: edit_records(
            raw, "cgroups.jsonl", lambda record: None if record["kind"] == "end" else record
        ),
        verdicts=unknown(*ALL),
    ),
    Mutant(
        name="output of another program",
        change=lambda raw: edit_text(raw, "cgroups.jsonl", "pod-cgroups", "cpu-window"),
        verdicts=unknown(*ALL),
    ),
    Mutant(name="pod list truncated", change=cut("pods.json"), verdicts=unknown(*ALL)),
    *(
        Mutant(name=f"{name} missing", change=without(name), verdicts=unknown(*ALL))
        for name in ("pods.json", "cgroups.jsonl")
    ),
    *nothing_shows_the_cell(ALL, "class-fixed"),
]


@pytest.mark.matrix
@pytest.mark.parametrize(("version", "mutant"), mutant_cases(STAGE, MUTANTS))
def test_mutant_is_detected(version, mutant):
    check_mutant(STAGE, version, mutant)


@pytest.mark.parametrize("version", versions(STAGE))
def test_mutant_of_the_feature_gates_is_detected(version):
    raw = load(version, STAGE)
    edit_text(raw, "gates-apiserver.txt", '"PodLevelResources",stage="BETA"} 1', '"PodLevelResources",stage="BETA"} 0')

    assert set(verdicts(STAGE, version, raw).values()) <= {"FALSIFIED", "UNKNOWN"}


def test_an_unparsable_mutant_reports_the_reason():
    raw = load("v1.34.12", STAGE)
    cut("cgroups.jsonl")(raw)
    result = judged(STAGE, "v1.34.12", raw)

    assert re.search(r"pod-cgroups: .*not JSON", result.problem)
    assert {judgement.reason for judgement in result.judgements} == {result.problem}
