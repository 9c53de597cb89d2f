"""`lab try --real-images` beside other work, and without it. The machine must otherwise be idle."""

import json
import os
import re
import subprocess
import sys
from contextlib import ExitStack

import pytest

from tests.conftest import NEWEST
from tests.kubernetes.kept import build_pod

pytestmark = [pytest.mark.e2e, pytest.mark.alone]

SERVE = "echo ok >/tmp/index.html; httpd -f -p 8080 -h /tmp & wait"
HANDLE_SIGTERM = "trap 'exit 0' TERM; "
LOOPS_PER_CPU = 3


def build_server(name, *, probe_port=8080, script=HANDLE_SIGTERM + SERVE):
    container = {
        "command": ["sh", "-c", script],
        "readinessProbe": {"httpGet": {"port": 8080}, "periodSeconds": 3},
        "livenessProbe": {"httpGet": {"port": probe_port}, "initialDelaySeconds": 5, "periodSeconds": 5},
    }
    return build_pod(name, container, terminationGracePeriodSeconds=10)


@pytest.fixture
def try_pods(cache, artifacts, tmp_path):
    """Return a function that returns the exit code and the output."""

    def run(*pods):
        manifest = tmp_path / "pods.json"
        manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
        flags = ["--real-images", "--duration=40", f"--versions={NEWEST}", f"--artifacts={artifacts}"]
        argv = [sys.executable, "-m", "lab", "try", str(manifest), *flags]
        environment = {**os.environ, "LAB_CACHE": str(cache)}
        result = subprocess.run(argv, env=environment, capture_output=True, text=True, timeout=1200)
        print(result.stdout, result.stderr)
        return result.returncode, " ".join(result.stdout.split())

    return run


@pytest.fixture
def busy_loops():
    """Each has a session of its own, because the scheduler may share the CPUs by session."""
    with ExitStack() as stack:
        for _ in range(LOOPS_PER_CPU * len(os.sched_getaffinity(0))):
            argv = ["timeout", "1200", "sh", "-c", "while :; do :; done"]
            process = stack.enter_context(subprocess.Popen(argv, start_new_session=True))
            stack.callback(process.terminate)
        yield


def test_no_healthy_server_is_blamed_beside_busy_loops(try_pods, busy_loops):
    code, output = try_pods(*(build_server(f"web-{letter}") for letter in "abcde"))

    assert code in (0, 3)
    assert "the node was starved" in output
    blames = "was killed after|never became ready|never started|did not exit|is failing|being killed"
    for sentence in re.findall(rf"(?:{blames})[^.]*", output):
        assert "starved" in sentence


def test_a_wrong_probe_and_an_ignored_sigterm_are_named_on_an_idle_machine(try_pods):
    pods = build_server("web"), build_server("wrong", probe_port=9999), build_server("deaf", script=SERVE)

    code, output = try_pods(*pods)

    assert code == 1
    assert re.search(r"Pod web: ready for the \d+ s watched\.", output)
    assert "Pod wrong: container app was killed after its liveness probe failed" in output
    assert re.search(r"Pod deaf: ready for the \d+ s watched\. When deleted, container app did not exit within", output)
