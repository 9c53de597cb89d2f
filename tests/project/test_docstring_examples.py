"""The worked examples in docstrings print what they show."""

import doctest

import pytest

from lab.parsers import raw_lines
from lab.results.identity import compare
from lab.rules import qos
from lab.stages.common.values import declarations
from lab.workload_stages.watch import values


@pytest.mark.parametrize(
    "module",
    [compare, declarations, qos, raw_lines, values],
    ids=lambda module: module.__name__,
)
def test_the_examples_are_true(module):
    failed, attempted = doctest.testmod(module)
    assert attempted
    assert not failed
