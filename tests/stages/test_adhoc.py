"""The stage of `lab try`, against a fake API server that rejects every pod."""

import json
from unittest.mock import Mock

from lab.experiment import NAMESPACE
from lab.manifest.load import parse_workloads
from lab.stages import adhoc


def test_pods_share_a_namespace_only_if_their_policies_are_equal(monkeypatch):
    pod = "- {{apiVersion: v1, kind: Pod, metadata: {{namespace: {}}}, spec: {{containers: [{{name: a}}]}}}}\n"
    text = "".join(map(pod.format, "abc")) + "- {kind: LimitRange, metadata: {namespace: b}}\n- {kind: RuntimeClass}"
    ctx = Mock()
    ctx.kubectl.get.return_value = {"items": []}
    monkeypatch.setattr(adhoc, "_create", lambda *_: "forbidden")

    adhoc.collect(parse_workloads(text, "pods.yaml"), ctx)

    second = f"{NAMESPACE}-try-1"
    applied = [json.loads(call.args[0]) for call in ctx.kubectl.apply.call_args_list]
    assert [obj["kind"] for obj in applied] == ["Namespace", "Namespace", "LimitRange"]
    assert applied[-1]["metadata"]["namespace"] == second
    assert [call.kwargs["namespace"] for call in ctx.experiment.render.call_args_list] == [NAMESPACE, second, NAMESPACE]
