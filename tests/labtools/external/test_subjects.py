"""Beside a Secret, an error of the real helm or Kustomize keeps its subject."""

import os
import shutil
import subprocess

import pytest

from labtools.external.programs import write_kubeconfig
from labtools.helm.chart import Chart
from labtools.helm.errors import explain_error
from labtools.helm.template import TemplateCall, run_templates
from labtools.helm.values_files import ValuesFile
from labtools.kustomize.identifiers import split_identifiers
from labtools.kustomize.program import Kustomize, KustomizeBuild
from tests.labtools.check.samples import write_chart, write_files, write_object

pytestmark = pytest.mark.skipif(not all(map(shutil.which, ("helm", "kubectl"))), reason="needs helm and kubectl")
PASSWORD = "sesame"
SECRET = write_object("Secret", "db", rest="stringData:\n  password: {{ .Values.password }}")
WEB = "resources: [web.yaml]\n"
MISTAKES = {
    "ConfigMap settings does not exist; cannot merge": "configMapGenerator: [{name: settings, behavior: merge}]",
    "for path 'app/base'": "resources: [base]",
    "/spec/env/0": WEB + "patches: [{target: {kind: Deployment}, patch: '- {op: replace, path: /spec/env/0}'}]",
    "name s3proxy does not match": WEB + "replicas: [{name: s3proxy, count: 2}]",
    "`spec.replicas` is missing for replacement source Deployment": WEB
    + "replacements: [{source: {kind: Deployment, name: web, fieldPath: spec.replicas}, targets: [{select: {}}]}]",
}


@pytest.fixture(autouse=True)
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)


def render(values=f"password: {PASSWORD}", **templates):
    write_files(write_chart(**templates) | {"my values.yaml": values})
    chart = Chart.open("app")
    call = TemplateCall(chart=chart, version="1.37.1", namespace="shop", values=(os.path.abspath("my values.yaml"),))
    [result] = run_templates([call])
    return explain_error(result.error, call, [ValuesFile("my values.yaml", *call.values)])


def build(rest="", literal=f"password={PASSWORD}"):
    files = {
        "app/kustomization.yaml": f"# Für alle\nsecretGenerator: [{{name: db, literals: [{literal}]}}]\n{rest}",
        "app/web.yaml": write_object("Deployment", "web", "apps/v1"),
        "app/base/a.yaml": "",
    }
    write_files(files)
    [result] = Kustomize().build_all([KustomizeBuild.plan("app")])
    return result.failure.error


def assert_only_the_command_shows_the_password(error):
    assert PASSWORD not in error
    command = error.split("`")[-2]
    result = subprocess.run(["sh", "-c", command], capture_output=True, text=True, timeout=60, check=False)
    assert PASSWORD in result.stderr


def test_a_chart_without_a_secret_has_its_values_hidden_too():
    assert_only_the_command_shows_the_password(render(a="{{ fail .Values.password }}"))


def test_the_message_of_a_template_stays():
    message = "auth.clientID and externalURL must be set [see README]"
    assert render(a=SECRET, b=f'{{{{ required "{message}" .Values.url }}}}').endswith(message)


def test_a_message_loses_only_its_value():
    error = render(a=SECRET, b='{{ fail (printf "adminPW is %q, which OAuth2 refuses" .Values.password) }}')
    assert "adminPW is …" in error
    assert "which OAuth2 refuses" in error
    assert_only_the_command_shows_the_password(error)


ADVICE = "No storage class is chosen. Set storage.class to a class of your cluster."
HELPER = '{{ define "db.secret" }}%s{{ end }}'


@pytest.mark.parametrize(
    "template",
    [
        f'{{{{ $problem := "{ADVICE}" }}}}{{{{ fail $problem }}}}',
        f'{{{{ $problem := printf "%s\\n{ADVICE}" "" }}}}{{{{ required $problem .Values.class }}}}',
        f'{{{{ define "check" }}}}\n  {ADVICE}\n{{{{ end }}}}{{{{ include "check" . | fail }}}}',
    ],
    ids=["variable", "required", "named template"],
)
def test_advice_stays_although_its_template_mentions_a_secret_and_the_values_have_its_words(template):
    mention = '{{ $_ := dict "secret" "class" }}'
    assert render("mode: cluster", a=SECRET, b=mention + template).endswith(ADVICE)


@pytest.mark.parametrize(
    ("template", "password"),
    [
        (HELPER % f'{{{{ default "{PASSWORD}" .Values.other }}}}', PASSWORD),
        (HELPER % f"{{{{ $word := `{PASSWORD}` }}}}{{{{ $word }}}}", PASSWORD),
        (HELPER % '{{ .Values.other | default "open the sesame" }}', "open the sesame"),
        (HELPER % PASSWORD, PASSWORD),
        (HELPER % f"password: {PASSWORD}", PASSWORD),
        (HELPER % f"login with '{PASSWORD}' as root", PASSWORD),
        (HELPER % '{{ print "log in with password=S3saMe9 as root" }}', "S3saMe9"),
        (HELPER % "open the sesame" + "\nkind: Secret", "open the sesame"),
    ],
)
def test_advice_does_not_show_a_password_from_a_template(template, password):
    error = render("a: b", a=template, b='{{ fail (printf "the login %s is refused" (include "db.secret" .)) }}')

    assert "the login" in error
    assert "is refused" in error
    assert password.split()[-1] not in error


def test_advice_keeps_its_link():
    advice = "Read https://example.com/docs/storage"
    assert render(a=HELPER % advice, b='{{ include "db.secret" . | fail }}').endswith(advice)


def test_a_value_stays_hidden_although_a_template_has_it_as_a_sentence():
    check = '{{ if eq .Values.password "open the sesame" }}{{ fail .Values.password }}{{ end }}'
    assert "sesame" not in render("password: open the sesame", a=SECRET, b=check)


def test_the_printed_command_has_the_namespace_the_version_and_the_users_paths(tmp_path):
    condition = 'and (eq .Release.Namespace "shop") (eq .Capabilities.KubeVersion.Version "v1.37.1")'
    error = render(a=SECRET, b=f'{{{{ fail (ternary .Values.password "another error" ({condition})) }}}}')

    assert_only_the_command_shows_the_password(error)
    assert str(tmp_path) not in error


def test_the_pattern_of_a_schema_stays():
    write_files({"app/values.schema.json": '{"properties": {"password": {"pattern": "^[0-9]+$"}}}'})
    error = render(a=SECRET)
    assert "^[0-9]+$" in error
    assert PASSWORD not in error


@pytest.mark.matrix
@pytest.mark.parametrize("subject", MISTAKES)
def test_kustomize_names_the_subject(subject):
    error = build(MISTAKES[subject])
    assert subject in error
    assert "values hidden" not in error


def test_kustomize_hides_a_literal(monkeypatch, tmp_path):
    monkeypatch.setenv("KUBECONFIG", str(write_kubeconfig(str(tmp_path), "none://none")))
    assert_only_the_command_shows_the_password(build(literal=PASSWORD))


@pytest.mark.parametrize(
    "text",
    [
        "stringData: {name: %s}",
        "metadata: {name: &a %s}\nstringData: {a: *a}",
        "resources: [password=%s]",
        "resources: [%s",
        "patches: [{patch: '[{op: add, path: /stringData, value: {path: %s}}]'}]",
    ],
)
def test_a_possible_value_is_no_identifier(text):
    identifiers, rest = split_identifiers(text % PASSWORD)
    assert PASSWORD in rest
    assert PASSWORD not in str(identifiers)
