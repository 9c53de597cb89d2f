"""Find the node scripts that a stage runs."""

import re
from dataclasses import replace
from pathlib import Path
from unittest.mock import patch

from lab.core import node_scripts
from lab.stages.common.contract import Stage
from tests.stages.requests.host import RecordingHost
from tests.stages.requests.installation import SCRIPTS
from tests.stages.requests.recording import OPTIONS, record
from tests.stages.requests.scenarios import Scenario

PATH = re.compile(r"node-scripts/([\w.-]+)")
IMPORT = re.compile(r"^\s*(?:from|import) (\w+)", re.MULTILINE)


def list_arguments(scenario: Scenario, folder: Path) -> list[str]:
    """Return the arguments of all commands. A transcript would not do, as it has only a hash of an inline program."""
    folder.mkdir()
    with patch.object(RecordingHost, "run", autospec=True, side_effect=RecordingHost.run) as run:
        record(scenario, folder)
    commands = [call.args[1] for call in run.call_args_list]
    return [argument for command in commands for argument in command.argv]


def find_scripts(texts: list[str]) -> set[str]:
    """Return the node scripts that these texts name by path or import, and those that the scripts use in turn."""
    found: set[str] = set()
    pending = list(texts)
    while pending:
        text = pending.pop()
        names = {*PATH.findall(text), *(f"{module}.py" for module in IMPORT.findall(text))}
        for name in (names & SCRIPTS.keys()) - found:
            found.add(name)
            pending.append(SCRIPTS[name])
    return found


def find_unstamped(scenario: Scenario, stage: Stage, folder: Path) -> set[str]:
    """Return the scripts that the stamp of ``stage`` lacks, although the stage or a script in that stamp uses them."""
    installation = list_arguments(replace(scenario, stage=""), folder / "installation")
    with_stage = list_arguments(scenario, folder / "stage")
    stamp = stage.stamp(scenario.load(folder), SCRIPTS, OPTIONS, scenario.cell.distro)
    stamped = {name for name in SCRIPTS if node_scripts.PREFIX + name in stamp.inputs}
    used = find_scripts([*with_stage[len(installation) :], *(SCRIPTS[name] for name in stamped)])
    # A stage may restart the kubelet. The scripts that start a node enter every stamp as soon as the user edits them.
    return used - stamped - set(node_scripts.SETUP[scenario.cell.distro])
