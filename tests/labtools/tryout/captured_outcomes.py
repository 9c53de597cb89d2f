"""Real output for the workloads in tests/data/captures/outcomes/pods.yaml."""

from lab.manifest.pods import make_pod_name
from labtools.tryout.rounds import parse_round
from tests.helpers.captures import ROOT
from tests.helpers.raw import read_raw
from tests.labtools.manifests import load_workloads

RAW = read_raw("tests/data/captures/outcomes/raw")
WORKLOADS = {
    workload.name: workload for workload in load_workloads(str(ROOT / "tests/data/captures/outcomes/pods.yaml"))
}
WATCH = parse_round(RAW)


def read_pod(name, raw=None):
    watch = parse_round(raw) if raw else WATCH
    return watch.pods[make_pod_name(WORKLOADS[name])]
