import re

import pytest

from lab.manifest.read import SourceText
from labtools.scan.templates import diagnose_template

HEAD = """\
apiVersion: apps/v1
kind: Deployment
spec:
  template:
    spec:
"""
CONTAINERS = """\
      containers:
        - name: app
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
"""

UNSAFE = {
    "one line": "      resources: {{- toYaml .Values.p | nindent 8 }}\n",
    "next line": "      resources:\n        {{- toYaml .Values.p | nindent 8 }}\n",
    "piped": "      resources: {{ .Values.p | toYaml | nindent 8 }}\n",
    "json": "      resources: {{ toJson .Values.p }}\n",
    "literal": "      resources: {}\n",
    "limits": "      resources:\n        limits:\n          {{- toYaml .Values.p.limits | nindent 10 }}\n",
    "other guard": "      {{- if .Values.enabled }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "closed guard": "      {{- with .Values.p }}\n      {{- end }}\n      resources: {{ toYaml .Values.p }}\n",
    "else": "      {{- if .Values.p }}\n      {{- else }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "with of another": "      {{- with .Values.a }}\n      resources: {{ toYaml $.Values.p }}\n      {{- end }}\n",
    "range": "      {{- range .Values.a }}\n      resources: {{ toYaml . }}\n      {{- end }}\n",
    "column 0": "      resources:\n{{ toYaml .Values.p | indent 8 }}\n",
    "column 0 below a key": "      resources:\n        limits:\n{{ toYaml .Values.p.limits | indent 10 }}\n",
    "comment with braces": "      {{/* with .Values.p */}}\n      resources: {{ toYaml .Values.p }}\n",
    "empty else": "      resources: {{ if .Values.p }}{{ toJson .Values.p }}{{ else }}{}{{ end }}\n",
    "empty else at column 0": (
        "      resources:\n{{- with .Values.p }}\n{{ toYaml . | indent 8 }}\n{{- else }}\n        {}\n{{- end }}\n"
    ),
    "one of two guarded": (
        "      resources:\n"
        "        {{- with .Values.a }}\n"
        "        requests: {{ toJson . }}\n"
        "        {{- end }}\n"
        "        limits: {{ toJson .Values.b }}\n"
    ),
    "before another key": (
        "      resources: {}\n      {{- with .Values.a }}\n      {{- toYaml . | nindent 6 }}\n      {{- end }}\n"
    ),
}
SAFE = {
    "with": "      {{- with .Values.p }}\n      resources: {{- toYaml . | nindent 8 }}\n      {{- end }}\n",
    "with below": (
        "      {{- with .Values.p }}\n      resources:\n        {{- toYaml . | nindent 8 }}\n      {{- end }}\n"
    ),
    "if": "      {{- if .Values.p }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "else if": (
        "      {{- if .Values.a }}\n"
        "      {{- else if .Values.p }}\n"
        "      resources: {{ toYaml .Values.p }}\n"
        "      {{- end }}\n"
    ),
    "if gt": "      {{- if gt (len .Values.p) 0 }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "dollar": "      {{- if $.Values.p }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "inside": "      resources:\n        {{- with .Values.p }}\n        {{- toYaml . }}\n        {{- end }}\n",
    "content": (
        "      resources:\n"
        "        requests:\n"
        "          cpu: 1\n"
        "        limits:\n"
        "          {{- toYaml .Values.l | nindent 10 }}\n"
    ),
    "one line guard": (
        "      {{- with .Values.p }}{{ if . }}\n      resources: {{ toYaml . }}\n      {{- end }}{{ end }}\n"
    ),
    "column 0": ("{{- with .Values.p }}\n      resources:\n{{ toYaml . | indent 8 }}\n{{- end }}\n"),
    "guard at column 0": "      resources:\n{{- with .Values.p }}\n{{ toYaml . | indent 8 }}\n{{- end }}\n",
    "not empty": "      {{- if not (empty .Values.p) }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "and": "      {{- if and .Values.a .Values.p }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n",
    "another key's action": (
        "      resources:\n        requests:\n          cpu: 1\n{{ toYaml .Values.other | indent 6 }}\n"
    ),
    "variable": "      {{- if $p }}\n      resources: {{ toYaml $p }}\n      {{- end }}\n",
    "assignment": "      {{- with $p := .Values.a }}\n      resources: {{ toYaml $p }}\n      {{- end }}\n",
    "guard before the key": "      {{ with .Values.p }}resources: {{ toJson . }}{{ end }}\n",
    "either quantity": (
        "      {{- if or .Values.cpu .Values.memory }}\n"
        "      resources:\n"
        "        requests:\n"
        "          {{ with .Values.cpu }}cpu: {{ . }}{{ end }}\n"
        "          {{ with .Values.memory }}memory: {{ . }}{{ end }}\n"
        "      {{- end }}\n"
    ),
    "a quantity in each branch": (
        "      resources:\n        requests:\n          {{ if .Values.a }}cpu: 1{{ else }}cpu: 2{{ end }}\n"
    ),
    "guarded before another key": (
        "      resources:\n"
        "      {{- with .Values.p }}\n"
        "        {{- toYaml . | nindent 8 }}\n"
        "      {{- end }}\n"
        "      {{- toYaml .Values.other | nindent 6 }}\n"
    ),
    "else of not": (
        "      resources: {{ if not .Values.p }}{limits: {cpu: 1}}{{ else }}{{ toJson .Values.p }}{{ end }}\n"
    ),
    "fail": (
        "      resources:\n"
        "        limits:\n"
        "{{ if .Values.a }}\n"
        "          cpu: 1\n"
        "{{ else }}\n"
        '{{ fail "no" }}\n'
        "{{ end }}\n"
    ),
    "dot below a condition": (
        "      {{- with .Values.p }}\n"
        '      resources: {{ if kindIs "string" . }}{{ tpl . $ }}{{ else }}{{ toJson . }}{{ end }}\n'
        "      {{- end }}\n"
    ),
    "a key of the value": (
        "      {{- if .Values.p.limits }}\n      resources: {{ toYaml .Values.p }}\n      {{- end }}\n"
    ),
    "an include": '      resources: {{ include "r" . }}\n',
    "none": "      nodeSelector: {{ toYaml .Values.nodeSelector }}\n",
}


@pytest.mark.parametrize("order", ["before", "after"])
@pytest.mark.parametrize("name", UNSAFE)
def test_unsafe_forms_are_possible_findings_at_their_line(name, order):
    text = HEAD + (UNSAFE[name] + CONTAINERS if order == "before" else CONTAINERS + UNSAFE[name])

    [finding] = diagnose_template(SourceText(text), "t.yaml")
    assert finding.affected is None
    assert text.split("\n")[finding.line - 1].startswith("      resources:")


@pytest.mark.parametrize("order", ["before", "after"])
@pytest.mark.parametrize("name", SAFE)
def test_safe_forms_and_containers_give_no_finding(name, order):
    text = HEAD + (SAFE[name] + CONTAINERS if order == "before" else CONTAINERS + SAFE[name])

    assert list(diagnose_template(SourceText(text), "t.yaml")) == []


@pytest.mark.parametrize(("kind", "lines"), [("Pod", [3]), ("Prometheus", [])])
def test_only_a_kind_with_a_pod_has_a_pod_level_block(kind, lines):
    text = f"kind: {kind}\nspec:\n  resources: {{{{ toJson .Values.p }}}}\n  containers: []\n"

    assert [finding.line for finding in diagnose_template(SourceText(text), "t")] == lines


def test_a_condition_in_the_line_of_the_key_does_not_hide_it():
    text = HEAD + "      {{ if .Values.a }}resources: {{ toJson .Values.p }}{{ end }}\n" + CONTAINERS

    assert [finding.line for finding in diagnose_template(SourceText(text), "t")] == [6]


def test_the_advice_does_not_name_a_dot_that_the_block_binds():
    [finding] = diagnose_template(SourceText(HEAD + UNSAFE["one of two guarded"] + CONTAINERS), "t")

    assert "{{- if … }}" in finding.fixes[0]


def test_dashes_at_the_same_indentation_are_the_list_of_containers():
    text = HEAD + "      containers:\n      - name: a\n        resources: {}\n      resources: {}\n"

    assert [finding.line for finding in diagnose_template(SourceText(text), "t")] == [9]


def test_containers_of_another_document_or_block_do_not_count():
    for text in (
        "spec:\n  resources: {}\n---\nspec:\n  containers:\n  - name: a\n",
        "a:\n  resources: {}\nb:\n  containers:\n  - name: a\n",
    ):
        assert list(diagnose_template(SourceText(text), "t")) == []


@pytest.mark.parametrize("name", ["one line", "next line", "piped", "json", "limits"])
def test_the_advice_can_be_pasted_and_helps(name):
    [finding] = diagnose_template(SourceText(HEAD + UNSAFE[name] + CONTAINERS), "t.yaml")
    before, after = re.findall(r"\{\{.*?\}\}", finding.fixes[0])

    assert not list(diagnose_template(SourceText(f"{HEAD}{before}\n{UNSAFE[name]}{after}\n{CONTAINERS}"), "t.yaml"))
