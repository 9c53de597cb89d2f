"""Small experiments, and attempts that are stored and stamped as in a run."""

import json
from dataclasses import replace
from types import SimpleNamespace

import pytest

from lab.claims.history import ClaimFile
from lab.core.model import Environment, Stamp
from lab.experiment.loading import read_experiment
from lab.results.grid import build_grid
from lab.results.identity.compare import IdentityDifference
from lab.results.reading import read_all
from lab.results.store import FROZEN_REVISION, REVISION, SOURCES, Store
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.stages import by_name
from lab.stages.common.contract import Options
from tests.helpers.captures import ROOT, cell_of
from tests.helpers.preparation import prepare_with

SCRIPTS = {path.name: path.read_text() for path in (ROOT / "node-scripts").iterdir() if path.is_file()}
CLASS = by_name["class"]
OLD = cell_of("v1.34.12")
NEW = cell_of("v1.37.1")
LOCAL = {"provider": "local", "vcpus": "2", "memory_class": "4096 MiB"}
WEB = '[cases.web]\nrequests = { cpu = "100m" }\n'
EDITED_WEB = WEB.replace("100m", "200m")
SAME = IdentityDifference(inputs=(), environment=(), release=())


@pytest.fixture
def make_lab(tmp_path):
    """Return a function that writes cases.toml and returns a Lab without nodes. All such labs share one store."""
    (tmp_path / "manifests").mkdir()

    def make(cases=WEB, *, scripts=(), facts=LOCAL, digest="sha256:1"):
        def fetch(sources):
            return [SimpleNamespace(reference=reference, digest=digest, archive=None) for reference in sources]

        (tmp_path / "manifests/cases.toml").write_text(cases)
        return Lab(
            provider=SimpleNamespace(describe_own_kernel=str, describe_node=lambda: facts),
            kubernetes=None,
            preparation=prepare_with(fetch),
            experiment=read_experiment(tmp_path),
            scripts=SCRIPTS | dict(scripts),
            claims=ClaimFile(path=tmp_path / "CLAIM.md", text="", claims=(), state="clean"),
            store=Store(tmp_path / "results"),
            logs=tmp_path,
            log=print,
        )

    return make


def measure(lab, cell=NEW, *, stage=CLASS, inputs=(), raw=(), day=1, **changes):
    """Store an attempt as a run would. ``inputs`` override those of its stamp."""
    arguments = {
        "stamp": Stamp(inputs=lab.compute_stamp(stage, cell, Options()).inputs | dict(inputs)),
        "environment": Environment(must_agree=lab.provider.describe_node()),
        "extra": {SOURCES: lab.experiment.source_digest, REVISION: FROZEN_REVISION},
        "started": f"2026-01-{day:02d}T00:00:00+00:00",
        "quick": False,
        "run_id": "run",
    }
    writer = lab.store.begin(cell=cell, stage=stage.name, **arguments | changes)
    kubelet = replace(lab, requested_stages=[stage.name]).kubelet_settings
    configz = {"configz.json": json.dumps({"kubeletconfig": kubelet})}
    for name, text in (configz | dict(raw)).items():
        writer.save(name, text)
    return writer.seal()


def make_plan(stage, options):
    return Plan(run_id="run", cells=(NEW,), stages=(stage,), options=options, seed=1)


def select_stored(lab):
    return build_grid(read_all([*lab.store.attempts(), *lab.store.attempts(quick=True)], lab.claims), lab.experiment)


def list_places(attempts):
    """Of a pool, name the attempt that is shown."""
    return [getattr(attempt, "shown", attempt).place for attempt in attempts]
