"""`lab try --find-limit` on a node under QEMU."""

import json
import re

import pytest

from tests.e2e.qemu_runs import PROGRAMS, attempts, run_lab  # noqa: F401
from tests.kubernetes.kept import build_pod

pytestmark = pytest.mark.e2e


def test_a_search_finds_the_limits_of_a_killed_and_of_a_thrashing_container(run_lab, tmp_path):
    resources = {"requests": {"memory": "16Mi"}, "limits": {"memory": "48Mi"}}
    for name, program in PROGRAMS.items():
        pod = build_pod(name, {"command": ["sh", "-c", program], "resources": resources})
        (tmp_path / f"{name}.json").write_text(json.dumps(pod))

    manifests = [str(path) for path in tmp_path.iterdir()]
    result = run_lab("try", *manifests, "--real-images", "--find-limit", "--duration=20")

    print(result.stdout, result.stderr)
    assert result.returncode == 0
    output = " ".join(result.stdout.split())
    limits_mib = dict(re.findall(r"Pod (\w+): container app survived \d+ s with a memory limit of (\d+)Mi", output))
    assert 88 <= int(limits_mib["buffer"]) <= 104
    assert 76 <= int(limits_mib["files"]) <= 96
