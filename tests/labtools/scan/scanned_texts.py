"""Scan texts as if they were files."""

import json

from labtools.reader.sources import Source
from labtools.scan.inputs import Scan
from tests.labtools.manifests import open_input

POD = "{apiVersion: v1, kind: Pod, spec: {resources: {}, containers: [{name: a, resources: {requests: {cpu: 1}}}]}}"
TEMPLATE = "spec:\n  containers: []\n  resources: {{ toYaml .Values.x }}\n"


def values(config, version="19.1.0"):
    return json.dumps({"image": {"tag": f"v{version}"}, "runners": {"config": config}})


def scan(*texts, version=None):
    """Scan each text as a file: 0.yaml, 1.yaml and so on."""
    scanner = Scan(open_input(), templates=True, version=version)
    for number, text in enumerate(texts):
        scanner.add_source(Source.from_file(text, f"{number}.yaml"))
    return scanner.finish()
