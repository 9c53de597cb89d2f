"""Compatibility: releases up to 0.4.0 masked a Secret's value as ``***``, which a program can also print."""

from __future__ import annotations

from lab.core.model import Raw
from lab.core.partial_text import BARE_MASKS
from lab.results.store import Attempt
from lab.stages.common.admission import read_admissions

_RELEASES = ("0.1.0", "0.2.0", "0.3.0", "0.4.0")
_REAL_IMAGES = "script/pod_watch.py"
"""An input of exactly the attempts that these releases masked."""
_NOT_OBJECTS = ("namespace", "steps", "neighbour", "[stages.watch]")


def read_with_bare_masks(attempt: Attempt) -> Raw:
    """Read the raw output, and add the key that tells parsers if ``***`` may be a mask."""
    raw = attempt.raw()
    was_masked = attempt.release in _RELEASES and _REAL_IMAGES in attempt.stamp.inputs
    if was_masked and _may_have_secrets(attempt, raw):
        raw[BARE_MASKS] = ""
    return raw


def _may_have_secrets(attempt: Attempt, raw: Raw) -> bool:
    """A stamp has the names of manifests but not their kinds, so any that is not a pod's may be a Secret's."""
    names = {key.removeprefix("manifest/") for key in attempt.stamp.inputs if key.startswith("manifest/")}
    return not names.issubset([*_NOT_OBJECTS, *read_admissions(raw)])
