"""Shared helpers of the scan tests."""

from dataclasses import replace

from lab.manifest.podspecs import search
from lab.manifest.read import Item
from lab.manifest.workloads import Workload
from labtools.scan.diagnosis import diagnose


def findings(value, *, kind=None, source=None, limit_ranges=(), **options):
    """Findings of the pod specs of one object."""
    item = Item(value=value, file="f", kind=kind, source=source)
    context = tuple({**obj, "kind": "LimitRange"} for obj in limit_ranges)
    results = [
        diagnose(replace(workload, context=context), **options)
        for workload in search(item)
        if isinstance(workload, Workload)
    ]
    return [finding for finding in results if finding is not None]
