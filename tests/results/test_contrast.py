"""The doubts about one result, which `lab diff` prints before the differences."""

from types import SimpleNamespace

from lab.results.contrast import list_doubts
from tests.helpers.captures import cell_of


def test_a_warning_is_given_once_for_all_of_its_claims():
    warnings = {"a": "starved", "b": "", "c": "starved", "d": "paused"}
    judgements = [SimpleNamespace(claim=claim, warning=warning) for claim, warning in warnings.items()]
    shown = SimpleNamespace(observation=None)
    result = SimpleNamespace(cell=cell_of("v1.37.1"), stage="steps", problem="", shown=shown, judgements=judgements)

    assert list_doubts(result).warnings == ("claims a and c on v1.37.1: starved", "claim d on v1.37.1: paused")
