"""What tests of the scan share."""

from __future__ import annotations

from lab.manifest.podspecs import PodSpec, search
from lab.manifest.read import Item
from lab.scan.diagnosis import diagnose


def findings(value, *, kind=None, source=None, **options):
    """Findings of the pod specs of one object."""
    item = Item(value=value, file="f", kind=kind, source=source)
    found = [diagnose(item, site, **options) for site in search(item) if isinstance(site, PodSpec)]
    return [finding for finding in found if finding is not None]
