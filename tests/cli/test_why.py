"""The inputs of `lab why` reach the computed cgroup settings."""

import json

import pytest

from lab.cli.main import main

MANIFEST = """
{apiVersion: v1, kind: Pod, metadata: {name: web}, spec: {containers: [{name: app, image: any}]}}
---
apiVersion: v1
kind: LimitRange
metadata: {name: defaults}
spec: {limits: [{type: Container, default: {memory: 2Gi}, defaultRequest: {memory: 1Gi}}]}
"""


@pytest.mark.parametrize(("node_memory", "oom_score_adj"), [("4Gi", 750), ("10Gi", 900)])
def test_limit_range_and_node_memory_decide_the_settings(tmp_path, capsys, node_memory, oom_score_adj):
    (tmp_path / "web.yaml").write_text(MANIFEST)
    assert main(["why", str(tmp_path), "--json", "--node-memory", node_memory]) == 0
    [container] = json.loads(capsys.readouterr().out)["pods"][0]["answers"][0]["containers"]
    assert (container["memory.max"], container["oom_score_adj"]) == (str(2 << 30), oom_score_adj)
