"""The heading of CLAIM.md, which reports use as their title."""

import pytest

from lab.claims.code_blocks import find_heading
from lab.cli.new import NEW_CLAIMS


@pytest.mark.parametrize(
    ("text", "heading"),
    [
        ("# Does `swap` help?\r\n\r\n# Second\r\n", "Does `swap` help?"),
        ("Why?\n====\n", "Why?"),
        ("```yaml\n# A comment\n```\n\n## A section\n\n> # A quotation\n", ""),
        ("# Claims\n", ""),
        (NEW_CLAIMS, "Which QoS class does my pod get?"),
    ],
)
def test_the_heading_is_the_first_one_of_the_top_level(text, heading):
    assert find_heading(text) == heading
