"""Add changes of a pod between two snapshots to a real attempt."""

import copy
import json

from lab.results.store import Store
from lab.workload_stages.steps.stage import STAGE
from tests.conftest import ROOT
from tests.helpers.raw import decide, edit_pod

FOLDER = ROOT / "tests/released/0.8.0"
ATTEMPT = Store(FOLDER / "results").attempts(stage="steps")[-1]
MOMENT = "2030-01-01T00:00:00Z"
BEFORE = 1000
AFTER = 2000
"""The versions of the pod in the snapshots of the steps start and restart."""


def build_raw(first=(), second=(), gaps=()):
    """The changes in the file of each step are pairs of a version and the Ready condition."""
    raw = dict(ATTEMPT.raw())
    edit_pod(raw, "1-pods.json", "unready", {"metadata.resourceVersion": str(BEFORE)})
    edit_pod(raw, "2-pods.json", "unready", {"metadata.resourceVersion": str(AFTER)})
    [pod] = [pod for pod in json.loads(raw["2-pods.json"])["items"] if pod["metadata"]["name"] == "unready"]
    for number, changes in enumerate((first, second), start=1):
        items = []
        for version, is_ready in changes:
            item = {"type": "MODIFIED", **copy.deepcopy(pod)}
            item["metadata"]["resourceVersion"] = str(version)
            item["status"]["conditions"] = [{"type": "Ready", "status": str(is_ready), "lastTransitionTime": MOMENT}]
            items.append(item)
        raw[f"{number}-changes.json"] = json.dumps({"gaps": gaps if number == 2 else [], "items": items}, indent=1)
    return raw


def judge(raw, expression):
    [judgement] = decide(STAGE, raw, expression)
    return judgement.verdict.value


FLICKER = [(1500, True), (1501, False)]
