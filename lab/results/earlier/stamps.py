"""Make stored measurements from earlier releases of the lab comparable with new ones.

This module recovers settings that old measurements did not record, such as which pods the cpu stage compared. It also
updates the hashes of pod manifests that the lab now renders differently.
"""

from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from msgspec import structs

from lab.core.model import JSON, Stamp, sha256_json, sha256_text
from lab.experiment.cases import HELPERS
from lab.experiment.model import Experiment
from lab.experiment.schema import NODE
from lab.manifest.numbers import convert_numerals
from lab.manifest.pods import build_from_template, build_pod
from lab.manifest.workloads import Workload
from lab.results import recorded
from lab.results.earlier import idle_neighbours, moved_objects, retyped_values
from lab.results.earlier.manifests import restore_pods
from lab.results.earlier.rendering import turn_back
from lab.results.earlier.revisions import (
    FIRST_WITH_IDLE_NEIGHBOURS,
    FIRST_WITH_KUBECTL_VALUES,
    FIRST_WITH_WRITTEN_LOADS,
    FIRST_WITHOUT_GUESSES,
    SOURCES,
    find_revision,
    may_have_same_sources,
)
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.admissions import judged_fields, placement
from lab.stages.cpu import loads

LAST_BARE_REVISION = 2
"""The last revision of the lab's measuring method that ran bare pod templates.

Since then, the lab has also added the fields that the workload's controller would add to a pod.
"""
LAST_RETIRED_REVISION = 9
"""The last revision of the lab's measuring method that may have used pod edits that are now retired.

For example, the lab used to make ``automountServiceAccountToken`` default to false.
"""
FIRST_WITH_SAME_RENDERING = 13
"""The first revision of the lab's measuring method that renders pods as the current one does.

Earlier revisions omitted a DaemonSet's tolerations, and ignored a Namespace's Pod Security labels.
"""


def update_digests(
    stored: Mapping[str, Any], manifests: Mapping[str, Any], attempt: Attempt, experiment: Experiment
) -> dict[str, Any]:
    """Return a measurement's input hashes, corrected for changes in how the lab renders manifests.

    A new release of the lab can render an unedited file differently, which changes the hash. That must not look like an
    edit by the user. So for each unedited manifest, the old hash from ``stored`` is replaced with the current one.

    A manifest counts as unedited if no file of the experiment's manifests folder has changed. It also counts as
    unedited if rendering it in the old way gives the old hash.
    """
    stage = by_name[attempt.stage]
    stored = {**stored, **_update_replaced_loads(stored, manifests, attempt, experiment)}
    if find_revision(attempt) < FIRST_WITH_IDLE_NEIGHBOURS:
        stored |= {key: manifests[key] for key in idle_neighbours.list_kept_busy(attempt, experiment)}
    if experiment.source_digest and attempt.extra.get(SOURCES) == experiment.source_digest:
        stored = {**stored, **manifests, **_select_templated(stored, experiment)}
        if not any(case.is_entered for case in experiment.cases.values()):
            return stored
    built_in = {}
    if attempt.claim_digests is None:
        with_old_values = retyped_values.restore_rendering(attempt, experiment)
        as_rendered_then = stage.hash_inputs(turn_back(with_old_values, keeps_only_resources=True))
        # Stages of earlier releases used fewer built-in cases.
        for name, digest in manifests.items():
            if name.removeprefix("manifest/") in HELPERS:
                built_in[name] = digest
    elif has_digests(stored, manifests):
        return dict(stored)
    else:
        as_rendered_then = stage.hash_inputs(_restore_rendering(experiment, attempt))
    updated = {**built_in, **stored}
    for name, digest in manifests.items():
        if stored.get(name) == as_rendered_then[name]:
            updated[name] = digest
    return updated


def _restore_rendering(experiment: Experiment, attempt: Attempt) -> Experiment:
    """Return the experiment, adjusted to render its manifests as the lab did for a stored measurement.

    If nothing differs, the same object is returned, because rendering again is slow.
    """
    revision = find_revision(attempt)
    if revision < FIRST_WITHOUT_GUESSES:
        experiment = _share_network(experiment)
    if revision >= FIRST_WITH_SAME_RENDERING:
        return experiment
    experiment = retyped_values.restore_rendering(attempt, experiment)
    if experiment.secured_namespaces:
        cases = {name: structs.replace(case, security_namespace="") for name, case in experiment.cases.items()}
        experiment = replace(experiment, cases=cases, secured_namespaces=frozenset())
    if revision <= LAST_BARE_REVISION:
        experiment = replace(experiment, cases=restore_pods(experiment.folder, experiment.cases, build_from_template))
    elif "DaemonSet" in experiment.kinds.values():
        experiment = replace(experiment, cases=restore_pods(experiment.folder, experiment.cases, _omit_tolerations))
    return turn_back(experiment, has_retired_rows=True) if revision <= LAST_RETIRED_REVISION else experiment


def _share_network(experiment: Experiment) -> Experiment:
    """Return the experiment in which an ``exec`` step makes no difference to the pod that it enters."""
    entered = {name: case for name, case in experiment.cases.items() if case.is_entered}
    shared = {name: structs.replace(case, is_entered=False, keeps_network=False) for name, case in entered.items()}
    return replace(experiment, cases={**experiment.cases, **shared}) if shared else experiment


def _omit_tolerations(workload: Workload) -> JSON:
    pod: JSON = convert_numerals(build_from_template(workload))
    return pod if workload.kind == "DaemonSet" else build_pod(workload)


def _predates_written_loads(attempt: Attempt) -> bool:
    return attempt.stage == "cpu" and find_revision(attempt) < FIRST_WITH_WRITTEN_LOADS


def complete_stamp(attempt: Attempt, current: Mapping[str, Any], experiment: Experiment) -> Stamp:
    """Return the recorded inputs of a stored measurement, completed for comparison with new measurements.

    New cpu measurements record that the user has set the competing pod's number of busy processes. Old ones did not,
    which would look like an edit. So an old cpu measurement gets that entry if ``current``, the experiment's present
    inputs, has it. The same holds for the namespaces of a stage's pods and objects.
    """
    completed = moved_objects.update_inputs(attempt, current, experiment)
    if find_revision(attempt) < FIRST_WITH_KUBECTL_VALUES:
        completed |= retyped_values.update_inputs(attempt, experiment)
    if find_revision(attempt) < FIRST_WITHOUT_GUESSES:
        completed |= _complete_namespaces(attempt, current, experiment)
    if _predates_written_loads(attempt) and loads.WRITTEN_NEIGHBOUR in current:
        completed[loads.WRITTEN_NEIGHBOUR] = current[loads.WRITTEN_NEIGHBOUR]
    return Stamp(inputs={**attempt.stamp.inputs, **completed}) if completed else attempt.stamp


def _complete_namespaces(attempt: Attempt, current: Mapping[str, Any], experiment: Experiment) -> JSON:
    """Return the entries of today's stamp that releases up to 0.19 lacked, or wrote in another form."""
    keys = [placement.DEFAULT_KEY, judged_fields.STAMP_KEY]
    if stored := attempt.stamp.inputs.get(placement.STAMP_KEY):
        written = placement.list_written_namespaces(by_name[attempt.stage], experiment)
        # True meant that all pods ran in lab.
        keys += [placement.STAMP_KEY] if stored == sha256_json([written, True]) else []
    return {key: current[key] for key in keys if key in current}


def _update_replaced_loads(
    stored: Mapping[str, Any], manifests: Mapping[str, Any], attempt: Attempt, experiment: Experiment
) -> dict[str, Any]:
    """Return new manifest hashes for an old cpu measurement, so that its unedited pods do not look edited.

    The cpu stage used to ignore the load that the user had set for a pod, such as its number of busy processes. It now
    runs that load, so an unedited pod can have another command and hash. The result is empty if any file in
    ``manifests/`` is known to have changed.
    """
    if not _predates_written_loads(attempt) or not may_have_same_sources(attempt, experiment):
        return {}
    as_then = turn_back(experiment, keeps_only_resources=True) if attempt.claim_digests is None else experiment
    digests = {}
    for name in (*loads.select_neighbours(experiment), *loads.select_pods(experiment)):
        key = f"manifest/{name}"
        if stored.get(key) == sha256_text(as_then.render(name, busy=loads.choose_default(experiment, name))):
            digests[key] = manifests[key]
    return digests


def _select_templated(stored: Mapping[str, Any], experiment: Experiment) -> dict[str, Any]:
    """Return the stored hashes of only those manifests that are rendered from Jinja templates.

    A template, or a file that it includes, can lie outside the experiment. An unchanged ``manifests/`` folder therefore
    does not prove that such a manifest is unchanged.
    """
    digests = {}
    for name, case in experiment.cases.items():
        key = f"manifest/{name}"
        if key in stored and not (case.spec or case.objects):
            digests[key] = stored[key]
    return digests


def has_digests(inputs: Mapping[str, Any], digests: Mapping[str, Any]) -> bool:
    """Return whether ``inputs`` has the same value as ``digests`` for every key of ``digests``."""
    return all(inputs.get(name) == digest for name, digest in digests.items())


def recover_settings(attempt: Attempt, experiment: Experiment) -> JSON:
    """Return the settings from cases.toml that an old measurement did not record, as far as they can be worked out.

    Only two settings can be recovered: which pods the cpu stage compared, and which pods the steps stage ran as static
    pods.
    """
    if attempt.stage == "cpu":
        compare = recorded.read_json(attempt, "raw/plan.json").get("compare")
        return {"stages/cpu.compare": compare} if compare else {}
    if attempt.stage == "steps":
        return _recover_static(attempt, experiment)
    return {}


def _recover_static(attempt: Attempt, experiment: Experiment) -> JSON:
    if "kubelet/staticPodPath" not in attempt.stamp.inputs:
        return {f"cases/{name}.static": False for name in experiment.pods}
    settings = {}
    for pod in recorded.list_step_pods(attempt):
        name = pod["metadata"]["name"]
        is_mirror = "kubernetes.io/config.mirror" in pod["metadata"].get("annotations", {})
        case = name.removesuffix(f"-{NODE}") if is_mirror else name
        settings[f"cases/{case}.static"] = is_mirror
    return settings
