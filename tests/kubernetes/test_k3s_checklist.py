"""node-scripts/k3s_confirm.sh, on a directory tree whose programs are stubs."""

import json
import os
import re
import shlex
import subprocess
import sys
from dataclasses import dataclass, replace

import pytest

from tests.conftest import ROOT

RELEASE = "v1.37.1+k3s1"
CHECKS = range(1, 19)
BINARIES = "var/lib/rancher/k3s/data/current/bin"
GATES = 'kubernetes_feature_enabled{name="A",stage="BETA"} 1\nkubernetes_feature_enabled{name="B",stage=""} 1\n'
KUBELET_CONFIG = {
    "cgroupDriver": "systemd",
    "evictionHard": {"imagefs.available": "5%", "memory.available": "2Gi", "nodefs.available": "5%"},
    "evictionPressureTransitionPeriod": "30s",
    "logging": {"verbosity": 3, "format": "text"},
}
SOCKETS = """\
LISTEN 0 4096 0.0.0.0:22 0.0.0.0:*
LISTEN 0 4096 127.0.0.1:6443 0.0.0.0:*
LISTEN 0 4096 [::1]:6443 [::]:*
LISTEN 0 4096 127.0.0.1:6444 0.0.0.0:*
LISTEN 0 4096 127.0.0.1:10250 0.0.0.0:*
"""
JOURNAL = """\
1790000000.000001 vm k3s[812]: time="2026-09-21T14:13:20Z" level=info msg="Starting k3s"
1790000001.000001 vm k3s[812]: I0921 14:13:21.000001     812 eviction_manager.go:1] "Evicting pod"
"""
MEMORY_PRESSURE = "node.kubernetes.io/memory-pressure\n"
UNINITIALIZED = "node.cloudprovider.kubernetes.io/uninitialized\n"


@dataclass(frozen=True)
class Answer:
    """What a program prints if its arguments match a shell pattern, and the checks that depend on it."""

    program: str
    arguments: str
    output: str
    checks: tuple[int, ...]
    status: int = 0


HEALTHY = {
    "version": Answer("opt/lab/bin/k3s", "--version", f"k3s version {RELEASE} (0a1b2c3d)\ngo version go1.26\n", (1,)),
    "images": Answer("opt/lab/bin/ctr", "*images?list*", "lab.local/busybox:1\nlab.local/pause:1\n", (2,)),
    "runc": Answer(f"{BINARIES}/runc", "--version", "runc version 1.4.2\nspec: 1.3.0\n", (3,)),
    "containerd": Answer(f"{BINARIES}/containerd", "--version", "containerd github.com/k3s-io v2.3.4-k3s1\n", (4,)),
    "unit": Answer("bin/systemctl", "show?k3s*", "NRestarts=0\nActiveState=active\n", (5,)),
    "sockets": Answer("bin/ss", "*", SOCKETS, (6,)),
    "configz": Answer(
        "bin/curl", "*/configz", json.dumps({"kubeletconfig": KUBELET_CONFIG}, separators=(",", ":")), (7, 8, 9, 10, 11)
    ),
    "api-metrics": Answer("opt/lab/bin/k3s", "kubectl*/metrics", f"apiserver_request_total 7\n{GATES}", (12,)),
    "kubelet-metrics": Answer("bin/curl", "*/metrics", f"{GATES}kubelet_running_pods 1\n", (12,)),
    "summary": Answer("bin/summary", "*", '{"available": 1}', (13,)),
    "journal": Answer("bin/journalctl", "*", JOURNAL, (14,)),
    "cgroups": Answer("bin/ls", "*/cgroup", "kubepods.slice\nsystem.slice\n", (15,)),
    "slices": Answer("bin/ls", "*/kubepods.slice", "cpu.max\nkubepods-burstable.slice\n", (15,)),
    "pods": Answer("opt/lab/bin/k3s", "kubectl*get?pods*", "kube-system/critical\nlab/evict-be\n", (16,)),
    "sandbox": Answer("bin/cat", "*/config.toml", 'sandbox = "lab.local/pause:1"\n', (17,)),
    "taints": Answer("opt/lab/bin/k3s", "kubectl*get?node*", MEMORY_PRESSURE, (18,)),
}
"""The state directly after the eviction stage."""
LABNODE = """\
import json, subprocess

class Summary:
    def __init__(self, url, folder):
        pass

    def read(self):
        return json.loads(subprocess.check_output(["summary"]))
"""
WRONG = [
    (1, "version", RELEASE, "v1.37.10+k3s1"),
    (1, "version", RELEASE, "v1.37.1+k3s12"),
    (2, "images", "lab.local/busybox:1\n", ""),
    (3, "runc", "runc version 1.4.2", "crun version 1.21"),
    (4, "containerd", "v2.3.4-k3s1", "unknown"),
    (5, "unit", "NRestarts=0", "NRestarts=1"),
    (5, "unit", "=active", "=failed"),
    (6, "sockets", "[::1]:6443", "[::]:6443"),
    (6, "sockets", "127.0.0.1:6444", "0.0.0.0:6444"),
    (6, "sockets", ":10250", ":10248"),
    (6, "sockets", "127.0.0.1:6443", "127.0.0.1:8443"),
    (7, "configz", "kubeletconfig", "other"),
    (8, "configz", "systemd", "cgroupfs"),
    (9, "configz", '"imagefs.available":"5%",', ""),
    (10, "configz", "30s", "5m0s"),
    (11, "configz", '"verbosity":3', '"verbosity":0'),
    (11, "configz", '"verbosity":3', '"verbosity":30'),
    (12, "kubelet-metrics", '"BETA"} 1', '"BETA"} 0'),
    (12, "api-metrics", GATES, ""),
    (13, "summary", '"available": 1', '"error": "SSLCertVerificationError"'),
    (14, "journal", "I0921 14:13:21.000001", "level=info"),
    (15, "cgroups", "system.slice", "kubepods"),
    (15, "slices", "kubepods-burstable.slice\n", ""),
    (16, "pods", "lab/evict-be", "kube-system/coredns-7f496c8d7d-q4x8z"),
    (16, "pods", "lab/evict-be", "kube-system/component-of-a-later-release"),
    (17, "sandbox", "lab.local/pause:1", "rancher/mirrored-pause:3.6"),
    (18, "taints", MEMORY_PRESSURE, UNINITIALIZED),
    (18, "taints", MEMORY_PRESSURE, MEMORY_PRESSURE + UNINITIALIZED),
]
"""A check, the answer that it reads, and a replacement of text that makes this answer wrong."""


@pytest.fixture
def find_failures(tmp_path):
    """A function that runs the checklist with some answers replaced, and returns the checks that say NO."""

    def run(changed, release=RELEASE):
        branches = {}
        for answer in (HEALTHY | changed).values():
            branch = f"{answer.arguments}) printf %s {shlex.quote(answer.output)}; exit {answer.status};;\n"
            branches[answer.program] = branches.get(answer.program, "") + branch
        for program, text in branches.items():
            stub = tmp_path / program
            stub.parent.mkdir(parents=True, exist_ok=True)
            # A warning must not count as an answer.
            stub.write_text(f'#!/bin/sh\necho "a warning" >&2\ncase "$*" in\n{text}esac\nexit 127\n')
            stub.chmod(0o755)
        (tmp_path / "bin/python3").symlink_to(sys.executable)
        (tmp_path / "opt/lab/node-scripts").mkdir()
        (tmp_path / "opt/lab/node-scripts/labnode.py").write_text(LABNODE)
        script = (ROOT / "node-scripts/k3s_confirm.sh").read_text()
        script = re.sub("/opt/lab|/var/lib/rancher", lambda match: f"{tmp_path}{match[0]}", script)
        env = {"PATH": f"{tmp_path / 'bin'}:{os.defpath}"}

        result = subprocess.run(["sh", "-c", script, "sh", release], env=env, capture_output=True, text=True)

        print(result.stdout, result.stderr)
        answers = re.findall(r"^(yes|NO) (\d+) ", result.stdout, re.MULTILINE)
        assert [int(number) for _, number in answers] == list(CHECKS)
        failures = tuple(int(number) for word, number in answers if word == "NO")
        assert result.returncode == (1 if failures else 0)
        return failures

    return run


def test_a_healthy_node_passes_directly_after_the_eviction_stage(find_failures):
    assert find_failures({}) == ()


@pytest.mark.parametrize("name", ["pods", "taints"])
def test_a_node_without_pods_or_taints_passes(find_failures, name):
    assert find_failures({name: replace(HEALTHY[name], output="")}) == ()


@pytest.mark.parametrize(("release", "failures"), [("v1.37.1", ()), ("v1.37", ()), ("v1.3", (1,)), ("v1.37.2", (1,))])
def test_the_release_may_be_abbreviated_as_for_lab_run(find_failures, release, failures):
    assert find_failures({}, release) == failures


@pytest.mark.parametrize(("check", "name", "right", "wrong"), WRONG)
def test_a_wrong_answer_fails_only_its_check(find_failures, check, name, right, wrong):
    output = HEALTHY[name].output.replace(right, wrong)
    assert find_failures({name: replace(HEALTHY[name], output=output)}) == (check,)


@pytest.mark.parametrize("is_silent", [True, False], ids=["silent", "after-the-right-answer"])
@pytest.mark.parametrize("name", HEALTHY)
def test_a_failed_command_fails_its_checks(find_failures, name, is_silent):
    answer = HEALTHY[name]
    failed = replace(answer, status=1, output="" if is_silent else answer.output)
    assert find_failures({name: failed}) == answer.checks


def test_two_components_without_feature_gates_do_not_agree(find_failures):
    changed = {name: replace(HEALTHY[name], output="up 1\n") for name in ("api-metrics", "kubelet-metrics")}
    assert find_failures(changed) == (12,)


def test_every_check_has_a_wrong_answer_and_a_failed_command():
    assert {check for check, *_ in WRONG} == set(CHECKS)
    assert {check for answer in HEALTHY.values() for check in answer.checks} == set(CHECKS)
