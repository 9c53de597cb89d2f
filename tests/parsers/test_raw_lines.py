"""The line of a value in a JSON file. The oracle is the YAML parser, which tracks lines."""

import json

import yaml
from hypothesis import given
from hypothesis import strategies as st

from lab.parsers.raw_lines import JsonFile

TEXTS = st.text(alphabet='ab ,:[]{}"\\\n\u00e9', max_size=5)
DOCUMENTS = st.recursive(
    st.none() | st.booleans() | st.integers() | TEXTS,
    lambda values: st.lists(values, max_size=4) | st.dictionaries(TEXTS, values, max_size=4),
    max_leaves=15,
)


def iter_lines(node, path=()):
    yield path, node.start_mark.line + 1
    if isinstance(node, yaml.MappingNode):
        for key, value in node.value:
            yield from iter_lines(value, (*path, key.value))
    elif isinstance(node, yaml.SequenceNode):
        for index, value in enumerate(node.value):
            yield from iter_lines(value, (*path, index))


@given(DOCUMENTS, st.sampled_from([None, 1, 4]), st.sampled_from(["\n", "\r\n"]))
def test_every_value_has_the_line_that_the_yaml_parser_gives(document, indent, newline):
    text = ("\n" + json.dumps(document, indent=indent)).replace("\n", newline)
    file = JsonFile("pods.json", text)
    for path, line in iter_lines(yaml.compose(text)):
        assert str(file.locate(*path)) == f"pods.json:{line}"
        assert file.locate(*path, "absent") == file.locate(*path, 99) == ""


def test_json_that_is_not_yaml_has_lines_too():
    """YAML refuses a key of more than 1024 characters, and the character DEL."""
    text = json.dumps({"k" * 2000: "\x7f", "phase": "Running"}, indent=1, ensure_ascii=False)
    assert str(JsonFile("pods.json", text).locate("phase")) == "pods.json:3"
