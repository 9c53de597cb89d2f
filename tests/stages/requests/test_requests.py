"""What the lab does on a node cannot change unless stored attempts are set apart, or the author says why not.

Each scenario runs a stage or the installation against a fake cluster. ``transcripts/`` has its requests, commands,
sleeps and saved files, and ``ledger.toml`` ties each transcript to the identity of the scenario's attempts.

If a test fails, read the diff and decide whether a result can differ:

* In any attempt: increment the stage's ``version``, or that of every stage if the installation changed.
* In none, for example because only the fake changed: add ``--same-results "REASON"`` to the command below.

Then run ``python -m tests.stages.requests.update [SCENARIO ...]`` and commit what it writes. To revise an update that
is not committed yet, first restore ``ledger.toml`` with Git. Never edit the history or a transcript by hand.

A new stage, step action or wait condition needs an entry in ``scenarios.py``, and then the same command.
``responses.py`` says how to teach the fake a new request.

This folder has no ``__init__.py``, because pytest would then import it in place of the ``requests`` library.
"""

import difflib
import re

import pytest

from lab.experiment.schema import ACTIONS
from lab.stages import by_name
from lab.workload_stages.steps.waits import SECONDS, SETTLED, WAITS
from tests.stages.requests import history
from tests.stages.requests.cluster import FakeCluster
from tests.stages.requests.recording import record
from tests.stages.requests.responses import UnknownRequest, respond
from tests.stages.requests.scenarios import SCENARIOS

ADD = "add a scenario to tests/stages/requests/scenarios.py"


@pytest.fixture(scope="module")
def steps(tmp_path_factory):
    """The steps of all scenarios."""
    found = []
    for name, scenario in SCENARIOS.items():
        if scenario.stage == "steps":
            found += scenario.load(tmp_path_factory.mktemp(name)).steps
    return found


@pytest.mark.parametrize("name", SCENARIOS)
def test_the_history_accounts_for_the_requests(tmp_path, name):
    text, current = record(SCENARIOS[name], tmp_path)
    path = history.locate_transcript(name)
    stored = path.read_text() if path.exists() else ""

    problem = history.find_problem(history.read().get(name, []), current)
    if not problem and stored != text:
        problem = f"The transcript is not the one in the history. Run: {history.UPDATE}"

    if problem:
        diff = difflib.unified_diff(stored.splitlines(True), text.splitlines(True), path.name, "now")
        pytest.fail(f"{''.join(diff)}\n{name}: {problem}", pytrace=False)


def test_no_scenario_was_removed_without_its_records():
    transcripts = {path.stem for path in (history.FOLDER / "transcripts").iterdir()}
    assert (transcripts | history.read().keys()) - SCENARIOS.keys() == set(), f"run: {history.UPDATE}"


@pytest.mark.parametrize("stage", [stage.name for stage in by_name.values()])
def test_every_stage_has_a_scenario(stage):
    assert stage in {scenario.stage for scenario in SCENARIOS.values()}, ADD


@pytest.mark.parametrize("key", [*ACTIONS, "after"])
def test_every_action_has_a_scenario(steps, key):
    assert any(getattr(step, key) is not None for step in steps), ADD


@pytest.mark.parametrize("pattern", [SETTLED, SECONDS.pattern, *(wait.pattern for wait in WAITS)])
def test_every_wait_condition_has_a_scenario(steps, pattern):
    assert any(re.fullmatch(pattern, step.wait or step.until) for step in steps), ADD


def test_an_unknown_request_names_the_file_to_extend():
    with pytest.raises(UnknownRequest, match=r"`kubectl drain node`.*responses\.py"):
        respond(FakeCluster(), "kubectl drain node", "")
