"""The worked examples in docstrings print what they show."""

import doctest

import pytest

from lab.claims import headlines
from lab.cli import commas
from lab.observe import raw_lines
from lab.results.identity import compare
from lab.stages.common import declarations


@pytest.mark.parametrize(
    "module", [commas, compare, declarations, headlines, raw_lines], ids=lambda module: module.__name__
)
def test_the_examples_are_true(module):
    failed, attempted = doctest.testmod(module)
    assert attempted
    assert not failed
