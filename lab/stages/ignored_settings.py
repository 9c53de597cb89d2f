"""Find the settings of cases.toml that a stage ignores, overrides or cannot work with, and tell the user.

To find out whether a pod's setting has an effect, the pod's manifest is rendered with and without that setting.
"""

import json
from collections.abc import Sequence
from dataclasses import replace

from msgspec import structs

from lab.core.model import JSON, UsageError
from lab.experiment.cases import HELPERS, Case
from lab.experiment.model import Experiment
from lab.experiment.schema import NAMESPACE, StageSettings
from lab.stages.common.admissions import placement, reach
from lab.stages.common.contract import Stage

_NOT_FIELDS_OF_THE_POD = ("label", "load", "name", "template")


def validate(stage: Stage, experiment: Experiment) -> None:
    """Raise UsageError for a pod that the stage cannot measure, such as one whose name the lab uses for its own pod."""
    for name in stage.use.companions(experiment):
        if name in HELPERS and name in experiment.pods:
            subject = experiment.cases[name].origin or f"cases.{name}"
            raise UsageError(f"{subject}: the {stage.name} stage runs a pod of its own with this name; choose another")
    for name in _list_pods(stage, experiment):
        metadata = _read_metadata(stage, experiment, name)
        if metadata.get("name") != name and stage.name != "quota":
            raise UsageError(
                f"cases.{name}: the {stage.name} stage finds a pod by the name of its case, but this one is called "
                f"{metadata.get('name')}; give both the same name"
            )
        if not stage.use.needs_running_pods:
            continue
        remedy = f"remove the key, or leave the pod out of [stages.{stage.name}]"
        if not experiment.cases[name].is_placed:
            raise UsageError(f"cases.{name}.scheduled: the {stage.name} stage needs a running pod; {remedy}")


def list_substitutions(stage: Stage, experiment: Experiment) -> list[str]:
    """Return a warning for each place where a stage does something other than what the user wrote (a substitution).

    For example, the cpu stage overrides a pod's ``lives_s`` in cases.toml. A stage may also ignore a key, or a
    LimitRange may have no effect because it is in a different namespace from the pods.
    """
    lines = reach.describe_unreached(stage, experiment) + placement.describe_differences(stage, experiment)
    if not stage.use.settings:
        return lines
    lines += stage.use.describe_unmet(experiment)
    settings = experiment.get_settings(stage.name)
    used = stage.use.settings
    for key in StageSettings.__struct_fields__:
        if key not in used and getattr(settings, key) != getattr(StageSettings(), key):
            lines.append(f"stages.{stage.name}.{key} has no effect: this stage reads {', '.join(used)}")
    for name in _list_pods(stage, experiment):
        for key in experiment.cases[name].written_keys:
            if text := _describe_key(stage, experiment, name, key):
                lines.append(f"cases.{name}.{key} {text}")
    return lines


def describe_unused(stages: Sequence[Stage], planned: Sequence[Stage], experiment: Experiment) -> list[str]:
    """Return warnings about pods that the experiment defines but does not measure.

    ``stages`` has all of the experiment's stages, and ``planned`` has those that are about to run. There are two kinds
    of warning:

    * No stage uses a pod.
    * A planned stage leaves out a pod by default, as ``eviction`` leaves out pods that allocate no memory.
    """
    lines = []
    unused = list(experiment.pods)
    for stage in stages:
        used = stage.list_used_pods(experiment)
        omitted = [name for name in experiment.pods if name not in used]
        has_default = "pods" in stage.use.settings and experiment.get_settings(stage.name).pods is None
        if omitted and has_default and stage in planned:
            lines.append(
                f"by default, the {stage.name} stage leaves out {', '.join(omitted)}: "
                f"to run all pods, set {stage.pod_list} = {json.dumps(experiment.pods)} in cases.toml"
            )
            unused = []
        unused = [name for name in unused if name in omitted]
    if unused:
        example = next((stage.pod_list for stage in stages if stage.pods(experiment)), "stages.class.pods")
        lines.append(f"no stage uses {', '.join(unused)}: add a pod to a list in cases.toml, such as {example}")
    return lines


def _list_pods(stage: Stage, experiment: Experiment) -> list[str]:
    """Return the stage's pods whose settings need checking: those that cases.toml configures or a template renders."""
    if not stage.use.settings:
        return []
    names = stage.list_used_pods(experiment)
    cases = {name: experiment.cases[name] for name in names if not experiment.is_built_in(name)}
    return [name for name, case in cases.items() if case.written_keys or not case.spec]


def _read_metadata(stage: Stage, experiment: Experiment, name: str) -> JSON:
    for document in experiment.load_documents(name):
        if document["kind"] == "Pod":
            return dict(document["metadata"])
    raise UsageError(f"case {name} is not a pod; list it under `objects` of [stages.{stage.name}] in cases.toml")


def _describe_key(stage: Stage, experiment: Experiment, name: str, key: str) -> str:
    case = experiment.cases[name]
    value = getattr(case, key)
    overrides = stage.use.override(experiment, name)
    if overrides.get(key, value) != value:
        replacement = "the default load" if key == "busy" else json.dumps(overrides[key])
        return f"is replaced with {replacement} in the {stage.name} stage"
    if key == "name" and value != name:
        return f"differs from the name of the case, so the {stage.name} stage cannot confirm that the pod was admitted"
    default = getattr(Case(), key)
    if key in _NOT_FIELDS_OF_THE_POD or value == default:
        return ""
    if key == "namespace" and stage.name in ("class", "kernel"):
        return f"is not {NAMESPACE}, so the {stage.name} stage reads only the pod's own cgroup"
    without_key = replace(experiment, cases={**experiment.cases, name: structs.replace(case, **{key: default})})
    try:
        has_effect = without_key.render(name) != experiment.render(name)
    except UsageError:
        # The template needs the key.
        has_effect = True
    return "" if has_effect else f"has no effect in the {stage.name} stage"
