"""The parser for the JSON lines of node scripts."""

import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from lab.core.model import ParseError
from lab.parsers.lines import filter_by_kind, parse_records

OUTPUT = '{"kind": "start", "program": "hog", "version": 1}\n{"kind": "tick", "t": 1.5}\n{"kind": "end"}\n'


def test_records_keep_their_order_and_line_numbers():
    assert parse_records(OUTPUT, "hog") == [
        {"kind": "start", "program": "hog", "version": 1, "line": 1},
        {"kind": "tick", "t": 1.5, "line": 2},
        {"kind": "end", "line": 3},
    ]


def test_records_are_filtered_by_kind():
    records = parse_records(OUTPUT, "hog")
    assert filter_by_kind(records, "tick") == [{"kind": "tick", "t": 1.5, "line": 2}]
    assert filter_by_kind(records, "none") == []


def test_truncated_output_is_rejected():
    for length in range(len(OUTPUT) - 1):
        with pytest.raises(ParseError):
            parse_records(OUTPUT[:length], "hog")


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("", "not the output of hog"),
        ("\n", "a line is not JSON"),
        (OUTPUT.replace("hog", "pig"), "not the output of hog"),
        (OUTPUT.replace('"start"', '"begin"'), "not the output of hog"),
        (OUTPUT.replace('"version": 1', '"version": 2'), "format version 2"),
        (OUTPUT.replace(', "version": 1', ""), "format version None"),
        (OUTPUT.replace('{"kind": "end"}\n', ""), "truncated output"),
        (OUTPUT + '{"kind": "tick"}\n', "truncated output"),
        (OUTPUT.replace('{"kind": "tick", "t": 1.5}', "Traceback (most recent call last):"), "a line is not JSON"),
        (OUTPUT.replace('{"kind": "tick", "t": 1.5}', "[1]"), "a line is not a record"),
        (OUTPUT.replace('{"kind": "tick", "t": 1.5}', '{"t": 1}'), "a line is not a record"),
        (OUTPUT.replace('{"kind": "tick", "t": 1.5}', ""), "a line is not JSON"),
        ("warning: x\n" + OUTPUT, "a line is not JSON"),
    ],
)
def test_malformed_output_is_rejected_with_the_reason(text, message):
    with pytest.raises(ParseError, match=message):
        parse_records(text, "hog")


def test_the_caller_selects_the_format_version():
    assert parse_records(OUTPUT.replace('"version": 1', '"version": 3'), "hog", version=3)[0]["version"] == 3


@given(st.lists(st.dictionaries(st.text(max_size=5), st.one_of(st.text(), st.integers(), st.none()), max_size=4)))
def test_records_survive_a_round_trip(bodies):
    middle = [{**body, "kind": "x"} for body in bodies]
    lines = [{"kind": "start", "program": "p", "version": 1}, *middle, {"kind": "end"}]
    records = parse_records("".join(json.dumps(line) + "\n" for line in lines), "p")
    assert records == [{**line, "line": number} for number, line in enumerate(lines, start=1)]


@given(st.text())
def test_arbitrary_text_is_rejected(text):
    with pytest.raises(ParseError):
        parse_records(text, "hog")
