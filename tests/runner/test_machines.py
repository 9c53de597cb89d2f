"""Results of other machines count as local ones; a workflow measures each cell as it would be measured here."""

from __future__ import annotations

from dataclasses import replace

import yaml

from lab.claims.history import ClaimFile
from lab.cli.main import main
from lab.core.model import Cell, Environment, Gate, Stamp
from lab.results.store import Store
from lab.runner import machines
from lab.runner.run import Plan
from lab.stages import by_name
from lab.stages.contract import Options
from tests.captures_helper import claims

CELL = Cell(distro="upstream", version="v1.37.1", gates=(Gate.parse("PodLevelResources=false"),))


def test_an_attempt_from_elsewhere_is_the_next_one_here_and_todays_claims_decide_whether_it_counts(tmp_path):
    def measured(root, uncountable):
        attempt = Store(root).begin(
            cell=CELL, stage="class", stamp=Stamp(inputs={"a": 1}), environment=Environment(), run_id="there",
            quick=False, uncountable=uncountable, extra={}, claim_digests=[claim.digest for claim in claims()],
        )  # fmt: skip
        attempt.save("pods.json", "{}")
        return attempt.seal()

    here = Store(tmp_path / "here")
    measured(here.root, ())
    there = measured(tmp_path / "there", ["CLAIM.md is not in a git work tree"])
    file = ClaimFile(path=None, text="", claims=claims(), state="clean")

    assert machines.import_results(tmp_path / "there", here, file, "run") == 1
    _, taken = here.attempts()
    assert (taken.number, taken.run_id, taken.started, taken.countable) == (2, "run", there.started, True)
    assert taken.raw() == {"pods.json": "{}"}
    machines.import_results(tmp_path / "there", here, file)
    assert len(here.attempts()) == 2, "it is here already"

    edited = replace(file, claims=tuple(replace(claim, predict="True") for claim in claims()))
    for name, other in {"edited": edited, "dirty": replace(file, state="dirty")}.items():
        machines.import_results(tmp_path / "there", Store(tmp_path / name), other)
        (imported,) = Store(tmp_path / name).attempts()
        assert (imported.countable, imported.claim_digests) == (False, there.claim_digests)


def test_a_workflow_has_the_words_of_every_cell(tmp_path, capsys):
    options = Options(order="random")
    stages = (by_name["class"], by_name["cpu"])
    plan = Plan(run_id="run", cells=(CELL, replace(CELL, gates=())), stages=stages, options=options, seed=7)

    jobs = yaml.safe_load(machines.render_workflow(plan, tmp_path))["jobs"]
    first, second = jobs["measure"]["strategy"]["matrix"]["cell"]
    assert "PodLevelResources=false" in first
    assert "PodLevelResources" not in second
    assert main(["run", "--dry-run", "--provider", "local", *first.split()]) == 0
