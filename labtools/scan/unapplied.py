"""Warn about an empty block that is harmless only until something that the lab has not applied adds requests."""

from dataclasses import replace

from lab.core.texts import printable
from lab.rules.cgroups import BEST_EFFORT
from labtools.pods.finder import PodFinder
from labtools.scan.advice import REMOVE_BLOCK
from labtools.scan.diagnosis import ScanDiagnosis, adjust_to_cluster
from labtools.scan.effects import BEST_EFFORT_EFFECTS
from labtools.scan.facts import EMPTY_BLOCK


def is_finding(diagnosis: ScanDiagnosis) -> bool:
    """Return whether a diagnosis is anything but an all-clear."""
    return diagnosis.affected is not False or diagnosis.after_upgrade or bool(diagnosis.warning)


def lacks_only_requests(diagnosis: ScanDiagnosis) -> bool:
    """Return whether a pod has an empty block, and any request would make it affected."""
    return diagnosis.reason == EMPTY_BLOCK and diagnosis.right == BEST_EFFORT and not is_finding(diagnosis)


def mark_possible(diagnosis: ScanDiagnosis, note: str, minor: int | None) -> ScanDiagnosis:
    """Make such a pod a possible finding."""
    possible = replace(
        diagnosis, affected=None, classes={}, note=note, effects=BEST_EFFORT_EFFECTS, fixes=(REMOVE_BLOCK,)
    )
    return adjust_to_cluster(possible, minor)


def mark_possible_if_unapplied(diagnosis: ScanDiagnosis, finder: PodFinder, minor: int | None) -> ScanDiagnosis:
    """Make a pod a possible finding if a kustomization, Argo CD or Flux may give it requests."""
    if diagnosis.file == "cluster" or diagnosis.stored or not lacks_only_requests(diagnosis):
        return diagnosis
    for file in (diagnosis.file, *(source.file for source in diagnosis.sources)):
        if place := finder.find_unapplied(file, diagnosis.kind, diagnosis.name or ""):
            note = f"it requests nothing, but `{printable(place)}` was not applied and may add requests"
            return mark_possible(diagnosis, note, minor)
    return diagnosis
