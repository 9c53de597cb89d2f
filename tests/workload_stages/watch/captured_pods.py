"""Pods in real captures of the watch stage, also as they read on a starved node."""

import json

from lab.workload_stages.watch import stage
from lab.workload_stages.watch.expectations import Expectations
from tests.helpers.load import starve
from tests.helpers.raw import edit_pod, read_raw

WATCH = read_raw("tests/data/captures/watch/raw")
JOB = Expectations(is_job=True, backoff_limit=6)


def read_pod(raw, prefix, fields=None):
    raw = dict(raw)
    (name,) = [name for name in stage.parse(raw).runs[0] if name.rpartition("-")[0] == prefix]
    if fields:
        edit_pod(raw, "pods-1.json", name, fields)
    return stage.parse(raw).runs[0][name]


LIFE = read_raw("tests/data/captures/life/raw")


def starve_watch(raw, is_busy=lambda time_s: True):
    return starve(raw, json.loads(raw["controller-1.json"])["snapshots"][0]["wall"], is_busy)


def read_life(raw, name):
    (pod,) = [pod for key, pod in stage.parse(raw).runs[0].items() if key.startswith(name)]
    return pod
