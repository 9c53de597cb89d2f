"""What `lab scan` says about input that it cannot render: without helm or kubectl, and in other template languages."""

import pytest

from tests.helpers.programs import needs_helm
from tests.labtools.commands.charts import AFFECTED, chart, list_findings
from tests.labtools.commands.input_folder import EMPTY_BLOCK, K, folder, pod, run, run_json, write  # noqa: F401

HELM = "install helm 3.16 or later: https://helm.sh/docs/intro/install/"
KUBECTL = "install kubectl: https://kubernetes.io/docs/tasks/tools/"
CHART = chart("app", web=pod())
KUSTOMIZATION = {"base/web.yaml": pod(), f"base/{K}": "resources: [web.yaml]"}


@pytest.fixture
def no_programs(monkeypatch):
    monkeypatch.setenv("PATH", "/nonexistent")


@pytest.mark.usefixtures("no_programs")
@pytest.mark.parametrize(
    ("files", "advice", "code"),
    [
        (CHART, [HELM], 3),
        (KUSTOMIZATION, [KUBECTL], 3),
        (CHART | chart("db", db=pod()) | KUSTOMIZATION, [HELM, HELM, KUBECTL], 3),
        (CHART | {"affected.yaml": AFFECTED}, [HELM], 1),
    ],
)
def test_a_missing_program_comes_last(files, advice, code):
    write({**files, "debug.yaml": pod("debug")})

    actual, output = run("scan . --render")

    last_lines = output.splitlines()[1 - 2 * len(advice) :: 2]
    assert (actual, last_lines) == (code, [f"    To render it, {text}" for text in advice])
    assert run("scan . --render --strict")[0] == 1
    assert run("scan . --render --templates")[0] == code
    assert advice[0] in run("scan . --render -o codequality")[1]
    assert "install" not in run("scan .")[1]


@pytest.mark.usefixtures("no_programs")
def test_a_named_chart_says_how_to_get_helm():
    write(CHART)

    code, output = run("scan --helm app")

    assert code == 2
    assert HELM in " ".join(output.split())
    assert "helm template CHART | lab scan -" in " ".join(output.split())


@pytest.mark.usefixtures("no_programs")
def test_a_program_that_is_not_needed_is_not_named():
    write({"web.yaml": pod()})

    assert run("scan . --render") == (0, "Not affected: 1 pod spec in 1 object.\n")


@pytest.mark.parametrize("suffix", [".yaml", ".yaml.j2", ".tmpl", ".tpl", ".gotmpl", ".tftpl", ".in", ""])
def test_the_lines_of_a_template_are_checked_whatever_its_suffix(suffix):
    write({f"web{suffix}": pod(spec=f"  hostname: {{{{ name }}}}-a\n{EMPTY_BLOCK}")})

    assert list_findings("scan .") == [(f"web{suffix}", 6, "possible")]
    assert run("scan .")[0] == 1


def test_a_folder_with_only_a_clean_template_passes():
    write({"web.j2": pod(spec="  hostname: {{ name }}\n")})

    code, output = run("scan .")

    assert (code, "NOTHING READ" in output, "is a template" in output) == (0, False, True)
    assert run("scan . --strict")[0] == 1


def test_a_block_in_a_template_is_no_object_and_gets_no_advice_in_another_language():
    write({"web.j2": pod(spec="  resources: {{ size }}\n")})

    code, output = run("scan .")

    assert (code, run_json("scan .")["objects"]) == (1, 0)
    assert "fix: render `resources` only if it has content\n" in output


@pytest.mark.parametrize("statement", ["{% include 'a' %}", "{# a #}", "%{ if a ~}", "${a}", "<% if a -%>"])
def test_a_statement_at_the_margin_does_not_end_a_block(statement):
    filled = f"  resources:\n    limits:\n{statement}\n      cpu: 1\n"
    name = "  hostname: {{ name }}-a\n"
    write({"filled.tmpl": pod(spec=name + filled), "empty.tmpl": pod(spec=f"{name}{EMPTY_BLOCK}{statement}\n")})

    assert list_findings("scan .") == [("empty.tmpl", 6, "possible")]


@pytest.mark.parametrize(
    ("spec", "lines"),
    [
        ("{% if a %}\n  hostname: a\n{% endif %}\n  resources: {}\n{% if b %}\n  subdomain: b\n{% endif %}\n", [8]),
        ("{% if a %}\n  resources: {}\n{% endif %}\n", [6]),
        ("{% if a %}\n  hostname: a\n{% endif %}\n  resources: {{ size }}\n", [8]),
        ("{% if size %}\n  resources: {{ size }}\n{% endif %}\n", []),
        ("  resources:\n{% if size %}\n    {{ size }}\n{% endif %}\n", []),
        ("  initContainers:\n  - name: b\n{% if a %}\n    resources: {}\n{% endif %}\n", []),
    ],
)
def test_conditions_of_jinja_neither_hide_a_block_nor_make_one(spec, lines):
    write({"web.j2": pod(spec=spec)})

    assert [line for _, line, _ in list_findings("scan .")] == lines


def test_a_heredoc_without_a_manifest_keeps_its_lines():
    manifest = f"a = <<EOT\n{pod()}EOT\n"
    write({"main.tf": f"{manifest}b = <<EOT\nspec:\n{EMPTY_BLOCK}  containers:\n  - name: a\nEOT\n"})

    assert list_findings("scan .") == [("main.tf", manifest.count("\n") + 3, "possible")]


@pytest.mark.parametrize("name", ["README.md", "make.py", "web_test.go"])
def test_the_lines_of_other_text_are_not_checked(name):
    write({name: pod(spec=EMPTY_BLOCK), "web.yaml": pod()})

    assert list_findings("scan .") == []


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(
    ("call", "body", "line"),
    [
        ('{{- template "a" . }}', " }}\n  resources: {}", 2),
        ('{{- include "a" . }}', " }}\n  hostname: a\n  resources: {}", 3),
        ('{{ include "a" . }}', " -}}\n    resources: {}", 2),
        ('{{- include "a" . | nindent 2 }}', " -}}\n    resources: {}", 2),
    ],
)
def test_a_block_in_a_named_template_gets_its_line(call, body, line):
    container = '{{- define "b" }}\n    resources: {requests: {cpu: 1}}\n{{- end }}\n'
    template = pod(spec=f"  {call}\n") + '    {{- template "b" . }}\n'
    write(
        {**chart("app", web=template), "app/templates/_a.tpl": f'{{{{- define "a"{body}\n{{{{- end }}}}\n{container}'}
    )

    [finding] = run_json("scan . --render")["findings"]

    assert finding["sources"] == [{"file": "app/templates/_a.tpl", "line": line, "member": None}]


@pytest.mark.matrix
@needs_helm
@pytest.mark.parametrize(("kind", "code"), [("Secret", 0), ("Service", 0), ("Pod", 1), ("{{ .Values.kind }}", 1)])
def test_a_disabled_object_is_judged_by_its_literal_kind(kind, code):
    disabled = f'{{{{- template "a" . }}}}\n{{{{- if .isOn }}}}\napiVersion: v1\nkind: {kind}\n{{{{- end }}}}\n'
    write({**chart("app", web=pod(), other=disabled), "app/templates/_a.tpl": '{{ define "a" }}{{ end }}'})

    assert run("scan . --render --strict")[0] == code
