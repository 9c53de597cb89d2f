"""Templated TOML is read as if it were rendered."""

import tomllib

import pytest
from hypothesis import given
from hypothesis import strategies as st

from labtools.scan.gitlab.toml_templates import read_toml

NAMES = st.text("abcxyz_", min_size=1, max_size=8)
VALUES = st.one_of(NAMES.map(lambda name: f'"{name}"'), st.integers(0, 99).map(str), st.just('["a", "b"]'))
# Syntax that wraps a line or replaces its value, in common template languages.
WRAPPED = [
    ("{{{{- if .Values.{0} }}}}\n{1}\n{{{{- else }}}}\n{0} = 7\n{{{{- end }}}}", False),
    ("%{{~ if var.{0} ~}}\n  {1}\n%{{~ endif ~}}", False),
    ("{{% if {0} %}}\n{1}\n{{% endif %}}", False),
    ("{{{{/* {0} = 7 */}}}}\n{1}", False),
    ("{1}", False),
    ("{0} = {{{{ .Values.{0} | quote }}}}", True),
    ('{0} = "{{{{ .Values.{0} | default "7" }}}}"', True),
    ("{0} = ${{var.{0}}}", True),
]


@given(st.dictionaries(NAMES, st.tuples(VALUES, st.sampled_from(WRAPPED)), min_size=1, max_size=6))
def test_a_template_has_the_values_of_its_first_branches(drawn):
    plain = {name: f"{name} = {value}" for name, (value, _) in drawn.items()}
    text = "\n".join(form.format(name, plain[name]) for name, (_, (form, _)) in drawn.items())
    document = read_toml(f"[[runners]]\n{text}\n[other]\na = '${{A}}'\n")

    assert document["other"] == {"a": "${A}"}
    assert document["runners"][0].keys() == drawn.keys()
    known = {name: tomllib.loads(plain[name])[name] for name, (_, (_, is_filled)) in drawn.items() if not is_filled}
    assert {name: document["runners"][0][name] for name in known} == known


@pytest.mark.parametrize(
    "text",
    ["a = [", "a = {{ .b }}\n[", "a = {{ .b }}\n[c\nd = 1", "a = '${B}'\nc = 1m", "a = 1\na = 2", '"' + "{{ a }}" * 9],
)
def test_a_syntax_error_outside_template_actions_is_reported(text):
    with pytest.raises(tomllib.TOMLDecodeError):
        read_toml(text)
