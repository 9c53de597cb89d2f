"""`lab try` runs a pod with every kind of field that the lab substitutes."""

import pytest

from lab.cli.main import main
from tests.conftest import NEWEST
from tests.experiment.awkward_pod import AWKWARD


@pytest.mark.e2e
def test_a_real_node_runs_it_next_to_a_pod_that_cannot_start(cache, artifacts, tmp_path, monkeypatch, capsys):
    broken = "{apiVersion: v1, kind: Pod, spec: {containers: [{name: a, resources: {limits: {memory: 128m}}}]}}"
    (tmp_path / "pods.yaml").write_text(f"{AWKWARD.read_text()}---\n{broken}")
    monkeypatch.setenv("LAB_CACHE", str(cache))

    code = main(["try", str(tmp_path / "pods.yaml"), "--versions", NEWEST, "--artifacts", str(artifacts)])

    output = " ".join(capsys.readouterr().out.split())
    assert code == 3
    for text in ("Guaranteed", "0.3 CPUs", "96 MiB", "fractional byte value", "FailedCreatePodSandBox", "(kata)"):
        assert text in output
