"""A blank quantity can change the QoS class, so it is never dropped silently."""

import pytest

from lab.core.model import UsageError
from lab.experiment.files import read_folder
from labtools.why.terminal import show_caveats
from tests.labtools.manifests import load_workloads


def write_pod(folder, resources):
    spec = f"{{resources: {resources}, containers: [{{name: a}}]}}"
    (folder / "pod.yaml").write_text(f"{{apiVersion: v1, kind: Pod, metadata: {{name: web}}, spec: {spec}}}")
    return folder


@pytest.mark.parametrize(("resources", "warns"), [("{limits: {cpu: }}", True), ("{limits: [1]}", False), ("1", False)])
def test_try_warns(tmp_path, capsys, resources, warns):
    show_caveats(*load_workloads(str(write_pod(tmp_path, resources))))
    assert ("no value for limits.cpu" in capsys.readouterr().out) == warns


def test_an_experiment_is_rejected(tmp_path):
    with pytest.raises(UsageError, match="cpu must be a quantity"):
        read_folder(write_pod(tmp_path, "{limits: {cpu: }}"))
