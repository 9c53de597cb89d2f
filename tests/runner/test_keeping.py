"""The input of a run does not get in the way of the hand-over."""

import json
from unittest.mock import Mock

from lab.runner.lifecycle import measure_cell
from tests.runner.fakes import NEW, change_cluster, lab, notes, plan, replaying, usual_signals, with_experiment  # noqa: F401


def test_a_quota_in_kube_system_does_not_apply_while_dns_is_added(lab, notes, tmp_path):
    metadata = {"name": "none", "namespace": "kube-system"}
    quota = {"kind": "ResourceQuota", "metadata": metadata, "spec": {"hard": {"services": "0"}}}
    lab = with_experiment(lab, tmp_path, objects=(quota,))
    kubectl = Mock(argv=("kubectl",), kubeconfig="kubeconfig")
    kubectl.get.return_value = {"items": [quota]}
    kubectl.call.side_effect = lambda verb, *_, **__: notes.add(verb)
    kubectl.apply.side_effect = lambda text: notes.add(f"services={json.loads(text)['spec']['hard']['services']}")
    change_cluster(lab, kubectl=kubectl, extend=lambda **_: notes.add("dns"))

    measure_cell(NEW, plan(replaying("class"), keep="always"), lab, print)

    assert notes.read() == ["made", "delete", "dns", "services=0", "kept"]
