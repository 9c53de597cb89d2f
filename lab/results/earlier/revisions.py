"""What the stamps of earlier releases do not say.

Until release 0.20, a change in how the lab measures raised its *revision*, which every attempt records. The revision is
now frozen, and such a change raises the ``version`` of a stage.
"""

from lab.core.model import JSON, Stamp, sha256_text
from lab.experiment.cases import HELPERS
from lab.experiment.model import Experiment
from lab.experiment.templates import TEMPLATES
from lab.results import recorded
from lab.results.store import ARCHIVES, FROZEN_REVISION, REVISION, SOURCES, Attempt
from lab.stages.common.admissions.placement import PLACES_KEY, SAME_NAME_KEY
from lab.stages.common.admissions.records import ADMISSION_PREFIX

_ARTICLE_STAGES = ("class", "kernel", "quota", "cpu", "eviction", "eviction-priority")
_FIRST_WITH_SAME_ARTICLE_STAGES = 12
"""Since this revision, those stages have measured pods from templates as they do today."""
_COMPARED_PODS = "stages/cpu.compare"
_FIRST_REVISION_BY_KEY = {"neighbour's busy": 10, "namespaces": 15, "namespace": 16, "workloads": 16}
_SHIPPED_POD_TEMPLATE = "f2337382a0be5c40143a194837c185a370c7cf87bafee0e6b10374ca7ed556e5"
"""The hash of the bundled ``pod.yaml.j2``."""


def find_revision(attempt: Attempt) -> int:
    """Return the revision of an attempt. The first two revisions were not recorded."""
    if REVISION in attempt.extra:
        return int(attempt.extra[REVISION])
    return 2 if SOURCES in attempt.extra else 1


def find_unstamped_settings(attempt: Attempt) -> JSON:
    """Return the pods that an early attempt of the ``cpu`` stage compared, which only its raw output names."""
    if attempt.stage != "cpu" or _COMPARED_PODS in attempt.stamp.inputs:
        return {}
    pods = recorded.read_json(attempt, "raw/plan.json").get("compare")
    return {_COMPARED_PODS: pods} if pods else {}


def is_of_other_revision(attempt: Attempt) -> bool:
    """Return whether the lab may have measured an attempt differently, even if its stamp is today's."""
    revision = find_revision(attempt)
    if revision == FROZEN_REVISION or attempt.is_reference:
        return False
    # Only a pod from a manifest has a record of its admission.
    is_templated = not any(name.startswith(f"raw/{ADMISSION_PREFIX}") for name in attempt.files)
    is_like_article = is_templated and attempt.stage in _ARTICLE_STAGES
    return not (is_like_article and _FIRST_WITH_SAME_ARTICLE_STAGES <= revision < FROZEN_REVISION)


def mark_stamp(attempt: Attempt) -> Stamp:
    """Return the stamp of an attempt, with its revision as a further input if that sets the attempt apart."""
    if is_of_other_revision(attempt):
        return Stamp(inputs={**attempt.stamp.inputs, REVISION: find_revision(attempt)})
    return attempt.stamp


def list_unwritten_keys(attempt: Attempt) -> frozenset[str]:
    """Return the keys of today's stamps, such as ``workloads``, that the release of an attempt never wrote."""
    revision = find_revision(attempt)
    keys = {key for key, first in _FIRST_REVISION_BY_KEY.items() if revision < first}
    if attempt.claim_digests is None:
        # In formats 1 and 2, the stages used fewer built-in cases.
        keys.update(f"manifest/{name}" for name in HELPERS)
    return frozenset(keys.difference(attempt.stamp.inputs))


def list_unprovable_keys(attempt: Attempt, experiment: Experiment) -> frozenset[str]:
    """Return the keys that releases 0.22 and 0.23 added, if an earlier attempt has no hash to judge them by.

    They are those of the namespaces, and of the templates that only a step names. The hash of ``manifests/`` does not
    cover the file of the dry runs.
    """
    if SOURCES in attempt.extra and attempt.stage != "dry-run":
        return frozenset()
    # An edit that repeats a name also changes a key that release 0.22 has.
    keys = {SAME_NAME_KEY}
    if ARCHIVES not in attempt.extra:
        steps = experiment.steps if attempt.stage == "steps" else ()
        names = {name for step in steps for name in step.list_cases() if name not in experiment.pods}
        keys |= {PLACES_KEY, *(f"manifest/{name}" for name in names)}
    return frozenset(keys - attempt.stamp.inputs.keys())


def list_adapted_pods(attempt: Attempt, experiment: Experiment) -> list[str]:
    """Return the pods that an earlier release may have rendered differently from an unedited template.

    It gave the pods of the ``cpu`` stage other loads, and the node's network to a pod that an ``exec`` step enters.
    """
    if find_revision(attempt) >= FROZEN_REVISION:
        return []
    if sha256_text((TEMPLATES / "pod.yaml.j2").read_text(encoding="utf-8")) != _SHIPPED_POD_TEMPLATE:
        return []
    if attempt.stage == "cpu":
        return [name for name, case in experiment.cases.items() if case.is_pod]
    return [name for name, case in experiment.cases.items() if case.is_entered]
