"""The raw output of one real attempt per version and stage, and ways to damage it.

``tests/data/captures/<version>/<stage>/`` is the ``raw/`` folder of a stored attempt; ``<version>`` is the cell name
without the distribution (``v1.37.1``, ``v1.37.1+PodLevelResources=false``). Every test that uses :func:`versions` picks
up a version that is added there. The other folders in ``tests/data/captures/`` are described by the tests that read
them.
"""

import functools
import json
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import pytest

from lab.claims.judge import Judged, judge
from lab.claims.language import Claim, applies, parse_claims
from lab.core.model import Cell, Gate
from lab.experiment.loading import read_experiment
from lab.stages import by_name
from lab.stages.common.values.notes import Note

ROOT = Path(__file__).resolve().parents[2]
CAPTURES = ROOT / "tests" / "data" / "captures"

Raw = dict[str, str]
Record = dict[str, Any]

EXPERIMENT = read_experiment(ROOT)
LABELS = EXPERIMENT.labels


# --- captures and verdicts --------------------------------------------------------------------------------------------


def versions(stage: str) -> list[str]:
    """Return the versions that have a capture of this stage."""
    return sorted(path.parent.name for path in CAPTURES.glob(f"*/{stage}"))


def load(version: str, stage: str) -> Raw:
    """Return the files of a capture, by name."""
    folder = CAPTURES / version / stage
    return {path.name: path.read_text() for path in sorted(folder.iterdir())}


def cell_of(version: str) -> Cell:
    """Return the cell for the name of a capture's folder."""
    number, *gates = version.split("+")
    return Cell(distro="upstream", version=number, gates=tuple(Gate.parse(text) for text in gates))


@functools.cache
def claims() -> tuple[Claim, ...]:
    """Return the bundled claims."""
    return parse_claims((ROOT / "CLAIM.md").read_text())


def applicable(stage: str, version: str) -> list[str]:
    """Return the IDs of the stage's claims that apply to this version."""
    return [claim.id for claim in claims() if claim.stage == stage and applies(claim, cell_of(version))]


def observation_of(stage: str, version: str, raw: Mapping[str, str]) -> Any:
    """Return the parsed output; fail the test if it cannot be parsed."""
    result = judged(stage, version, raw)
    assert result.observation is not None, result.problem
    return result.observation


def judged(stage: str, version: str, raw: Mapping[str, str]) -> Judged:
    """Judge raw output against the bundled claims."""
    return judge(by_name[stage], cell_of(version), raw, claims())


def verdicts(stage: str, version: str, raw: Mapping[str, str]) -> dict[str, str]:
    """Return HELD, MISSED, FALSIFIED or UNKNOWN by claim ID."""
    return {judgement.claim: judgement.verdict.value for judgement in judged(stage, version, raw).judgements}


# --- damaging a capture -----------------------------------------------------------------------------------------------


@dataclass(frozen=True, slots=True, kw_only=True)
class Mutant:
    """A change to a capture, and the expected verdict of each affected claim. Other claims keep their verdict.

    ``only_where`` restricts the mutant to the versions to which that claim applies.
    """

    name: str
    change: Callable[[Raw], None]
    verdicts: Mapping[str, str]
    only_where: str | None = None

    def fits(self, claim_ids: Sequence[str]) -> bool:
        """Return whether the mutant affects one of these claims."""
        return bool(set(self.verdicts) & set(claim_ids)) and self.only_where in (None, *claim_ids)


def mutant_cases(stage: str, mutants: Sequence[Mutant]) -> list[Any]:
    """Return a test case for every mutant and captured version in which it affects a claim."""
    return [
        pytest.param(version, mutant, id=f"{version}-{mutant.name}")
        for version in versions(stage)
        for mutant in mutants
        if mutant.fits(applicable(stage, version))
    ]


def read_tables(stage, observation, labels=None) -> dict[tuple[str, ...], str]:
    """Return the texts of a stage's tables by row and column."""
    entries = [entry for table in stage.tables(observation, labels or {}) for entry in table.entries]
    return {(*entry.row, *filter(None, [entry.column])): entry.text for entry in entries}


def check_shown(stage: str, version: str, raw: Mapping[str, str]) -> None:
    """Assert that tables and notes are strings, and that presenting damaged output never raises."""
    observation = judged(stage, version, raw).observation
    if observation is not None:
        texts = read_tables(by_name[stage], observation, LABELS)
        notes = [note.text if isinstance(note, Note) else note for note in by_name[stage].notes(observation, LABELS)]
        assert {type(text) for text in [*texts.values(), *notes]} <= {str}
        by_name[stage].values(observation)


def check_mutant(stage: str, version: str, mutant: Mutant, raw: Raw | None = None) -> None:
    """Assert that the mutant makes the affected claims FALSIFIED or UNKNOWN, and changes no other."""
    raw = raw or load(version, stage)
    changed = dict(raw)
    mutant.change(changed)
    assert changed != raw, "the mutant changed nothing"
    before = verdicts(stage, version, raw)
    after = verdicts(stage, version, changed)
    expected = {claim: verdict for claim, verdict in mutant.verdicts.items() if claim in before}
    assert set(expected.values()) <= {"FALSIFIED", "UNKNOWN"}
    assert {before[claim] for claim in expected} <= {"HELD", "MISSED"}
    assert after == {**before, **expected}
    check_shown(stage, version, changed)


def edit_text(raw: Raw, name: str, old: str, new: str) -> None:
    """Replace all occurrences of a string in one file. There must be at least one."""
    assert old in raw[name], f"{name} does not contain {old!r}"
    raw[name] = raw[name].replace(old, new)


def edit_json(raw: Raw, name: str, change: Callable[[Any], None]) -> None:
    """Change one JSON file in place."""
    data = json.loads(raw[name])
    change(data)
    raw[name] = json.dumps(data)


def edit_records(raw: Raw, name: str, change: Callable[[Record], Record | None]) -> None:
    """Change each record of a node script's output. If ``change`` returns None, the record is removed."""
    changed = [change(json.loads(line)) for line in raw[name].splitlines()]
    raw[name] = "".join(json.dumps(record, sort_keys=True) + "\n" for record in changed if record is not None)


def exchange_words(raw: Raw, name: str, names: Mapping[str, str]) -> None:
    """Replace quoted strings simultaneously, so that names can be swapped."""
    text = raw[name]
    for position, old in enumerate(names):
        assert f'"{old}"' in text, f"{name} does not name {old}"
        text = text.replace(f'"{old}"', f'"\0{position}"')
    for position, new in enumerate(names.values()):
        text = text.replace(f'"\0{position}"', f'"{new}"')
    raw[name] = text


def without(*names: str) -> Callable[[Raw], None]:
    """Return a change that removes files."""

    def change(raw: Raw) -> None:
        for name in names:
            del raw[name]

    return change


def cut(name: str, part: float = 0.5) -> Callable[[Raw], None]:
    """Return a change that truncates a file."""

    def change(raw: Raw) -> None:
        raw[name] = raw[name][: int(len(raw[name]) * part)]

    return change


def emptied(name: str) -> Callable[[Raw], None]:
    """Return a change that empties a file, as a failed read does."""
    return lambda raw: raw.update({name: ""})


def gate_unread(component: str, gate: str) -> Callable[[Raw], None]:
    """Return a change that removes a feature gate from a component's metrics."""

    def change(raw: Raw) -> None:
        name = f"gates-{component}.txt"
        raw[name] = "".join(line for line in raw[name].splitlines(True) if f'name="{gate}"' not in line)

    return change


def nothing_shows_the_cell(claims: Sequence[str], fixed: str | None = None) -> list[Mutant]:
    """Return mutants of the reported versions and gates, which make ``claims`` (all of a stage) UNKNOWN.

    ``fixed`` is a claim that applies only to versions that have the fix's feature gate.
    """
    unknown = dict.fromkeys(claims, "UNKNOWN")
    files = ("gates-apiserver.txt", "gates-kubelet.txt", "node-facts.txt", "apiserver-version.json")
    mutants = [Mutant(name=f"{name} deleted", change=without(name), verdicts=unknown) for name in files]
    mutants += [Mutant(name=f"{name} emptied", change=emptied(name), verdicts=unknown) for name in files]
    # The other components report their gates only in a cell that sets some.
    for component in ("apiserver", "kubelet"):
        mutants.append(
            Mutant(
                name=f"PodLevelResources not reported by the {component}",
                change=gate_unread(component, "PodLevelResources"),
                verdicts=unknown,
            )
        )
        if fixed is not None:
            mutants.append(
                Mutant(
                    name=f"gate of the fix not reported by the {component}",
                    change=gate_unread(component, "PodLevelResourcesFixKubeletQOSClass"),
                    verdicts=unknown,
                    only_where=fixed,
                )
            )
    return mutants
