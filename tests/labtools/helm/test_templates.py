"""The reader of unrendered Helm templates."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from labtools.helm.actions import join_actions
from labtools.helm.chart import Chart, Location
from labtools.helm.chart_output import ChartOutput
from labtools.helm.switches import Switches
from labtools.helm.template import TemplateCall
from labtools.scan.templates import diagnose_chart
from labtools.unjudged.exclusions import Exclusions
from tests.helpers.selection import scale_examples

VALUES = b"{up: true, down: false, mode: web, list: [], a: {b.c: false}, r: {limits: {cpu: 1}}}"
PIECES = [
    *[
        "{{ if .Values.on }}",
        "{{- else }}",
        "{{ end -}}",
        "{{ range $a := .Values.list }}",
        "{{ if (eq (not",
        "{{",
        "}}",
    ],
    *['{{ define "a" -}}', '{{ define "b" }}', '{{ include "a" . | nindent 2 }}', '{{ template "b" }}', "{{/*", "*/}}"],
    *["\n", "\n", "\n---\n", "  ", "kind: Pod", "spec:", "resources: {}", "containers:"],
]


def open_chart(**templates):
    members = {f"templates/{name}": text.encode() for name, text in templates.items()}
    chart = Chart(Location("a.tgz", "a"), members)
    return ChartOutput(chart, TemplateCall(chart=chart), (), Exclusions())


@pytest.mark.parametrize(
    ("controls", "settings"),
    [
        (["if and .Values.up $.Values.down"], ("down=true",)),
        (["if not .Values.up"], ("up=false",)),
        (["else if .Values.up"], ("up=false",)),
        (['if or (eq .Values.mode "job") (eq "x" .Values.new)'], ("new=x", "mode=job")),
        (['if ne .Values.mode "job"', "range $name, $value := .Values.list", "with .Values.new"], ()),
        (["if .Values.new", "if .Values.new.enabled"], ("new.enabled=true",)),
    ],
)
def test_conditions_suggest_values(controls, settings):
    assert Switches(Chart(Location("a.tgz", "a"), {"values.yaml": VALUES})).suggest((), controls) == settings


def test_the_switches_of_a_subchart_have_its_name_unless_the_parent_sets_them():
    members = {"values.yaml": b"db: {down: true}", "charts/db/Chart.yaml": b"name: db", "charts/db/values.yaml": VALUES}

    assert Switches(Chart(Location("a.tgz", "a"), members)).list_all() == (r"db.a.b\.c=true",)


@settings(max_examples=scale_examples(300), derandomize=True, deadline=None, database=None)
@given(st.lists(st.lists(st.sampled_from(PIECES), max_size=25).map("".join), min_size=2, max_size=2))
def test_any_text_is_read_and_every_block_keeps_its_line(texts):
    files = dict(zip(("main", "_helpers"), texts, strict=True))
    templates = open_chart(**files)

    assert [join_actions(text).count("\n") for text in texts] == [text.count("\n") for text in texts]
    assert len(list(templates.list_disabled({}))) <= 1
    for *_, diagnosis in diagnose_chart(templates.chart):
        name, line = diagnosis.member.removeprefix("a/templates/").split(":")
        assert "resources" in files[name].split("\n")[int(line) - 1]


def test_a_named_template_is_no_output_of_its_file():
    assert list(open_chart(main='{{ define "a" }}\nkind: Pod\n{{ end }}\n').list_disabled({})) == []
