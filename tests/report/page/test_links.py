"""The HTML report links only to raw output that exists."""

import pytest

from lab.report.page.html import RawLines
from lab.results.store import Store
from tests.conftest import ROOT

ATTEMPT = Store(ROOT / "experiments/more-memory/results").attempts()[0]


@pytest.mark.parametrize("source", ["", "99-answer.json:1", "1-answer.json:0", "1-answer.json:999"])
def test_output_that_was_not_stored_gets_no_link(source):
    raw = RawLines()
    assert raw.add(ATTEMPT, source) == ""
    assert raw.lines == {}


def test_a_link_quotes_its_line():
    raw = RawLines()
    anchor = raw.add(ATTEMPT, "1-answer.json:1")
    assert raw.lines[anchor][1] == ATTEMPT.raw()["1-answer.json"].strip()
