"""What Argo CD, Flux or an unbuilt overlay would change is never taken for evaluated."""

import pytest

from tests.helpers.programs import needs_kubectl
from tests.labtools.commands.charts import BASE, folder, list_findings  # noqa: F401
from tests.labtools.commands.input_folder import EMPTY_BLOCK, ORIGIN, K, pod, run, run_json, write

URL = "https://git.test/team/shop"
ADD = "{op: add, path: /spec/containers/0/resources, value: {requests: {cpu: 1}}}"
PATCHES = f"patches: [{{target: {{kind: Pod}}, patch: '- {ADD}'}}]"
SOURCE = f"repoURL: '{URL}', path: base"


def flux(settings="", path="./base", repository=""):
    reference = "sourceRef: {kind: GitRepository, name: a}"
    return (
        "apiVersion: kustomize.toolkit.fluxcd.io/v1\n"
        "kind: Kustomization\n"
        f"spec: {{path: {path}, {reference}, {settings}}}\n"
        "---\napiVersion: source.toolkit.fluxcd.io/v1\nkind: GitRepository\nmetadata: {name: a}\n"
        f"spec: {{url: '{URL}', {repository}}}\n"
    )


def argo(kind, spec):
    return f"apiVersion: argoproj.io/v1alpha1\nkind: {kind}\nspec: {{{spec}}}\n"


def application_set(settings):
    return argo("ApplicationSet", f"template: {{spec: {{source: {{{SOURCE}}}}}}}, {settings}")


@pytest.mark.matrix
@pytest.mark.parametrize("flags", ["", pytest.param("--render", marks=needs_kubectl)])
@pytest.mark.parametrize("clone", [{}, ORIGIN])
@pytest.mark.parametrize(
    ("files", "code"),
    [
        ({"ci/a.yaml": flux(PATCHES)}, 1),
        ({"ci/a.yaml": flux(PATCHES, "./prod"), f"prod/{K}": "resources: [../base]"}, 1),
        ({"ci/a.yaml": argo("Application", f"source: {{{SOURCE}, kustomize: {{{PATCHES}}}}}")}, 1),
        ({f"prod/{K}": "resources: [../base, 'https://files.invalid/a.yaml']"}, 1),
        ({f"prod/{K}": f"{{resources: [../base, no.yaml], {PATCHES}}}", f"dev/{K}": "resources: [../base]"}, 1),
        ({"ci/a.yaml": flux(PATCHES, "./other")}, 0),
        ({"ci/a.yaml": flux("prune: true, postBuild: {substitute: {a: b}}")}, 0),
        ({f"prod/{K}": f"{{resources: [../base], {PATCHES.replace('Pod', 'Job')}}}"}, 0),
    ],
)
def test_an_empty_block_is_possibly_affected_if_something_may_add_requests(files, code, clone, flags):
    write({**BASE, **files, **clone})

    assert run(f"scan . {flags}")[0] == code
    findings = run_json(f"scan . {flags}")["findings"]
    assert {entry["affected"] for entry in findings} == {"possible" if code else "no"}
    assert {(source["file"], source["line"]) for entry in findings for source in entry["sources"]} == {
        ("base/web.yaml", 5)
    }
    assert run(f"scan . {flags} --cluster-version 1.37 --templates")[0] == 0


@needs_kubectl
def test_a_patch_that_was_applied_leaves_no_warning():
    patch = PATCHES.replace(ADD, "{op: add, path: /spec/containers/0/resources, value: {}}")
    write({"web.yaml": pod(spec=EMPTY_BLOCK), K: f"{{resources: [web.yaml], {patch}}}"})

    assert list_findings("scan .") == [("web.yaml", 5, "possible")]
    assert list_findings("scan . --render") == [(K, None, "no")]


@pytest.mark.parametrize(
    ("source", "is_listed"),
    [
        (flux("interval: 1m, prune: true, targetNamespace: a, patches: []", repository="ref: {branch: a}"), False),
        (application_set("goTemplate: true, generators: [{list: {elements: [{a: b}]}}]"), False),
        (flux("futureKey: a"), True),
        (flux("postBuild: {substitute: {a: b}}"), True),
        (flux(repository="include: [{repository: {name: b}}]"), True),
        (application_set("templatePatch: 'spec: {}'"), True),
        (argo("ApplicationSet", "templatePatch: 'spec: {}'"), True),
        (
            application_set("generators: [{merge: {generators: [{list: {template: {spec: {a: b}}}}]}}]"),
            True,
        ),
        (argo("Application", f"source: {{{SOURCE}, directory: {{jsonnet: {{libs: [a]}}}}}}"), True),
        (argo("Application", f"source: {{{SOURCE}, helm: {{apiVersions: [a/v1]}}}}"), True),
        (
            "apiVersion: apiextensions.k8s.io/v1\nkind: CustomResourceDefinition\nspec: {a: {repoURL: {}, path: {}}}",
            False,
        ),
    ],
)
def test_a_source_is_evaluated_only_if_all_of_its_keys_are_neutral(source, is_listed):
    write({"base/web.yaml": pod(), "source.yaml": source, **ORIGIN})

    code, output = run("scan . --strict")
    assert (code, "1 source" in output) == (int(is_listed), is_listed)
