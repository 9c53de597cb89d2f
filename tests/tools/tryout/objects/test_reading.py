"""Every object of the input is submitted or named."""

import shutil
from pathlib import Path

import pytest

from lab.tools.tryout.objects.reading import ObjectWalker
from tests.tools.tryout.objects.samples import DEFINITION, write_object

SERVICE = write_object("Service", "web")
CHART = {"app/Chart.yaml": "apiVersion: v2\nname: app\nversion: 1.0.0\n"}


@pytest.fixture
def read(tmp_path, monkeypatch):
    """Return a function that writes files, and returns their objects and what is not judged."""
    monkeypatch.chdir(tmp_path)

    def write_and_read(files, namespace=None, **options):
        for name, text in files.items():
            Path(name).parent.mkdir(parents=True, exist_ok=True)
            Path(name).write_text(text)
        walker = ObjectWalker(["."], namespace, **options)
        list(walker.stream())
        objects = walker.list_objects()
        return objects, [(part.subject.cite(), part.is_failure) for part in walker.list_unjudged()]

    return write_and_read


def test_objects_of_any_kind_have_their_lines_and_keys(read):
    listed = '{"apiVersion": "v1", "kind": "List", "items": [\n{"apiVersion": "a.b/v1", "kind": "C", "metadata": {}}]}'
    objects, unjudged = read({"a.yaml": f"{SERVICE}---\n{SERVICE}", "b.json": listed, "values.yaml": "kind: large"})

    assert [obj.subject.cite() for obj in objects] == [
        "Service web (a.yaml:1)",
        "Service web (a.yaml:6)",
        "C without a name (b.json:2)",
    ]
    assert len({obj.key for obj in objects}) == 3
    assert unjudged == []


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"broken.yaml": f"{SERVICE}spec: ["}, "broken.yaml"),
        ({"service.yaml": f"{SERVICE}{{{{- if .ports }}}}\nspec: {{}}\n{{{{- end }}}}\n"}, "service.yaml"),
        ({"service.yaml.j2": SERVICE}, "service.yaml.j2"),
        ({"half.yaml": "kind: Service\nmetadata: {name: web}\n"}, "an object (half.yaml:1)"),
        ({**CHART, "app/templates/service.yaml": SERVICE}, "app"),
    ],
)
def test_what_may_have_an_object_and_cannot_be_read_fails_the_gate(read, files, named):
    assert read(files) == ([], [(named, True)])


@pytest.mark.parametrize(
    ("files", "named"),
    [
        ({"service.yaml.bak": SERVICE}, "service.yaml.bak"),
        ({".k8s/service.yaml": SERVICE}, ".k8s"),
        ({"secret.yaml": f"{SERVICE}sops: {{mac: 'ENC[AES256_GCM]'}}\n"}, "an object (secret.yaml:1)"),
        (
            {"prod.yaml": "extraObjects:\n- apiVersion: v1\n  kind: ConfigMap\n  data: {{ toYaml .a }}\n{{ end }}"},
            "prod.yaml",
        ),
    ],
)
def test_what_is_not_applied_as_it_is_is_named_and_fails_nothing(read, files, named):
    assert read(files) == ([], [(named, False)])


def test_a_kubeconfig_is_no_object(read):
    assert read({"admin.yaml": "apiVersion: v1\nkind: Config\nclusters: []\n"}) == ([], [])


@pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")
def test_a_template_that_only_a_cluster_switches_on_is_named(read):
    gated = f'{{{{ if .Capabilities.APIVersions.Has "v1/Service" }}}}\n{SERVICE}{{{{ end }}}}\n'
    files = {**CHART, "app/templates/plain.yaml": SERVICE, "app/templates/gated.yaml": gated}
    assert read(files, render=True, minors=(37,))[1] == [("app/templates/gated.yaml", False)]


def test_documentation_and_broken_files_of_other_tools_fail_nothing(read):
    assert read({"README.md": SERVICE, "ci.yaml": "steps: [", "deploy.sh": f"#!/bin/sh\n{SERVICE}"}) == ([], [])


@pytest.mark.parametrize(("rest", "unjudged"), [("", []), ("patches: [{path: small.yaml}]", [("base", True)])])
def test_a_patch_is_no_object(read, rest, unjudged):
    files = {
        "base/kustomization.yaml": f"namespace: shop\nresources: [service.yaml]\n{rest}",
        "base/service.yaml": SERVICE,
    }
    if rest:
        files["base/small.yaml"] = SERVICE
    objects, found = read(files)

    assert [(obj.item.file, obj.namespace) for obj in objects] == [("base/service.yaml", "shop")]
    assert found == unjudged


def test_a_patch_that_no_kustomization_names_is_named(read):
    patch = write_object("Deployment", "web", "apps/v1", "spec: {template: {spec: {containers: [{name: a}]}}}")
    assert read({"patch.yaml": patch}) == ([], [("a patch (patch.yaml:1)", False)])


def test_a_namespace_selects_objects_and_places_the_others(read):
    text = "---\n".join(SERVICE.replace("web}", f"web, namespace: {name}}}") for name in ("shop", "other", "null"))
    objects, _ = read({"a.yaml": text}, "shop")
    assert [(obj.item.first_line, obj.namespace) for obj in objects] == [(1, "shop"), (11, "shop")]


@pytest.mark.skipif(not shutil.which("helm"), reason="helm is not installed")
def test_each_version_gets_its_own_rendering_with_the_definitions(read):
    template = write_object("ConfigMap", "settings", rest="data: {minor: '{{ .Capabilities.KubeVersion.Minor }}'}")
    files = {**CHART, "app/templates/settings.yaml": template, "app/crds/gauges.yaml": DEFINITION}
    objects, unjudged = read(files, render=True, minors=(36, 37))

    for minor in (36, 37):
        definition, settings = (obj for obj in objects if obj.is_for(minor))
        assert (definition.kind, settings.value["data"]) == ("CustomResourceDefinition", {"minor": str(minor)})
    assert len({obj.key for obj in objects}) == 2
    assert unjudged == []
