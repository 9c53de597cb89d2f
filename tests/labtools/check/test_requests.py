"""Objects that a real API server can judge only after the lab has prepared the request."""

import json

from tests.labtools.check.real_servers import ONE, check, servers  # noqa: F401
from tests.labtools.check.samples import write_object


def test_only_an_export_may_have_label_keys_in_its_selectors(check):
    expressions = [{"key": "a", "operator": "In", "values": ["x"]}, {"key": "b", "operator": "NotIn", "values": ["x"]}]
    term = {
        "topologyKey": "zone",
        "matchLabelKeys": ["a"],
        "mismatchLabelKeys": ["b"],
        "labelSelector": {"matchExpressions": expressions},
    }
    terms = {
        "requiredDuringSchedulingIgnoredDuringExecution": [term],
        "preferredDuringSchedulingIgnoredDuringExecution": [{"weight": 1, "podAffinityTerm": term}],
    }
    spec = {"containers": [{"name": "a", "image": "a"}], "affinity": {"podAffinity": terms, "podAntiAffinity": terms}}
    for metadata, code in [("web, uid: a", 0), ("web", 1)]:
        pod = write_object("Pod", f"{metadata}, labels: {{a: x, b: x}}", rest=f"spec: {json.dumps(spec)}")
        assert check({"a.yaml": pod}, f". {ONE}")[0] == code


def test_an_object_above_the_limit_of_a_request_is_rejected(check):
    large = write_object("ConfigMap", "large", rest=f"data:\n  a: {'x' * 12 * 2**20}")
    code, output, _ = check({"a.yaml": large}, f". {ONE}")
    assert (code, "limit is 3145728" in output) == (1, True)
