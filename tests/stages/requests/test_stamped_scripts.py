"""A stage's stamp has every node script that the stage runs, and every one that those import.

Otherwise a user could edit such a script, and the summary would put the results from before and after in one table.
"""

from dataclasses import replace

import pytest

from lab.stages import by_name
from tests.stages.requests.scenarios import SCENARIOS
from tests.stages.requests.used_scripts import find_scripts, find_unstamped

WITH_STAGE = [name for name, scenario in SCENARIOS.items() if scenario.stage]


@pytest.mark.parametrize("name", WITH_STAGE)
def test_the_stamp_has_every_script_that_the_stage_uses(tmp_path, name):
    scenario = SCENARIOS[name]

    unstamped = find_unstamped(scenario, by_name[scenario.stage], tmp_path)

    assert unstamped == set(), f"add these to `scripts` of the stage {scenario.stage}"


@pytest.mark.parametrize("omitted", ["pod_cgroups.py", "labnode.py"], ids=["a script", "an import"])
def test_an_omission_is_named(tmp_path, omitted):
    stage = by_name["class"]
    incomplete = replace(stage, scripts=tuple(name for name in stage.scripts if name != omitted))

    assert find_unstamped(SCENARIOS["class"], incomplete, tmp_path) == {omitted}


def test_the_imports_of_an_inline_program_are_followed_to_the_end():
    program = "import sys\nfrom cpu_window import sample\n"

    assert find_scripts([program]) == {"cpu_window.py", "pod_signal.py", "labnode.py"}
