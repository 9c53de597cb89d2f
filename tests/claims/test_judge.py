"""From raw output to an observation and verdicts."""

import dataclasses
import json
from typing import Any

import pytest

from lab.claims import judge as judging
from lab.claims.language import Claim, parse_claims
from lab.core.model import PRIMARY_COMPONENTS, Cell, DoubtKind, Gate, Missing, ParseError
from lab.stages import by_name, qos_class
from lab.stages.common.contract import Stage
from lab.stages.common.values.declarations import Field, Record
from tests.helpers.captures import cell_of, claims, edit_json, edit_text, load


def make_component_files(cell: Cell) -> dict[str, str]:
    """Return the raw files in which the components of a cell report their versions and feature gates."""

    def gates(component: str) -> str:
        base = cell.select_gates(component).get("PodLevelResources", cell.minor >= 34)
        enabled = {"PodLevelResources": base}
        if cell.minor >= 37:
            enabled["PodLevelResourcesFixKubeletQOSClass"] = base
        enabled |= {gate.name: gate.enabled for gate in cell.gates if gate.component in (None, component)}
        line = 'kubernetes_feature_enabled{{name="{}",stage="BETA"}} {:d}\n'
        return "".join(line.format(name, value) for name, value in sorted(enabled.items()))

    return {
        "node-facts.txt": f"lab node-facts 1\n== kubelet\nKubernetes {cell.version}\n== end\n",
        "apiserver-version.json": json.dumps({"gitVersion": cell.version}),
        **{f"gates-{component}.txt": gates(component) for component in PRIMARY_COMPONENTS},
    }


CELL = Cell(distro="upstream", version="v1.36.3")
COMPONENT_FILES = make_component_files(CELL)


def stage(parse: Any = None, read: Any = None) -> Stage:
    """A stage that reads one number."""
    return dataclasses.replace(
        qos_class.STAGE,
        name="number",
        parse=parse or (lambda raw: {"value": int(raw["number.txt"])}),
        record=Record([Field("value", read or (lambda observation: observation["value"]))]),
    )


def claim(name: str = "is-three", **changed: str) -> Claim:
    parts = {"stage": "number", "when": '"True"', "predict": "value == 3", "falsify": "value > 5", **changed}
    lines = [f"id: {name}", "title: t", *(f"{key}: {text}" for key, text in parts.items())]
    return parse_claims("```yaml\n" + "\n".join(lines) + "\n```\n")[0]


# --- judge ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "verdict"), [("3", "HELD"), ("4", "MISSED"), ("5", "MISSED"), ("6", "FALSIFIED"), ("x", "UNKNOWN")]
)
def test_a_measured_number_gives_a_verdict(text, verdict):
    result = judging.judge(stage(), CELL, {**COMPONENT_FILES, "number.txt": text}, [claim()])

    assert result.observation == (None if text == "x" else {"value": int(text)})
    assert [(judgement.claim, judgement.verdict) for judgement in result.judgements] == [("is-three", verdict)]
    assert result.judgements[0].claim_digest == claim().digest
    assert result.view == result.observation


def test_a_claim_written_after_the_measurement_is_unknown():
    raw = {**COMPONENT_FILES, "number.txt": "3"}
    early, late = judging.judge(stage(), CELL, raw, [claim("early"), claim("late")], later={"late"}).judgements

    assert (early.verdict, early.withheld_by) == ("HELD", None)
    assert (late.verdict, late.withheld_by.kind) == ("UNKNOWN", DoubtKind.LATER_CLAIM)
    assert late.reason == "the claim was written in this form after the measurement: measure again"


def test_a_missing_value_is_no_doubt_but_a_later_claim_is_named_before_it():
    raw = {**COMPONENT_FILES, "number.txt": "x"}
    early, late = judging.judge(stage(), CELL, raw, [claim("early"), claim("late")], later={"late"}).judgements

    assert (early.verdict, early.doubts) == ("UNKNOWN", ())
    assert late.withheld_by.kind is DoubtKind.LATER_CLAIM


def test_only_claims_of_the_stage_and_for_the_cell_are_judged():
    candidates = [
        claim("mine"),
        claim("of-another-stage", stage="class"),
        claim("of-another-version", when='"minor >= 37"'),
        claim("of-another-gate", when="not gate('X', True)"),
    ]
    result = judging.judge(stage(), CELL, {"number.txt": "3"}, candidates)

    assert [judgement.claim for judgement in result.judgements] == ["mine"]


def test_a_collection_error_is_the_reason_if_nothing_was_parsed():
    raw = {**COMPONENT_FILES, judging.PROBLEM: "the node was lost\n"}
    result = judging.judge(stage(), CELL, raw, [claim()])

    assert result.observation is None
    assert result.problem == "the node was lost"
    assert result.judgements[0].verdict == "UNKNOWN"
    assert result.judgements[0].reason == result.problem


def test_a_collection_error_does_not_discard_the_observation():
    raw = {**COMPONENT_FILES, judging.PROBLEM: "the node was lost", "number.txt": "3"}
    result = judging.judge(stage(), CELL, raw, [claim()])

    assert (result.observation, result.problem) == ({"value": 3}, "the node was lost")
    assert result.judgements[0].verdict == "HELD"


@pytest.mark.parametrize(
    ("gates", "component", "line", "reason"),
    [
        ((), "kubelet", ("Resources", 1, 0), "kubelet had PodLevelResources=false"),
        (("MemoryQoS=false@kubelet",), "kubelet", ("MemoryQoS", 0, 1), "kubelet had MemoryQoS=true"),
        (("MemoryQoS=false@kubelet",), "kubelet", ("MemoryQoS", 0, None), "feature gate MemoryQoS"),
    ],
)
def test_components_must_report_the_configured_gates(gates, component, line, reason):
    cell = Cell(distro="upstream", version="v1.36.3", gates=tuple(Gate.parse(text) for text in gates))
    raw = {**make_component_files(cell), "number.txt": "3"}
    name, before, after = line
    old = f'{name}",stage="BETA"}} {before}'
    assert old in raw[f"gates-{component}.txt"]
    new = "" if after is None else f'{name}",stage="BETA"}} {after}'
    changed = {**raw, f"gates-{component}.txt": raw[f"gates-{component}.txt"].replace(old, new)}

    assert judging.judge(stage(), cell, raw, [claim()]).judgements[0].verdict == "HELD"
    judgement = judging.judge(stage(), cell, changed, [claim()]).judgements[0]
    assert judgement.verdict == "UNKNOWN"
    assert reason in judgement.reason


@pytest.mark.parametrize(
    ("version", "api_server", "kubelet", "reason"),
    [
        ("v1.36.3", "v1.36.3", "v1.36.3", ""),
        ("v1.36.3+k3s1", "v1.36.3", "v1.36.3+k3s1", ""),
        ("v1.36.3+k3s2", "v1.36.3+k3s2", "v1.36.3+k3s2", ""),
        ("v1.36.3+0123abcd", "v1.36.3", "v1.36.3", ""),
        ("v1.36.3+0123abcd", "v1.36.3", "v1.36.3-dirty", ""),
        ("v1.36.3", "v1.36.3", "v1.36.3-dirty", "kubelet was v1.36.3-dirty"),
        ("v1.36.3+0123abcd", "v1.36.3", "v1.37.2", "kubelet was v1.37.2"),
        ("v1.36.3", "v1.37.2", "v1.36.3", "apiserver was v1.37.2"),
        ("v1.36.3", "v1.36.3", "v1.36.4", "kubelet was v1.36.4"),
        ("v1.36.3+k3s2", "v1.36.3+k3s1", "v1.36.3+k3s2", "apiserver was v1.36.3+k3s1"),
    ],
)
def test_components_must_report_the_version_of_the_cell(version, api_server, kubelet, reason):
    cell = Cell(distro="k3s" if "k3s" in version else "upstream", version=version)
    raw = make_component_files(cell)
    edit_text(raw, "node-facts.txt", version, kubelet)
    edit_text(raw, "apiserver-version.json", version, api_server)
    judgement = judging.judge(stage(), cell, {**raw, "number.txt": "3"}, [claim()]).judgements[0]

    assert judgement.verdict == ("UNKNOWN" if reason else "HELD")
    assert reason in judgement.reason


@pytest.mark.parametrize("name", COMPONENT_FILES)
def test_a_missing_component_file_is_reported(name):
    assert name in judging.verify_components(CELL, {key: text for key, text in COMPONENT_FILES.items() if key != name})


def test_a_malformed_version_is_reported():
    assert "it lacks 'gitVersion'" in judging.verify_components(
        CELL, {**COMPONENT_FILES, "apiserver-version.json": "{}"}
    )


# --- malformed output -------------------------------------------------------------------------------------------------


def raising(error: Exception) -> Any:
    def parse(raw: object) -> Any:
        raise error

    return parse


@pytest.mark.parametrize(
    ("error", "problem"),
    [
        (ParseError("not a list", "abc"), "not a list: 'abc'"),
        (Missing("nothing was measured"), "nothing was measured"),
        (KeyError("spec"), "it lacks 'spec'"),
        (AttributeError("x"), "AttributeError: x"),
    ],
)
def test_a_parser_error_is_reported_instead_of_raised(error, problem):
    result = judging.judge(stage(raising(error)), CELL, COMPONENT_FILES, [])

    assert result.observation is None
    assert result.problem.endswith(problem)


def test_null_in_place_of_an_object_is_reported_instead_of_raised():
    raw = load("v1.34.12", "class")
    edit_json(raw, "pods.json", lambda data: [item.update(status=None) for item in data["items"]])

    result = judging.judge(qos_class.STAGE, cell_of("v1.34.12"), raw, [])

    assert result.observation is None
    assert "not a pod list" in result.problem


def test_an_observation_that_the_view_cannot_read_is_kept_and_unknown():
    tested_stage = stage(read=lambda observation: observation["other"])
    result = judging.judge(tested_stage, CELL, {**COMPONENT_FILES, "number.txt": "3"}, [claim()])

    assert result.observation == {"value": 3}
    assert result.judgements[0].verdict == "UNKNOWN"
    assert "number stage" in result.problem
    assert result.problem.endswith("it lacks 'other'")


@pytest.mark.parametrize("tested_stage", [by_name[name] for name in sorted({claim.stage for claim in claims()})])
def test_empty_output_makes_every_claim_unknown(tested_stage):
    for version in ("v1.34.12", "v1.36.3", "v1.37.2", "v1.37.2+PodLevelResourcesFixKubeletQOSClass=false"):
        result = judging.judge(tested_stage, cell_of(version), {}, claims())

        assert result.observation is None
        assert result.judgements, f"no claim of stage {tested_stage.name} applies to {version}"
        assert {judgement.verdict for judgement in result.judgements} == {"UNKNOWN"}


@pytest.mark.parametrize(
    "tested_stage",
    [by_name[name] for name in ("class", "kernel", "quota", "eviction")],
    ids=lambda tested_stage: tested_stage.name,
)
def test_a_removed_gate_counts_as_enabled(tested_stage):
    """A gate is removed some releases after its feature is stable. This relabels a capture of v1.37.1 as v1.39.0."""
    raw = load("v1.37.1", tested_stage.name)
    later = {name: text.replace("v1.37.1", "v1.39.0") for name, text in raw.items()}
    for component in PRIMARY_COMPONENTS:
        lines = later[f"gates-{component}.txt"].splitlines(True)
        later[f"gates-{component}.txt"] = "".join(line for line in lines if "PodLevelResources" not in line)

    def judge_verdicts(version, texts):
        judged = judging.judge(tested_stage, cell_of(version), texts, claims())
        return {judgement.claim: judgement.verdict for judgement in judged.judgements}

    now = judge_verdicts("v1.37.1", raw)
    then = judge_verdicts("v1.39.0", later)

    assert "HELD" in now.values()
    assert then == now


@pytest.mark.parametrize(("reported", "is_accepted"), [("v1.37.1-dirty", True), ("v1.37.10", False)])
def test_a_custom_build_must_report_its_own_patch_version(reported, is_accepted):
    raw = load("v1.37.1", "class")
    edit_json(raw, "apiserver-version.json", lambda data: data.update(gitVersion=reported))

    assert (judging.verify_components(Cell(distro="upstream", version="v1.37.1+0123abcd"), raw) == "") == is_accepted


@pytest.mark.parametrize(
    ("gate", "scheduler_value", "unknown", "reason"),
    [
        ("A=true", 1, ["apiserver", "kubelet"], ""),
        ("A=true", 0, ["apiserver", "kubelet"], "the scheduler had A=false"),
        ("A=true", 1, ["apiserver"], "the recorded kubelet metrics do not include feature gate A"),
        ("A=true@scheduler", 1, [], ""),
        ("A=true@scheduler", None, [], "gates-scheduler.txt was not collected"),
    ],
)
def test_a_gate_that_only_the_scheduler_has_is_verified(gate, scheduler_value, unknown, reason):
    plain = Cell(distro="upstream", version="v1.36.3")
    raw = make_component_files(plain)
    raw["gates-unknown.json"] = json.dumps({component: ["A"] for component in unknown})
    if scheduler_value is not None:
        line = f'kubernetes_feature_enabled{{name="A",stage="ALPHA"}} {scheduler_value}\n'
        raw["gates-scheduler.txt"] = raw["gates-kubelet.txt"] + line

    problem = judging.verify_components(plain.with_change(gate), raw)

    assert problem.startswith(reason)
    assert bool(problem) == bool(reason)
