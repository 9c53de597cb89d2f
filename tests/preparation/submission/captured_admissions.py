"""The responses of a real API server to tests/data/captures/admission/pods.yaml."""

import json

import yaml

from tests.helpers.captures import ROOT
from tests.helpers.raw import read_raw

FOLDER = ROOT / "tests/data/captures/admission"
RAW = read_raw(FOLDER / "raw")
RECORDS = {record["pod"]: record for record in map(json.loads, RAW.values())}
SPECS = {
    obj["metadata"]["name"]: obj["spec"].get("template", obj)["spec"]
    for obj in yaml.safe_load_all((FOLDER / "pods.yaml").read_text())
}
