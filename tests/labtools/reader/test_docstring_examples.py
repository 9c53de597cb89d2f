"""The worked examples in docstrings print what they show."""

import doctest

from labtools.reader import stream


def test_the_examples_are_true():
    failed, attempted = doctest.testmod(stream)
    assert attempted
    assert not failed
