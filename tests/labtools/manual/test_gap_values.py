"""The manual lists the values that `gap` can have in the JSON of `lab check`."""

import re
from itertools import takewhile

from labtools.unjudged.gaps import Gap
from tests.conftest import ROOT


def test_every_gap_of_an_object_is_listed_once():
    _, _, rest = (ROOT / "docs/reference/json.md").read_text().partition("| Values of `gap` |")
    table, _, _ = rest.partition("\n\n")
    # The later members concern only the search for pods.
    expected = [gap.name.lower() for gap in takewhile(lambda gap: gap is not Gap.OTHER_VALUES, Gap)]
    assert sorted(re.findall(r"`(\w+)`", table)) == sorted(expected)
