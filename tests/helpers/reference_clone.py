"""A clone with the shipped results, to which a test adds attempts of the user."""

from dataclasses import replace
from pathlib import Path

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_OK, Stamp
from lab.results.store import Store
from tests.helpers import bundled_results
from tests.helpers.blank_pictures import skip_drawing
from tests.helpers.git import Repository

LATER = "2027-01-01T00:00:00.000+00:00"


@pytest.fixture
def clone(tmp_path, monkeypatch):
    """The bundled experiment with the reference of its class and cpu stages."""
    folder = tmp_path / "clone"
    bundled_results.copy_experiment(folder, stages=("class", "cpu"))
    Repository(folder).squash(1_700_000_000)
    monkeypatch.chdir(folder)
    with skip_drawing():
        yield folder


def measure(version, stage="class", *, results="results", started=LATER, engine=None, inputs=(), refutes=False, **more):
    """Store a copy of a reference attempt as the user's. If it ``refutes`` the article, no pod is BestEffort."""
    (shipped,) = [
        attempt
        for attempt in bundled_results.list_attempts()
        if (attempt.cell.label, attempt.stage) == (version, stage)
    ]
    facts = shipped.environment.must_agree | ({"engine": engine} if engine else {}) | more.pop("facts", {})
    writer = Store(Path(results)).begin(
        cell=shipped.cell,
        stage=stage,
        stamp=Stamp(inputs=shipped.stamp.inputs | dict(inputs)),
        environment=replace(shipped.environment, must_agree=facts),
        run_id=more.pop("run_id", "mine"),
        quick=False,
        extra={key: value for key, value in shipped.extra.items() if key != "sources"} | {"revision": 16},
        started=started,
        **{"claim_digests": shipped.claim_digests} | more,
    )
    for name, text in shipped.raw().items():
        writer.save(name, text.replace('"BestEffort"', '"Burstable"') if refutes else text)
    return writer.seal()


def lab(capfd, *arguments, code=EXIT_OK):
    capfd.readouterr()
    assert main(list(arguments)) == code
    output = capfd.readouterr()
    return " ".join((output.out + output.err).split())
