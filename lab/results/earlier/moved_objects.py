"""Read the stamps of releases 0.16 to 0.18, which ran all pods in one namespace and moved objects after them.

Such a stamp hashes a manifest together with a comment for each moved object, such as ``# LimitRange: lab``, or
``# LimitRange: None`` for one that was left out. It has no entry for the namespaces.
"""

from collections.abc import Iterator, Mapping, Sequence
from itertools import product
from typing import Any

from lab.core.model import JSON, sha256_text
from lab.experiment.model import Experiment
from lab.experiment.namespaces import get_written_namespace
from lab.experiment.schema import NAMESPACE
from lab.results.earlier.revisions import FIRST_WITH_OWN_NAMESPACES, find_revision, may_have_same_sources
from lab.results.store import Attempt
from lab.stages import by_name
from lab.stages.common.admissions.placement import STAMP_KEY


def update_inputs(attempt: Attempt, current: Mapping[str, Any], experiment: Experiment) -> dict[str, Any]:
    """Return the entries that an old stamp needs, so that its unedited manifests do not look edited.

    ``current`` has the hashes of the experiment's files. If those have changed and the stage's results no longer depend
    on namespaces, the comments stay in the stamp: the edit may have changed what an object reaches.
    """
    if find_revision(attempt) >= FIRST_WITH_OWN_NAMESPACES:
        return {}
    inputs = {STAMP_KEY: current[STAMP_KEY]} if STAMP_KEY in current else {}
    if not inputs and not (experiment.named_namespaces and may_have_same_sources(attempt, experiment)):
        return {}
    stage = by_name[attempt.stage]
    for name, text in stage.manifests(experiment).items():
        key = f"manifest/{name}"
        stored = attempt.stamp.inputs.get(key)
        if name not in experiment.cases or stored in (None, current.get(key)):
            continue
        comments = _list_comments(experiment.cases[name].objects, stage.use.namespace or NAMESPACE)
        if any(sha256_text(text + comment) == stored for comment in comments):
            inputs[key] = current[key]
    return inputs


def _list_comments(objects: Sequence[JSON], target: str) -> Iterator[str]:
    """Yield every text that those releases could add to the objects of a case: policies first, then the copies."""
    if len({obj["kind"] for obj in objects}) < len(objects):
        # Those releases refused such manifests.
        return iter(())
    moves = []
    copies = []
    for obj in objects:
        kind = obj["kind"]
        written = get_written_namespace(obj)
        if written and kind in ("LimitRange", "ResourceQuota"):
            moves.append(["", *(f"# {kind}: {place}\n" for place in dict.fromkeys([None, target, written]))])
        elif written.startswith("kube-"):
            copies.append(["", f"# {kind}: {written}, {target}\n"])
    return map("".join, product(*moves, *copies))
