"""The output of node-scripts/hog.py on a node of 4000 MiB."""

import json

from lab.core.formatting import MIB


def build_hog_output(*, kubelet_mib, kernel_mib, ok):
    summary = {"available": kubelet_mib * MIB, "working_set": (4000 - kubelet_mib) * MIB}
    records = [
        {"kind": "start", "program": "hog", "version": 3, "options": {"target_mib": str(kernel_mib)}},
        {"kind": "sample", "mem_available_kib": kernel_mib * 1024, "summary": summary},
        {"kind": "sample", "mem_available_kib": kernel_mib * 1024, "summary": {"error": "status 500"}},
        {"kind": "end", "ok": ok},
    ]
    return "\n".join(map(json.dumps, records))
