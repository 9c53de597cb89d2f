"""The substitutions of the pods of `lab try`."""

from lab.experiment.substitution.table import HANDLER, TABLE
from labtools.tryout.adhoc import build_experiment
from tests.experiment.awkward_pod import AWKWARD
from tests.labtools.manifests import load_workloads


def test_only_fields_that_cannot_run_are_removed(tmp_path):
    result = build_experiment(load_workloads(str(AWKWARD)), tmp_path).substitute("awkward-1")
    (container,) = result.pod["spec"]["containers"]

    assert [volume["name"] for volume in result.original["spec"]["volumes"]] == ["data", "scratch", "config"]
    assert [mount["name"] for mount in container["volumeMounts"]] == ["scratch"]
    assert [variable["name"] for variable in container["env"]] == ["LIMIT"]
    assert list(container["resources"]["limits"]) == ["cpu", "memory", "ephemeral-storage"]
    assert [(obj["kind"], obj["value"]) for obj in result.required] == [("PriorityClass", 1000)]
    unused = {row.name for row in (*TABLE, HANDLER) if row not in result.changes and not row.real_images}
    assert unused == {"missing image", "RuntimeClass", "restart policy", "grace period", "device quota", "page cache"}
