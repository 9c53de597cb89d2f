"""`lab bisect` through the command line, on fake nodes."""

import json
from dataclasses import replace
from decimal import Decimal

import pytest

from lab import stages
from lab.cli.main import main
from lab.core.model import (
    EXIT_LEFT_BEHIND,
    EXIT_NODE,
    EXIT_OK,
    EXIT_USAGE,
    CleanupError,
    Doubt,
    DoubtKind,
    NodeError,
)
from tests.cli.conftest import CLAIM, UNFIXED_TEXTS

RELEASES = [f"v1.37.{patch}" for patch in range(8, 13)]


@pytest.fixture
def bisect(experiment, node, tmp_path):
    """The command line for five releases, of which v1.37.10 is the first with the fix."""
    for release in RELEASES:
        (tmp_path / "artifacts" / release).mkdir(parents=True)
    node.texts_by_version = dict.fromkeys(RELEASES[:2], UNFIXED_TEXTS)
    return ["bisect", ".", RELEASES[0], RELEASES[-1], "--artifacts", str(tmp_path / "artifacts"), "--json"]


@pytest.mark.matrix
@pytest.mark.parametrize("flags", [[], ["--quick"]])
def test_releases_are_searched_in_version_order(bisect, node, capfd, flags):
    assert main([*bisect, *flags]) == EXIT_OK
    out, err = capfd.readouterr()
    change = {"before": "v1.37.9", "after": "v1.37.10", "between": []}
    assert json.loads(out) == {"claim": "is-burstable", "releases": RELEASES, "change": change}
    assert f"Up to {node.count_nodes()} nodes" in err


def test_a_verdict_that_rests_on_a_stand_in_stops_the_search(bisect, node, capfd, monkeypatch):
    doubt = Doubt(kind=DoubtKind.STAND_IN, cause="the lab replaces the program")
    monkeypatch.setattr("lab.claims.checks.find_stand_in_doubts", lambda *arguments: [doubt])
    assert main(bisect) == EXIT_USAGE
    assert "warning: the lab replaces the program" in capfd.readouterr().err
    booted = node.count_nodes()

    assert main(bisect) == EXIT_USAGE

    assert node.count_nodes() == booted, "no further attempt can end an UNKNOWN that counts"


@pytest.mark.exhaustive
def test_a_stored_counterexample_decides_although_a_newer_attempt_holds(bisect, node, capfd):
    assert main(bisect) == EXIT_OK
    del node.texts_by_version["v1.37.9"]
    assert main(["run", "--versions", "v1.37.9", "--stages", "class"]) == EXIT_OK
    for flags in ([], ["--quick"]):
        capfd.readouterr()
        assert main([*bisect, *flags]) == EXIT_OK
        out, err = capfd.readouterr()
        assert json.loads(out)["change"]["after"] == "v1.37.10"
        assert "v1.37.9: FALSIFIED in 1 of 2" in err
    assert node.count_nodes() == 5


def test_the_whole_search_must_fit_max_cost(bisect, node, capfd):
    node.price = Decimal("0.06")
    assert main([*bisect, "--max-cost", "0.03"]) == EXIT_USAGE
    err = capfd.readouterr().err
    assert "$0.04" in err
    assert "--provider local" in err
    assert node.count_nodes() == 0


def test_unknown_releases_do_not_extend_the_search_beyond_max_cost(bisect, node):
    node.price = Decimal("0.06")
    node.texts_by_version |= {release: {} for release in RELEASES[1:-1]}
    assert main([*bisect, "--max-cost", "0.04"]) == EXIT_USAGE
    assert node.count_nodes() == 4


@pytest.mark.parametrize(
    ("attribute", "error", "code"),
    [("fails", NodeError, EXIT_NODE), ("fails_on_removal", CleanupError, EXIT_LEFT_BEHIND)],
)
def test_a_failed_or_leaked_node_stops_the_search(bisect, node, attribute, error, code):
    setattr(node, attribute, error("droplet 7"))
    assert main(bisect) == code
    assert node.count_nodes() == 1


def test_claims_are_validated_before_a_node_starts(bisect, experiment, node, capfd):
    experiment.write(CLAIM.replace("emp-burstable", "typo"))
    assert main(bisect) == EXIT_USAGE
    assert "typo" in capfd.readouterr().err
    assert node.count_nodes() == 0


def test_an_attempt_of_another_lab_release_is_measured_again(bisect, node, capfd, monkeypatch):
    node.texts_by_version = {RELEASES[0]: UNFIXED_TEXTS}
    with monkeypatch.context() as earlier_lab:
        earlier_lab.setitem(stages.by_name.loaded, "class", replace(stages.by_name["class"], version=0))
        main(["run", "--versions", RELEASES[0], "--stages", "class"])
    node.texts_by_version = {}
    capfd.readouterr()

    assert main(bisect) == EXIT_OK
    assert json.loads(capfd.readouterr().out)["change"] is None
