"""Read an old attempt (one stored measurement of a stage) by the rules of its time, so that its verdicts do not change.

Parsers see only raw output. Each :class:`OldRule` that applies is therefore added to the raw output as an extra key.

Where today's rule would give another verdict, :mod:`lab.results.reading` can add a warning. The old rules, by release
of the lab, are:

* Up to 0.4.0, a ``log_tail`` of exactly 50 lines counts as the whole log. In later releases before 0.8.0, such a tail
  counts as truncated. From 0.8.0 on, an attempt records whether lines were dropped.
* Up to 0.4.0, a Secret's value was stored as a plain ``***``. Asterisks count as text only if the unchanged manifests
  show that the experiment had no Secret.
* Before 0.8.0, ``restarts`` in the steps stage was the ``restartCount``, which counts an eviction as a restart.
* Before 0.9.0, the steps stage saw the pods only at the end of each step. It therefore missed brief states, and a
  container that never started has 0 restarts.

Other differences need no rule here, because the attempt simply lacks the data:

* Before 0.8.0, there are no load samples, so the node counts as not starved of CPU. If an attempt of 0.8.0 has no
  samples for a period, the values that CPU starvation could have affected are UNKNOWN.
* A cpu attempt from before 0.9.0 keeps its verdicts. A verdict gets a warning if today's rule for CPU steal time would
  make it UNKNOWN.
* If an attempt does not record which containers a substitution changed, some warnings cover the whole pod.
* If an attempt does not record the order of its pods, reordering them is not noticed as a change.

:mod:`lab.results.identity.revisions` decides which old attempts get a table of their own, and
:mod:`lab.results.migration` works out which claims in CLAIM.md existed before an attempt of storage format 1 or 2.
"""

from __future__ import annotations

from pathlib import Path

from lab.core.model import Raw
from lab.core.old_rules import OldRule
from lab.experiment.loading import read_experiment
from lab.results.identity.revisions import find_revision
from lab.results.identity.stored import INPUT_ERRORS, identify, list_changes
from lab.results.store import Attempt
from lab.stages.common.admissions.records import read_admissions

_RELEASES_WITHOUT_GAPS = ("0.1.0", "0.2.0", "0.3.0", "0.4.0")
"""The releases of the lab that did not record gaps in stored logs, such as dropped lines or masked Secrets."""
_REAL_IMAGES = "script/pod_watch.py"
"""The node script that, up to lab 0.4.0, was among a measurement's inputs if container logs were stored."""
_LAST_WITH_WRITTEN_RESTARTS = 5
"""The last revision of the lab's measuring method in which ``restarts`` was the plain ``restartCount`` (lab 0.7.1)."""
_LAST_WITH_ONLY_SNAPSHOTS = 7
"""The last revision of the lab's measuring method in which the steps stage saw pods only at the end of each step."""
_NOT_OBJECTS = ("namespace", "steps", "neighbour", "[stages.watch]")


def read_with_rules(attempt: Attempt, folder: Path) -> Raw:
    """Return a stored measurement's raw files by name, plus markers that say by which old rules to parse them.

    A measurement from an earlier release of the lab must be parsed as that release parsed it. Each marker is an OldRule
    key, such as ``whole-tails``, with an empty text. ``folder`` is the experiment's folder.
    """
    raw = attempt.raw()
    rules = []
    if attempt.release in _RELEASES_WITHOUT_GAPS and _REAL_IMAGES in attempt.stamp.inputs:
        rules.append(OldRule.WHOLE_TAILS)
        if _may_have_secrets(attempt, raw, folder):
            rules.append(OldRule.BARE_MASKS)
    if attempt.stage == "steps" and find_revision(attempt) == 1:
        rules.append(OldRule.STEP_WITHOUT_AFTER)
    if attempt.stage == "steps" and find_revision(attempt) <= _LAST_WITH_WRITTEN_RESTARTS:
        rules.append(OldRule.WRITTEN_RESTARTS)
    if attempt.stage == "steps" and find_revision(attempt) <= _LAST_WITH_ONLY_SNAPSHOTS:
        rules += [OldRule.UNSTARTED_RESTARTS, OldRule.ONLY_SNAPSHOTS]
    return {**raw, **dict.fromkeys(rules, "")}


def _may_have_secrets(attempt: Attempt, raw: Raw, folder: Path) -> bool:
    """Return whether a stored measurement may have applied a Secret, so that ``***`` in its output may hide a value.

    A measurement records the names of its manifests but not their kinds, so the kinds are looked up in the experiment's
    current files. If a manifest that could be a Secret has been edited or removed since, the answer is True.
    """
    names = {key.removeprefix("manifest/") for key in attempt.stamp.inputs if key.startswith("manifest/")}
    objects = names.difference(_NOT_OBJECTS, read_admissions(raw))
    if not objects:
        return False
    try:
        experiment = read_experiment(folder)
    except INPUT_ERRORS:
        return True
    if identify(attempt, experiment).experiment_error:
        return True
    changes = list_changes(attempt, experiment)
    for name in objects:
        if name not in experiment.cases or f"manifest/{name}" in changes:
            return True
        if any(obj.get("kind") == "Secret" for obj in experiment.cases[name].objects):
            return True
    return False
