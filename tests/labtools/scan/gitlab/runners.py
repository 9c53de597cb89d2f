"""Configurations and job pods of GitLab runners."""

import json

from labtools.reader.sources import Source
from labtools.scan.cure import PATCH_FLAG
from labtools.scan.inputs import Scan
from tests.labtools.manifests import open_input

RUNNER = '[[runners]]\nexecutor = "kubernetes"\n[runners.kubernetes]\ncpu_request = "1"\n'
ENABLED = RUNNER.replace("executor", f'environment = ["{PATCH_FLAG}=true"]\nexecutor')
OVERRIDE = 'pod_cpu_request_overwrite_max_allowed = "4"\n'
RECOMMENDATION = "add what `lab cure --for runner` prints"


def patch(content, key="patch"):
    return f"[[runners.kubernetes.pod_spec]]\nname = 'own'\n{key} = '{content}'\n"


def scan(*texts, file="input"):
    scanner = Scan(open_input())
    for text in texts:
        scanner.add_source(Source.from_file(text, file))
    return scanner.finish()


def job_pod(resources):
    values = {"cpu": "1", "memory": "1Gi"}
    containers = [{"name": "build", "resources": {"requests": values, "limits": values}}]
    metadata = {"name": "job", "labels": {"job.runner.gitlab.com/pod": "job"}}
    spec = {"resources": resources, "containers": containers}
    return json.dumps({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec})


BARE = "[[runners]]\n[runners.kubernetes]\n"
GUARANTEED = BARE + "".join(f'{part}cpu_limit = "1"\n{part}memory_limit = "1Gi"\n' for part in ("", "helper_"))
