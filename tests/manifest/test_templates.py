"""The reader of unrendered Helm templates."""

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.manifest.templates.actions import join_actions
from lab.manifest.templates.chart import Chart, Location
from lab.manifest.templates.coverage import ChartTemplates
from lab.manifest.templates.switches import Switches
from lab.scan.templates import diagnose_expanded

VALUES = {"on": True, "off": False, "mode": "web", "list": []}
PIECES = [
    *["{{ if .Values.on }}", "{{- else }}", "{{ end -}}", "{{ range $a := .Values.list }}", "{{ if (eq (not", "{{", "}}"],
    *['{{ define "a" -}}', '{{ define "b" }}', '{{ include "a" . | nindent 2 }}', '{{ template "b" }}', "{{/*", "*/}}"],
    *["\n", "\n", "\n---\n", "  ", "kind: Pod", "spec:", "resources: {}", "containers:"],
]  # fmt: skip


def open_chart(**templates):
    members = {f"templates/{name}": text.encode() for name, text in templates.items()}
    return ChartTemplates(Chart(Location("a.tgz", "a"), members))


@pytest.mark.parametrize(
    ("scopes", "settings"),
    [
        (["if .Values.off"], ["off=true"]),
        (["if and .Values.on $.Values.off"], ["off=true"]),
        (["if not .Values.on"], ["on=false"]),
        (["else if .Values.on"], ["on=false"]),
        (['if or (eq .Values.mode "job") .Values.off'], ["mode=job"]),
        (["if .Values.on", "range $name, $value := .Values.list"], ["list"]),
        (['if include "a" .', "if .Values.off"], []),
    ],
)
def test_the_switch_is_named_where_it_is_known(scopes, settings):
    assert Switches(lambda: [VALUES], ()).find(scopes) == settings


@settings(max_examples=300, derandomize=True, deadline=None, database=None)
@given(st.lists(st.lists(st.sampled_from(PIECES), max_size=25).map("".join), min_size=2, max_size=2))
def test_any_text_is_read_and_every_block_keeps_its_line(texts):
    files = dict(zip(("main", "_helpers"), texts, strict=True))
    templates = open_chart(**files)

    assert [join_actions(text).count("\n") for text in texts] == [text.count("\n") for text in texts]
    assert len(list(templates.list_disabled({}))) <= 1
    for diagnosis, *_ in diagnose_expanded(templates.expand(templates.by_source["templates/main"])):
        name, line = diagnosis.member.removeprefix("a/templates/").split(":")
        assert "resources" in files[name].split("\n")[int(line) - 1]


def test_includes_that_multiply_stop_and_leave_the_template_unevaluated():
    include = '{{{{ include "{0}" . }}}}\n{{{{ include "{0}" . }}}}\n'
    helpers = "".join(f'{{{{ define "{level}" }}}}\n{include.format(level + 1)}{{{{ end }}}}\n' for level in range(40))

    assert len(list(open_chart(main=include.format(0), _helpers=helpers).list_disabled({}))) == 1
