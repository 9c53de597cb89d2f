"""A claim is read wherever Markdown allows a code block, or else it is reported."""

import textwrap

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from lab.claims.language import parse_claims
from lab.core.model import UsageError
from tests.helpers.selection import scale_examples


def body(name):
    return f'id: {name}\nstage: class\ntitle: T\nwhen: "True"\npredict: agree\nfalsify: not agree\n'


FIRST = f"```yaml\n{body('first')}```\n\n"
CONTAINERS = [("", ""), ("", "> "), ("- item\n\n", "  "), ("1. a\n   - b\n\n", "     "), ("- item\n\n", "\t")]


@settings(derandomize=True, max_examples=scale_examples(80), deadline=None)
@given(
    containers=st.lists(st.sampled_from(CONTAINERS[:4]), max_size=2) | st.just(CONTAINERS[4:]),
    fence=st.sampled_from(["```", "~~~", "````"]),
    info=st.sampled_from(["yaml", "YML", "", "{yaml}", "yaml:claim", "{.yaml}", " yaml title=x"]),
    newline=st.sampled_from(["\n", "\r\n"]),
)
def test_a_nested_claim_has_the_same_digest_and_its_own_line(containers, fence, info, newline):
    text = f"{fence}{info}\n{body('second')}{fence}\n"
    for head, prefix in containers:
        text = head + textwrap.indent(text, prefix, lambda line: True)
    text = FIRST + text
    warnings = []
    _, claim = parse_claims(text.replace("\n", newline), warnings.append)

    assert claim.digest == parse_claims(f"```yaml\n{body('second')}```")[0].digest
    assert "id: second" in text.split("\n")[claim.line - 1]
    assert warnings == []


@pytest.mark.parametrize(
    ("text", "line", "hint"),
    [
        (f"```text\n{body('b')}```", 11, "```yaml"),
        (body("b"), 10, "```yaml"),
        (f"```\n{body('b').replace('agree', 'a b')}```", 15, "not a valid expression"),
        ("Caf\ufffd\n\nCaf\ufffd\n", 10, "UTF-8"),
    ],
)
def test_ignored_text_gives_a_warning_with_its_line(text, line, hint):
    warnings = []
    assert len(parse_claims(FIRST + text, warnings.append)) == 1
    (warning,) = warnings
    assert warning.startswith(f"CLAIM.md line {line}: ")
    assert hint in warning


def test_nested_yaml_without_a_claim_is_ignored_silently():
    warnings = []
    assert len(parse_claims(FIRST + "> ```yaml\n> kind: Pod\n> ```\n", warnings.append)) == 1
    assert warnings == []


@pytest.mark.parametrize(
    ("text", "hint"),
    [
        (body("b") + "---\n" + body("c"), "its own block"),
        (body("b").replace("title: ", "title:\u00a0"), "no-break space"),
        ("a: &a [*a]\n", "unknown alias"),
    ],
)
def test_all_errors_are_reported_with_their_cause(text, hint):
    with pytest.raises(UsageError) as caught:
        parse_claims(f"```yaml\n{text}```\n```yaml\nid: x\n```\n")
    first, second = str(caught.value).split("\n")
    assert hint in first
    assert "missing stage" in second
