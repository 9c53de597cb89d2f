"""Find old measurements in which a value of a manifest reached the API server with another type or text.

Releases up to 0.19.0 read and wrote manifests by PyYAML's rules, which are not kubectl's. For example, they sent
``ACCEPT_EULA: "Y"`` as ``true``. Such a manifest now renders differently, although nobody has edited it.
"""

from collections.abc import Mapping
from typing import Any

from lab.core.model import JSON
from lab.experiment.model import Experiment
from lab.results import recorded
from lab.results.earlier import pyyaml_rules
from lab.results.store import Attempt
from lab.stages import by_name

_PREFIX = "manifest/"
_ERROR_FILES = ("problem.txt", "unstartable.txt", "-answer.json")
_EMOJI_ERROR = "invalid Unicode character escape code"
"""What the YAML parser of kubectl and of the API server says about an emoji that is escaped as in JSON."""


def update_inputs(attempt: Attempt, experiment: Experiment) -> dict[str, Any]:
    """Return today's hash of each unedited manifest that an old measurement hashed with other values."""
    current = by_name[attempt.stage].hash_inputs(experiment)
    stored = attempt.stamp.inputs
    changed = _hash_changed(attempt, experiment)
    return {key: current[key] for key, digest in changed.items() if stored[key] == digest}


def had_other_values(attempt: Attempt, experiment: Experiment, *, is_unedited: bool) -> bool:
    """Return whether an old measurement may have sent a value that the user did not write.

    ``is_unedited`` says that the manifests count as unchanged since then, even if their hashes do not show it.
    """
    if _failed_on_emoji(attempt) or any(map(_had_other_patch, recorded.read_steps(attempt))):
        return True
    if experiment.load_error:
        return False
    if update_inputs(attempt, experiment) or (is_unedited and _hash_changed(attempt, experiment)):
        return True
    # A template gives the same text as then, but the lab used to read that text differently.
    return any(pyyaml_rules.changes_values(experiment.render(name)) for name in _list_templated(attempt, experiment))


def restore_rendering(attempt: Attempt, experiment: Experiment) -> Experiment:
    """Return the experiment in which the manifests of an old measurement have the values that they had then."""
    return pyyaml_rules.restore(experiment, _list_cases(attempt))


def _list_cases(attempt: Attempt) -> frozenset[str]:
    return frozenset(key.removeprefix(_PREFIX) for key in attempt.stamp.inputs if key.startswith(_PREFIX))


def _list_templated(attempt: Attempt, experiment: Experiment) -> list[str]:
    """Return the cases of a measurement whose templates still give the text that it hashed."""
    current = by_name[attempt.stage].hash_inputs(experiment)
    unchanged = {key for key, digest in attempt.stamp.inputs.items() if current.get(key) == digest}
    templated = [name for name, case in experiment.cases.items() if not (case.spec or case.objects)]
    return [name for name in templated if f"{_PREFIX}{name}" in unchanged]


def _hash_changed(attempt: Attempt, experiment: Experiment) -> Mapping[str, Any]:
    """Return the hash by PyYAML's rules of each manifest of a measurement that those rules render differently."""
    stage = by_name[attempt.stage]
    current = stage.hash_inputs(experiment)
    stored = attempt.stamp.inputs
    keys = [key for key in current if key.startswith(_PREFIX) and stored.get(key) not in (None, current[key])]
    if not keys:
        return {}
    cache_key = (__name__, stage, _list_cases(attempt))
    if cache_key not in experiment.stage_inputs:
        experiment.stage_inputs[cache_key] = stage.hash_inputs(restore_rendering(attempt, experiment))
    earlier = experiment.stage_inputs[cache_key]
    return {key: earlier[key] for key in keys if earlier.get(key) not in (None, current[key])}


def _failed_on_emoji(attempt: Attempt) -> bool:
    names = [name for name in attempt.files if name.endswith(_ERROR_FILES)]
    return any(_EMOJI_ERROR in recorded.read_text(attempt, name) for name in names)


def _had_other_patch(step: JSON) -> bool:
    body = (step.get("patch") or {}).get("body")
    return isinstance(body, str) and pyyaml_rules.changes_patch(body)
