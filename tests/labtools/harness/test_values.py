"""The tools send values as kubectl does."""

from lab.manifest.workloads import CONFIG_KINDS
from labtools.tryout.adhoc import build_experiment
from tests.experiment.generated_values import (
    ask_kubectl,
    build_cluster,
    kubectl,  # noqa: F401
    name,  # noqa: F401
    plain,  # noqa: F401
    read_stored,
    select_values,
    write_config_map,
    write_pod,
)
from tests.helpers.preparation import build_context
from tests.labtools.manifests import load_workloads


def test_lab_try(plain, kubectl, tmp_path, name):
    pod = write_pod(name).replace("    env:\n", f"    envFrom: [{{configMapRef: {{name: {name}}}}}]\n    env:\n")
    manifest = f"{write_config_map(name)}---\n{pod}"
    config_map, expected = ask_kubectl(plain, manifest)
    (tmp_path / "pod.yaml").write_text(manifest)
    workloads = load_workloads(str(tmp_path / "pod.yaml"), extra_kinds=CONFIG_KINDS)
    experiment = build_experiment(workloads, tmp_path, node={"real_images": True})
    ctx = build_context(build_cluster(kubectl), experiment, lambda file, text: None)
    for case in experiment.select_objects("class"):
        kubectl.apply(experiment.render(case))
    (case,) = experiment.pods
    namespace = experiment.cases[case].namespace
    kubectl.apply(f"apiVersion: v1\nkind: ServiceAccount\nmetadata: {{name: default, namespace: {namespace}}}\n")
    assert ctx.create_pods([case]) == {}
    assert read_stored(plain, "configmaps", name, namespace)["data"] == config_map["data"]
    assert select_values(read_stored(plain, "pods", case, namespace)) == select_values(expected)
