"""Messages of Kubernetes survive a Markdown renderer."""

import html

import pytest
from hypothesis import given
from hypothesis import strategies as st
from markdown_it import MarkdownIt

from lab.core.markdown import bullets, escape, protect, table


def render(text: str) -> str:
    return html.unescape(MarkdownIt().renderInline(escape(text)))


@pytest.mark.parametrize(
    "message",
    [
        "must consist of alphanumeric characters, '-', '_' or '.' (e.g. 'my_value', or '_')",
        "regex used for validation is '(([A-Za-z0-9][-A-Za-z0-9_.]*)?[A-Za-z0-9])?' or '([-._a-z]*)'",
        "variable __NAME__ is not set",
    ],
)
def test_a_message_is_shown_as_it_is(message):
    assert render(message) == message
    assert escape(escape(message)) == escape(message)


def test_emphasis_code_and_names_are_not_escaped():
    label = "the *kernel* reads `_x_` and oom_score_adj, **(twice)**"
    assert escape(label) == label


MARKUP = (
    "*",
    "**",
    "_",
    "~~",
    "`",
    "\\",
    "&amp;",
    "&#35;",
    "<",
    ">",
    "[",
    "]",
    "(",
    ")",
    "!",
    "|",
    "$",
    "1@a.b",
    "a",
    " ",
)


@given(st.lists(st.sampled_from([*MARKUP, "***[db/user]***"]), min_size=1, max_size=12).map("".join))
def test_protected_output_is_literal_next_to_markup(output):
    renderer = MarkdownIt().enable(["table", "strikethrough"])
    data = " ".join(f"x{output}x".split())
    line = f"`claim` *said* {protect(data)}"
    for document in (bullets([line]), table(["Value"], [[line]])):
        inline = [token for token in renderer.parse(document) if token.type == "inline"][-1]
        *label, last = inline.children
        assert [token.content for token in label if token.content.strip()] == ["claim", "said"]
        assert (last.type, last.content) == ("text", f" {data}")
