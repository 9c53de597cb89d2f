"""`lab scan` passes only the charts that it has looked at, and looks at their values files."""

import json
from pathlib import Path

import pytest

from lab.cli.main import main
from tests.helpers.images import require_program

CHART = "apiVersion: v2\nname: shop\nversion: 1.0.0\n"
TEMPLATE = """\
apiVersion: v1
kind: Pod
metadata: {name: api}
spec:
  {{- with .Values.extra }}{{ toYaml . | nindent 2 }}{{ end }}
  containers: [{name: app, image: {{ required "set image" .Values.image }}, resources: {requests: {cpu: 1}}}]
"""
AFFECTED = "image: app\nextra: {resources: {}}\n"


@pytest.fixture(autouse=True)
def chart(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    write("deploy/shop/Chart.yaml", CHART)
    write("deploy/shop/values.yaml", "image: app\nextra: {}\n")
    write("deploy/shop/templates/api.yaml", TEMPLATE)


def write(name, text):
    Path(name).parent.mkdir(parents=True, exist_ok=True)
    Path(name).write_text(text)


@pytest.mark.parametrize(
    ("arguments", "code"),
    [
        ("deploy", 3),
        ("deploy/shop", 3),
        ("deploy --strict", 1),
        ("deploy absent.yaml", 2),
        ("deploy --templates", 0),
        ("deploy --exclude Chart.yaml", 0),
        ("deploy/shop/Chart.yaml deploy/shop/templates/api.yaml", 0),
    ],
)
def test_a_chart_that_was_not_looked_at_does_not_pass(arguments, code):
    assert main(["scan", *arguments.split()]) == code


def test_a_library_does_not_count():
    write("deploy/shop/Chart.yaml", f"{CHART}type: library\n")
    assert main(["scan", "deploy"]) == 0


def test_rendering_without_helm_does_not_pass(monkeypatch):
    monkeypatch.setenv("PATH", "")
    assert main(["scan", "deploy", "--render", "--templates"]) == 3


@pytest.mark.parametrize("defaults", ["image: app\nextra: {}\n", "image: ''\nextra: {}\n"], ids=["renders", "fails"])
@pytest.mark.parametrize(
    ("file", "answer"),
    [("shop/values-prod.yaml", "yes"), ("shop/ci/a-values.yaml", "possible"), ("values-prod.yaml", "possible")],
)
def test_a_values_file_is_evaluated(capfd, defaults, file, answer):
    require_program("helm")
    write("deploy/shop/values.yaml", defaults)
    assert main(["scan", "deploy", "--render"]) == (3 if "''" in defaults else 0)
    write(f"deploy/{file}", AFFECTED)
    capfd.readouterr()

    assert main(["scan", "deploy", "--render", "--json"]) == 1

    report = json.loads(capfd.readouterr().out)
    [finding] = [finding for finding in report["findings"] if finding["name"] == "api"]
    assert (finding["affected"], report["unused_values"]) == (answer, [])
    assert f"deploy/{file}" in finding["note"]


def test_why_keeps_the_defaults_and_names_the_other_values(capfd):
    require_program("helm")
    write("deploy/shop/values-prod.yaml", AFFECTED)

    assert main(["why", "deploy", "--render"]) == 0

    output = " ".join(capfd.readouterr().out.split())
    assert "lab why deploy -f deploy/shop/values-prod.yaml" in output
    assert "is BestEffort" not in output
