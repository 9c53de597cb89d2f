"""The documented job fails for an affected pod or a broken manifest, and for nothing else."""

import json
import re
import shlex

import pytest

from tests.helpers.programs import needs_helm, needs_kubectl
from tests.labtools.commands.charts import AFFECTED, chart, folder, list_findings  # noqa: F401
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, pod, run, run_json, write

POD_SPEC = {"resources": {}, "containers": [{"name": "a", "image": "a", "resources": {"requests": {"cpu": 1}}}]}
SCHEMA = {"type": "object", "properties": {"podResource": {}}, "default": {"template": {"spec": POD_SPEC}}}
NO_PODS = {
    "an objective": {"apiVersion": "a.test/v1", "kind": "Scaler", "spec": {"podResource": {"name": "cpu"}}},
    "a CRD": {"apiVersion": "a.test/v1", "kind": "CustomResourceDefinition", "spec": {"openAPIV3Schema": SCHEMA}},
    "a schema": {"definitions": {"Pod": SCHEMA}},
    "values": {"worker": POD_SPEC, "jobTemplate": POD_SPEC},
    "a release": {"apiVersion": "a.test/v2", "kind": "HelmRelease", "spec": {"values": {"worker": POD_SPEC}}},
}
PLACEHOLDERS = [
    "{account}/a",
    "@REGISTRY@/a",
    "%REGISTRY%/a",
    "[[ .registry ]]/a",
    "{}/a",
    '{cfg["a"]}/a',
    "[registry]/a",
]


@pytest.mark.parametrize("obj", NO_PODS.values(), ids=NO_PODS)
def test_a_finding_needs_a_pod(obj):
    write({"a.json": json.dumps(obj)})
    assert list_findings("scan .") == []


def test_the_values_of_a_chart_are_no_pod_when_they_are_a_template():
    write({"top.yaml": "name: {{ .a }}-b\ncontainers: []\nresources: {}\n"})
    write({"values.yaml": "name: {{ .a }}-b\nserver:\n  containers: [a]\n  resources: {}\n"})
    assert list_findings("scan .") == []


@pytest.mark.matrix
@pytest.mark.parametrize(
    "text",
    [
        *(f"    workingDir: {value}" for value in PLACEHOLDERS),
        "${EXTRA}",
        "[[- end ]]",
        "    <more>",
        "$EXTRA",
        "    ...",
    ],
)
def test_a_file_with_placeholders_is_a_template(text):
    write({"plain/a.yaml": f"{pod()}{text}\n    tty: true\n", "empty/a.yaml": f"{AFFECTED}{text}\n    tty: true\n"})

    assert [run(f"scan {arguments}")[0] for arguments in ("plain", "plain --strict", "empty")] == [0, 1, 1]
    assert [entry["file"] for entry in run_json("scan plain")["not_evaluated"]] == ["plain/a.yaml"]
    assert [run(f"scan plain/a.yaml {flags}")[0] for flags in ("", "--templates")] == [2, 0]


@pytest.mark.parametrize(
    "text", ["    args: [run]\n   tty: true", "    args: [$(HOME), a", "    args: [run]]", "    args: [run] --fast"]
)
def test_a_broken_manifest_fails_with_the_flag_that_skips_it(text):
    write({"my apps/a.yaml": f"{pod()}{text}\n", "a.yaml": pod()})

    code, output = run("scan .")
    assert code == 2
    flag = re.search(r"--exclude '.*'", " ".join(output.split()))[0]
    assert shlex.split(flag) == ["--exclude", "/my apps/a.yaml"]


@needs_helm
def test_an_unused_named_template_is_not_blamed_for_a_block_in_the_values():
    template = "apiVersion: v1\nkind: Pod\nmetadata: {name: a}\nspec: {{ toJson .Values.pod }}\n"
    unused = '{{ define "job" }}\nresources: {{ toYaml .Values.job }}\ncontainers: [a]\n{{ end }}\n'
    write({**chart("app", web=template), "app/templates/_job.tpl": unused})
    write({"app/values.yaml": json.dumps({"pod": POD_SPEC})})

    (finding,) = [entry for entry in run_json("scan . --render")["findings"] if entry["affected"] == "yes"]
    assert [source["file"] for source in finding["sources"]] == ["app/templates/web.yaml"]


@needs_helm
def test_of_two_named_blocks_only_that_of_the_pod_is_blamed():
    helpers = (
        '{{ define "app" }}resources: {requests: {cpu: 1}}{{ end }}\n{{ define "pod" }}\nresources: {}\n{{ end }}\n'
    )
    template = pod(spec='  {{- include "pod" . | nindent 2 }}\n') + '    {{- include "app" . | nindent 4 }}\n'
    write({**chart("app", web=template), "app/templates/_a.tpl": helpers})

    (finding,) = run_json("scan . --render")["findings"]
    assert [(source["file"], source["line"]) for source in finding["sources"]] == [("app/templates/_a.tpl", 3)]


def depend_on(name):
    dependency = f"dependencies: [{{name: {name}, version: 1.0.0, repository: 'file://../{name}'}}]\n"
    return {"app/Chart.yaml": chart("app")["app/Chart.yaml"] + dependency}


@needs_helm
def test_a_dependency_is_packed_without_the_files_that_it_ignores():
    write({**chart("sub", old=AFFECTED, web=pod()), **depend_on("sub"), "sub/.helmignore": "templates/old.yaml\n"})
    assert run("scan app --render --strict")[0] == 0


@needs_helm
def test_a_chart_with_a_dependency_keeps_its_schema():
    template = AFFECTED.replace("resources: {}", "resources: {{ toJson .Values.pod }}")
    schema = {"required": ["pod"], "properties": {"pod": {"type": "object", "required": ["requests"]}}}
    write({**chart("sub"), **chart("app", web=template), **depend_on("sub")})
    write({"app/values.yaml": "pod: {requests: {cpu: 2}}", "app/values.schema.json": json.dumps(schema)})

    assert run("scan app --render")[0] == 0


@needs_helm
def test_a_disabled_service_with_a_named_template_passes_a_strict_scan():
    service = 'apiVersion: v1\nkind: Service\nmetadata: {name: a}\nspec:\n  {{- template "ports" . }}\n'
    write(chart("app", web=pod(), service=f"{{{{- if .Values.port }}}}\n{service}{{{{- end }}}}\n"))
    assert run("scan app --render --strict")[0] == 0


@needs_kubectl
def test_a_patch_of_all_annotations_does_not_count_a_pod_twice():
    patch = "[{target: {kind: Pod}, patch: '- {op: add, path: /metadata/annotations, value: {a: b}}'}]"
    write({"base/a.yaml": pod(spec=EMPTY_BLOCK), f"base/{K}": "resources: [a.yaml]"})
    write(
        {f"mid/{K}": "{namespace: a, resources: [../base]}", f"top/{K}": f"{{resources: [../mid], patches: {patch}}}"}
    )

    assert len(run_json("why . --render")["pods"]) == 1
