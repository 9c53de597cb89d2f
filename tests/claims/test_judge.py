"""From raw texts to an observation and verdicts."""

from __future__ import annotations

import dataclasses
import json
from typing import Any

import pytest

from lab.claims import judge as judging
from lab.claims.language import Claim, parse_claims
from lab.core.model import GATED_COMPONENTS, Cell, Gate, Missing, ParseError
from lab.stages import by_name, qos_class
from lab.stages.common.contract import Stage
from tests.captures_helper import cell_of, claims, edit_json, load


def said_by(cell: Cell) -> dict[str, str]:
    """What the components of a cell say of themselves, as far as a verdict rests on it, by the name of the raw text."""

    def gates(component: str) -> str:
        base = cell.gate("PodLevelResources", component, cell.minor >= 34)
        on = {"PodLevelResources": base}
        if cell.minor >= 37:
            on["PodLevelResourcesFixKubeletQOSClass"] = base
        on |= {gate.name: gate.enabled for gate in cell.gates if gate.component in (None, component)}
        line = 'kubernetes_feature_enabled{{name="{}",stage="BETA"}} {:d}\n'
        return "".join(line.format(name, value) for name, value in sorted(on.items()))

    return {
        "node-facts.txt": f"lab node-facts 1\n== kubelet\nKubernetes {cell.version}\n== end\n",
        "apiserver-version.json": json.dumps({"gitVersion": cell.version}),
        **{f"gates-{component}.txt": gates(component) for component in GATED_COMPONENTS},
    }


CELL = Cell(distro="upstream", version="v1.36.3")
SAID = said_by(CELL)


def stage(parse: Any = None, view: Any = None) -> Stage:
    """A stage that reads one number."""
    return dataclasses.replace(
        qos_class.STAGE,
        name="number",
        parse=parse or (lambda raw: {"value": int(raw["number.txt"])}),
        view=view or (lambda observation: observation),
    )


def claim(name: str = "is-three", **changed: str) -> Claim:
    parts = {"stage": "number", "when": '"True"', "predict": "value == 3", "falsify": "value > 5", **changed}
    lines = [f"id: {name}", "title: t", *(f"{key}: {text}" for key, text in parts.items())]
    return parse_claims("```yaml\n" + "\n".join(lines) + "\n```\n")[0]


# --- judge ------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("text", "outcome"), [("3", "HELD"), ("4", "MISSED"), ("5", "MISSED"), ("6", "FALSIFIED"), ("x", "UNKNOWN")]
)
def test_one_number_to_a_verdict(text, outcome):
    found = judging.judge(stage(), CELL, {**SAID, "number.txt": text}, [claim()])

    assert found.observation == (None if text == "x" else {"value": int(text)})
    assert [(verdict.claim, verdict.outcome) for verdict in found.verdicts] == [("is-three", outcome)]
    assert found.verdicts[0].claim_digest == claim().digest


def test_only_claims_of_the_stage_and_for_the_cell_are_judged():
    given = [
        claim("mine"),
        claim("of-another-stage", stage="class"),
        claim("of-another-version", when='"minor >= 37"'),
        claim("of-another-gate", when="not gate('X', True)"),
    ]
    found = judging.judge(stage(), CELL, {"number.txt": "3"}, given)

    assert [verdict.claim for verdict in found.verdicts] == ["mine"]


def test_what_ended_the_collection_early_is_the_reason_when_nothing_was_read():
    raw = {judging.PROBLEM: "the node was lost\n"}
    found = judging.judge(stage(), CELL, raw, [claim()])

    assert found.observation is None
    assert found.problem.startswith("the node was lost; the number stage's raw output could not be read: KeyError")
    assert found.verdicts[0].outcome == "UNKNOWN"
    assert found.verdicts[0].reason == found.problem


def test_what_ended_the_collection_early_is_kept_beside_what_was_read():
    raw = {**SAID, judging.PROBLEM: "the node was lost", "number.txt": "3"}
    found = judging.judge(stage(), CELL, raw, [claim()])

    assert (found.observation, found.problem) == ({"value": 3}, "the node was lost")
    assert found.verdicts[0].outcome == "HELD"


@pytest.mark.parametrize(
    ("gates", "component", "line", "reason"),
    [
        ((), "kubelet", ("Resources", 1, 0), "the kubelet had PodLevelResources=false, which does not match "),
        (
            ("MemoryQoS=false@kubelet",),
            "kubelet",
            ("MemoryQoS", 0, 1),
            "the kubelet had MemoryQoS=true, which does not match",
        ),
        (
            ("MemoryQoS=false@kubelet",),
            "kubelet",
            ("MemoryQoS", 0, None),
            "do not include feature gate MemoryQoS (only",
        ),
    ],
)
def test_every_gate_of_the_cell_must_be_read_back_as_told(gates, component, line, reason):
    cell = Cell(distro="upstream", version="v1.36.3", gates=tuple(Gate.parse(text) for text in gates))
    raw = {**said_by(cell), "number.txt": "3"}
    name, was, becomes = line
    old = f'{name}",stage="BETA"}} {was}'
    assert old in raw[f"gates-{component}.txt"]
    new = "" if becomes is None else f'{name}",stage="BETA"}} {becomes}'
    changed = {**raw, f"gates-{component}.txt": raw[f"gates-{component}.txt"].replace(old, new)}

    assert judging.judge(stage(), cell, raw, [claim()]).verdicts[0].outcome == "HELD"
    verdict = judging.judge(stage(), cell, changed, [claim()]).verdicts[0]
    assert verdict.outcome == "UNKNOWN"
    assert reason in verdict.reason


@pytest.mark.parametrize(
    ("version", "api_server", "kubelet", "reason"),
    [
        ("v1.36.3", "v1.36.3", "v1.36.3", ""),
        ("v1.36.3+k3s1", "v1.36.3", "v1.36.3+k3s1", ""),
        ("v1.36.3+k3s2", "v1.36.3+k3s2", "v1.36.3+k3s2", ""),
        ("v1.36.3+0123abcd", "v1.36.3", "v1.36.3", ""),
        (
            "v1.36.3+0123abcd",
            "v1.36.3",
            "v1.37.2",
            "the kubelet was v1.37.2, which does not match upstream-v1.36.3+0123",
        ),
        ("v1.36.3", "v1.37.2", "v1.36.3", "the apiserver was v1.37.2, which does not match upstream-v1.36.3"),
        ("v1.36.3", "v1.36.3", "v1.36.4", "the kubelet was v1.36.4, which does not match upstream-v1.36.3"),
        ("v1.36.3+k3s2", "v1.36.3+k3s1", "v1.36.3+k3s2", "the apiserver was v1.36.3+k3s1, which does not match k3s-"),
    ],
)
def test_both_components_must_be_of_the_cells_version(version, api_server, kubelet, reason):
    cell = Cell(distro="k3s" if "k3s" in version else "upstream", version=version)
    said = said_by(dataclasses.replace(cell, version=kubelet))
    said["apiserver-version.json"] = said_by(dataclasses.replace(cell, version=api_server))["apiserver-version.json"]
    verdict = judging.judge(stage(), cell, {**said, "number.txt": "3"}, [claim()]).verdicts[0]

    assert verdict.outcome == ("UNKNOWN" if reason else "HELD")
    assert reason in verdict.reason


# --- texts of another form ----------------------------------------------------------------------------------------------------------


def raising(error: Exception) -> Any:
    def parse(raw: object) -> Any:
        raise error

    return parse


@pytest.mark.parametrize(
    ("error", "said"),
    [
        (ParseError("not a list", "abc"), "not a list: 'abc'"),
        (Missing("nothing was measured"), "nothing was measured"),
        (KeyError("spec"), "the number stage's raw output could not be read: KeyError: 'spec'"),
        (AttributeError("x"), "the number stage's raw output could not be read: AttributeError: x"),
    ],
)
def test_a_text_of_another_form_is_a_reason_and_no_error(error, said):
    found = judging.judge(stage(raising(error)), CELL, SAID, [])

    assert (found.observation, found.problem) == (None, said)


def test_null_in_the_place_of_an_object_is_a_reason_and_no_error():
    raw = load("v1.34.12", "class")
    edit_json(raw, "pods.json", lambda data: [item.update(status=None) for item in data["items"]])

    found = judging.judge(qos_class.STAGE, cell_of("v1.34.12"), raw, [])

    assert found.observation is None
    assert "not a pod list" in found.problem


def test_an_observation_that_the_view_cannot_read_is_kept_and_unknown():
    entry = stage(view=lambda observation: {"value": observation["other"]})
    found = judging.judge(entry, CELL, {**SAID, "number.txt": "3"}, [claim()])

    assert found.observation == {"value": 3}
    assert found.verdicts[0].outcome == "UNKNOWN"
    assert found.problem == "the number stage's raw output could not be read: KeyError: 'other'"


@pytest.mark.parametrize("entry", [by_name[name] for name in sorted({claim.stage for claim in claims()})])
def test_no_text_at_all_is_unknown_for_every_claim_of_every_stage(entry):
    for version in ("v1.34.12", "v1.36.3", "v1.37.2", "v1.37.2+PodLevelResourcesFixKubeletQOSClass=false"):
        found = judging.judge(entry, cell_of(version), {}, claims())

        assert found.observation is None
        assert found.verdicts, f"no claim of stage {entry.name} is made for {version}"
        assert {verdict.outcome for verdict in found.verdicts} == {"UNKNOWN"}


@pytest.mark.parametrize(
    "entry", [by_name[name] for name in ("class", "kernel", "quota", "eviction")], ids=lambda entry: entry.name
)
def test_a_release_that_no_longer_lists_a_gate_has_its_feature(entry):
    """A gate goes some releases after its feature is final. The texts are those of v1.37.1, called v1.39.0."""
    raw = load("v1.37.1", entry.name)
    later = {name: text.replace("v1.37.1", "v1.39.0") for name, text in raw.items()}
    for component in GATED_COMPONENTS:
        lines = later[f"gates-{component}.txt"].splitlines(True)
        later[f"gates-{component}.txt"] = "".join(line for line in lines if "PodLevelResources" not in line)

    now, then = (
        {verdict.claim: verdict.outcome for verdict in judging.judge(entry, cell_of(version), texts, claims()).verdicts}
        for version, texts in (("v1.37.1", raw), ("v1.39.0", later))
    )

    assert "HELD" in now.values()
    assert then == now
