"""The references of the side experiments show the bounds that their headlines state."""

import json
import shutil

import pytest

from lab.cli.main import main
from tests.conftest import ROOT

VERSIONS = ("v1.34.12", "v1.35.12", "v1.36.5", "v1.37.1", "v1.38.0-rc.0")


@pytest.mark.parametrize(
    ("name", "claims"),
    [
        ("oom-victim", ["block-beats-size", "block-beats-size-scores", "size-beats-block", "size-beats-block-scores"]),
        ("pressure", ["scheduled-pods-run-later"]),
        ("workaround", ["guaranteed-requests", "guaranteed-limits", "guaranteed-oom-score"]),
    ],
    ids=["the size of the rival", "the transition period", "a Guaranteed pod"],
)
def test_the_claims_held_on_every_version(name, claims, tmp_path, capfd):
    folder = shutil.copytree(ROOT / "experiments" / name, tmp_path / name)

    assert main(["summary", "--json", str(folder)]) == 0

    verdicts = json.loads(capfd.readouterr().out)
    held = {(verdict["claim"], verdict["cell"]) for verdict in verdicts if verdict["outcome"] == "HELD"}
    assert held >= {(claim, version) for claim in claims for version in VERSIONS}
