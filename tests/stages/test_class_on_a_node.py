"""The main job at its smallest: `lab run` measures the class stage on a real local node."""

import json
import os
import subprocess

from lab.results.store import Store
from tests.conftest import NEWEST, ROOT
from tests.helpers.engines import Engine


def test_the_class_claims_hold_on_a_real_node(cache, artifacts, tmp_path):
    environment = {**os.environ, "LAB_CACHE": str(cache), "LAB_ARTIFACTS": str(artifacts)}
    flags = ["--versions", NEWEST, "--stages", "class", "--quick", "--provider", "local", "--results", str(tmp_path)]
    argv = [*Engine(slowdown=2).lab, "run", *flags, "--gate", "PodLevelResourcesFixKubeletQOSClass=false", "--json"]

    result = subprocess.run(argv, cwd=ROOT, env=environment, capture_output=True, text=True, timeout=900)

    assert result.returncode == 0, result.stderr
    assert {judgement["outcome"] for judgement in json.loads(result.stdout)} == {"HELD"}
    (attempt,) = Store(tmp_path).attempts(quick=True)
    assert not any(str(cache) in text for text in attempt.raw().values()), "results are published"
