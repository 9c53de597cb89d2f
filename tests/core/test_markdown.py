"""Messages of Kubernetes survive a Markdown renderer."""

import html

import pytest
from markdown_it import MarkdownIt

from lab.core.markdown import escape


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
