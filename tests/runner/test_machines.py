"""Results from other machines are treated like local ones."""

from __future__ import annotations

import tarfile
from dataclasses import replace

from lab.claims.history import ClaimFile
from lab.core.model import Cell, Environment, Gate, Stamp
from lab.results.importing import import_results
from lab.results.store import Store
from lab.runner import machines
from tests.captures_helper import claims

CELL = Cell(distro="upstream", version="v1.37.1", gates=(Gate.parse("PodLevelResources=false"),))


def test_an_imported_attempt_gets_the_next_number_and_is_validated_against_current_claims(tmp_path):
    def measured(root, uncountable):
        attempt = Store(root).begin(
            cell=CELL, stage="class", stamp=Stamp(inputs={"a": 1}), environment=Environment(), run_id="there",
            quick=False, uncountable=uncountable, extra={}, claim_digests=[claim.digest for claim in claims()],
        )  # fmt: skip
        attempt.save("pods.json", "{}")
        return attempt.seal()

    local = Store(tmp_path / "here")
    measured(local.root, ())
    remote = measured(tmp_path / "there", ["CLAIM.md is not in a git work tree"])
    file = ClaimFile(path=None, text="", claims=claims(), state="clean")

    assert import_results(tmp_path / "there", local, file, "run") == 1
    _, added = local.attempts()
    assert (added.number, added.run_id, added.started, added.countable) == (2, "run", remote.started, True)
    assert added.raw() == {"pods.json": "{}"}
    import_results(tmp_path / "there", local, file)
    assert len(local.attempts()) == 2, "a repeated import adds no attempt"

    edited = replace(file, claims=tuple(replace(claim, predict="True") for claim in claims()))
    for name, other in {"edited": edited, "dirty": replace(file, state="dirty")}.items():
        import_results(tmp_path / "there", Store(tmp_path / name), other)
        (imported,) = Store(tmp_path / name).attempts()
        assert (imported.countable, imported.claim_digests) == (False, remote.claim_digests)


def test_archives_are_unpacked_on_a_python_without_extraction_filters(tmp_path, monkeypatch):
    (tmp_path / "CLAIM.md").write_text("claims")
    extract = tarfile.TarFile.extractall
    monkeypatch.setattr(tarfile.TarFile, "extractall", lambda self, path: extract(self, path))
    machines._unpack(machines._pack(tmp_path, "CLAIM.md"), tmp_path / "copy")
    assert (tmp_path / "copy/CLAIM.md").read_text() == "claims"
