"""The worked examples in docstrings print what they show."""

import doctest

from labtools.reader import file_parts


def test_the_examples_are_true():
    failed, attempted = doctest.testmod(file_parts)
    assert attempted
    assert not failed
