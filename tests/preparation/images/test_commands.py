"""Images and kernel parameters through the command line."""

import base64
import json
import subprocess
import sys
from types import SimpleNamespace

import pytest

from lab.cli.main import main
from lab.core.model import NodeError
from lab.nodes.kernel_parameters import check_accepted
from lab.nodes.local.provider import LocalProvider
from tests.conftest import NEWEST
from tests.helpers.images import build_shell_image

REAL = "[node]\nreal_images = true\n"
CLAIM = """\
```yaml
id: runs
stage: watch
title: Every image runs its own command on a kernel with the parameter
when: "True"
predict: all(pods['app'].containers[name].log['swappiness'] == 17 for name in ['c0', 'c1', 'c2'])
falsify: pods['app'].containers['c0'].exit_code != 0
```
"""


def write_experiment(folder, settings, images=("lab.local/app:1",) * 3):
    containers = [{"name": f"c{index}", "image": image} for index, image in enumerate(images)]
    spec = {"restartPolicy": "Never", "initContainers": containers[:1], "containers": containers[1:]}
    (folder / "manifests").mkdir(parents=True)
    pod = {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": "app"}, "spec": spec}
    (folder / "manifests/app.json").write_text(json.dumps(pod))
    (folder / "manifests/cases.toml").write_text(settings)
    (folder / "CLAIM.md").write_text(CLAIM)
    return [str(folder), "--versions", NEWEST, "--provider", "local"]


@pytest.mark.parametrize(
    ("settings", "flags", "message"),
    [
        (REAL, [], "lab.local is not a registry"),
        (REAL + '[images]\n"lab.local/app:1" = "a.tar"', [], "a.tar does not exist"),
        (REAL + '[images]\n"lab.local/app" = "a.tar"', [], "but the pods use lab.local/app:1"),
        ('[images]\n"lab.local/app:1" = "a.tar"', ["--stages=class"], "no effect without real_images"),
        (REAL, ["--github"], "remove --dask or --github"),
        ('[node]\nkernel_parameters = ["psi=1"]', ["--stages=class", "--distro=k3s"], "need upstream Kubernetes"),
        *(
            (f"[node]\nkernel_parameters = {json.dumps([parameter])}", [], "kernel_parameters: ")
            for parameter in ("ubd2=file", "hostfs=dir", "con1=pts", "init=sh", "psi=1 ubd2=file", "psi=1\n", "--help")
        ),
    ],
)
def test_plan_rejects(tmp_path, capfd, monkeypatch, settings, flags, message):
    # This machine need not be able to boot a node.
    monkeypatch.setattr(LocalProvider, "require_ready", lambda self: None)
    assert main(["plan", *write_experiment(tmp_path / "experiment", settings), *flags]) == 2
    assert message in " ".join(capfd.readouterr().err.split())


def test_a_parameter_that_the_kernel_ignores_is_an_error():
    log = """\
Kernel command line: psi=1 preempt=full sysctl.vm.typo=1
Unknown kernel command line parameters "TERM=dumb preempt=full", will be passed to user space.
Failed to set sysctl parameter 'vm/typo=1': parameter not found
"""
    host = SimpleNamespace(run=lambda command: SimpleNamespace(stdout=log))
    with pytest.raises(NodeError, match=r"support preempt=full, sysctl\.vm\.typo=1;"):
        check_accepted(host, ["psi=1", "preempt=full", "sysctl.vm.typo=1"])


@pytest.mark.scenario
def test_a_node_runs_private_images_by_tag_digest_and_archive(
    tmp_path, private_registry, artifacts, cache, monkeypatch
):
    monkeypatch.setenv("LAB_CACHE", str(cache))
    command = ("sh", "-c", "echo swappiness=$(cat /proc/sys/vm/swappiness)")
    archive = build_shell_image(tmp_path / "shell.tar", command, ("arm64", "amd64"))
    name, digest = private_registry.push(archive, "shell", "--format=v2s2")
    private_registry.login()
    settings = REAL + 'kernel_parameters = ["sysctl.vm.swappiness=17"]\n[images]\n"lab.local/shell" = "../shell.tar"'
    args = write_experiment(tmp_path / "experiment", settings, (name, f"{name}:ignored@{digest}", "lab.local/shell"))
    argv = [sys.executable, "-m", "lab", "run", *args, "--quick", "--verbose", f"--artifacts={artifacts}"]

    result = subprocess.run(argv, capture_output=True, text=True, timeout=600)

    assert result.returncode == 0, result.stdout + result.stderr[-3000:]
    assert "HELD" in result.stdout
    (stamp,) = tmp_path.rglob("stamp.json")
    inputs = json.loads(stamp.read_text())["inputs"]
    assert inputs[f"image/{name}:latest"] == inputs[f"image/{name}@{digest}"] == digest
    assert inputs["kernel_parameters"] == "sysctl.vm.swappiness=17"
    files = [*(tmp_path / "experiment").rglob("*"), *(cache / "container-images").rglob("*")]
    stored = b"".join(path.read_bytes() for path in files if path.is_file()) + (result.stdout + result.stderr).encode()
    password = private_registry.password.encode()
    assert password not in stored
    assert base64.b64encode(b"user:" + password) not in stored
