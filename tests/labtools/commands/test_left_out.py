"""A valid repository is no error, and what is left out or lies in another repository is counted."""

import pytest

from tests.labtools.commands.charts import AFFECTED
from tests.labtools.commands.input_folder import APPLICATION, ORIGIN, folder, pod, run, run_json, write  # noqa: F401

FLUX = """\
{apiVersion: kustomize.toolkit.fluxcd.io/v1, kind: Kustomization, spec: {sourceRef: {kind: GitRepository, name: a}}}
---
{apiVersion: source.toolkit.fluxcd.io/v1, kind: GitRepository, metadata: {name: a}, spec: {url: "%s"}}
"""


def application(url, path="."):
    return (APPLICATION % path).replace("repoURL: a", f'repoURL: "{url}"')


@pytest.mark.parametrize("source", [application, lambda url: application(url).replace(", path: .", ""), FLUX.__mod__])
@pytest.mark.parametrize(
    ("url", "clone", "code"),
    [
        ("https://git.test/team/shop", ORIGIN, 0),
        ("ssh://git@git.test:22/team/shop.git", ORIGIN, 0),
        ("https://git.test/team/shop-billing", ORIGIN, 1),
        ("https://other.test/team/shop", ORIGIN, 1),
        ("https://git.test/team/shop", {}, 1),
    ],
)
def test_only_a_source_in_this_clone_is_evaluated(source, url, clone, code):
    write({"web.yaml": pod(), "source.yaml": source(url), **clone})

    exit_code, output = run("scan . --strict")
    assert exit_code == code
    assert ("1 source" in output) == bool(code)


@pytest.mark.parametrize(
    ("settings", "code"),
    [
        ("helm: {valuesObject: {a: 1}}", 1),
        ("helm: {valueFiles: [../prod.yaml]}", 1),
        ("helm: {parameters: [{name: a, value: b}]}", 1),
        ("kustomize: {components: [../more]}", 1),
        ("plugin: {}", 1),
        ("helm: {releaseName: a, valueFiles: [values.yaml]}", 0),
        ("kustomize: {namePrefix: a-}", 0),
    ],
)
def test_a_source_that_argo_cd_customizes_is_listed(settings, code):
    source = application("https://git.test/team/shop", f"., {settings}")
    write({"web.yaml": pod(), "source.yaml": source, **ORIGIN})

    exit_code, output = run("scan . --strict")
    assert exit_code == code
    assert ("1 source" in output) == bool(code)


def test_a_source_with_a_file_of_overrides_is_listed():
    write({"web.yaml": pod(), "source.yaml": application("https://git.test/team/shop"), **ORIGIN})
    write({".argocd-source.yaml": "helm: {parameters: [{name: a, value: b}]}"})

    assert "1 source" in run("scan .")[1]


def test_a_source_in_this_clone_must_be_in_the_input():
    write({"argo/web.yaml": pod(), "argo/app.yaml": application("https://git.test/team/shop"), **ORIGIN})

    assert run("scan argo --strict")[0] == 1


def test_tests_are_skipped_and_source_code_is_no_template():
    suite = "tests:\n- set: {resources: {limits: {cpu: 1}}}\n  asserts: []\n"
    write({"web.yaml": pod(), "a.bats": "helm install a b", "a_test.go": "Containers: x", "suite.yaml": suite})
    write({"count.go": "Totals{Containers: 0}"})

    assert run("scan . --strict") == (0, "Not affected: 1 pod spec in 2 objects.\n\nSkipped: 3 test files.\n")
    assert run("scan web.yaml a.bats --strict")[0] != 0
    write({f"{name}.go": "Containers: x" for name in "abcd"})
    code, output = run("scan . --strict")
    assert (code, output.splitlines()[-1]) == (1, "Not evaluated: 4 files. Skipped: 3 test files.")
    assert all(name in run("scan . --details")[1] for name in ("d.go", "a.bats"))


@pytest.mark.parametrize("action", ["  {{- if .a }}\n  {{- end }}\n", "  {% if a %}\n  {% endif %}\n"])
@pytest.mark.parametrize("subcommand", ["scan", "why"])
def test_a_template_in_a_directory_is_listed_and_a_broken_manifest_is_an_error(subcommand, action):
    write({"web.yaml": pod(), "hack/t.yaml": pod(spec=action)})

    code, output = run(f"{subcommand} .")
    assert (code, output.splitlines()[-2:]) == (
        0,
        ["  1 file (hack/t.yaml): the file is a template.", f"    Use: COMMAND | lab {subcommand} -"],
    )
    assert run(f"{subcommand} hack/t.yaml")[0] == 2
    write({"hack/t.yaml": pod(metadata='annotations: {a: "{{ b }}"}') + "   args: [\n"})
    assert run(f"{subcommand} .")[0] == 2


@pytest.mark.parametrize(
    ("arguments", "excluded"),
    [
        ("repo --exclude tests/", ["repo/a/tests/x.yaml", "repo/tests/x.yaml", "repo/tests/y.yaml"]),
        ("repo --exclude /tests", ["repo/tests/x.yaml", "repo/tests/y.yaml"]),
        ("repo --exclude ./repo/a", ["repo/a/tests/x.yaml"]),
        ("repo --exclude tests/* --exclude !y.yaml", ["repo/tests/x.yaml"]),
        ("repo --exclude .ci/", ["repo/.ci"]),
        ("repo/web.yaml repo/tests/x.yaml --exclude x.yaml", ["repo/tests/x.yaml"]),
    ],
)
@pytest.mark.parametrize("subcommand", ["scan", "why"])
def test_exclude_has_the_syntax_of_gitignore_and_is_counted(subcommand, arguments, excluded):
    names = ("web.yaml", "tests/x.yaml", "tests/y.yaml", "a/tests/x.yaml", ".ci/x.yaml")
    write({f"repo/{name}": pod() for name in names})

    assert sorted(run_json(f"{subcommand} {arguments}")["excluded"]) == excluded
    assert f"Excluded: {len(excluded)} path" in run(f"{subcommand} {arguments}")[1].splitlines()[-1]


def test_excluded_files_are_not_read_and_every_format_counts_them():
    write({"web.yaml": pod(), "old/a.yaml": AFFECTED, "old/b.yaml": "containers: ["})

    for output in ("markdown", "sarif", "codequality"):
        code, text = run(f"scan . --strict --exclude old -o {output}")
        assert (code, "Excluded: 2 paths." in text) == (0, True)


def test_a_useless_pattern_is_named():
    write({"web.yaml": pod()})

    assert "--exclude test/ matches no file" in run("scan . --exclude test/")[1]
    assert run("scan . --exclude=")[0] == 2
    code, output = run("scan . --exclude *")
    assert (code, "--exclude leaves no" in output) == (2, True)


def test_a_template_of_jinja_that_includes_another_is_listed():
    write({"web.yaml": pod(), "a.yaml": 'apiVersion: v1\nkind: Service\n{% include "deployment.j2" %}\n'})

    assert run("scan . --strict")[1].endswith("Not evaluated: 1 file.\n")
