"""The GitLab job of the manual, with empty caches and without root. It installs the last commit of this clone."""

import json
import os
import pwd
import re
import shutil
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import pytest
import yaml

from tests.conftest import ROOT
from tests.kubernetes.mirror import install_packages, serve_mirror

pytestmark = [pytest.mark.e2e, pytest.mark.skipif(not shutil.which("micromamba"), reason="micromamba is not installed")]

PLATFORMS = {"condaforge/miniforge3": "manylinux_2_31"}
"""The C library that an image has at least, as uv names it."""
FLOW_SCHEMA = """\
apiVersion: flowcontrol.apiserver.k8s.io/v1beta3
kind: FlowSchema
metadata: {name: batch}
spec:
  priorityLevelConfiguration: {name: batch}
"""


@pytest.fixture
def project() -> Iterator[Path]:
    """A folder with manifests and a clone of the lab. Another user could not enter pytest's folders."""
    with tempfile.TemporaryDirectory() as name:
        folder = Path(name)
        (folder / "deploy").mkdir()
        (folder / "deploy/flow.yaml").write_text(FLOW_SCHEMA)
        subprocess.run(["git", "clone", "-q", "--bare", "--no-hardlinks", ROOT, folder / "lab.git"], check=True)
        yield folder


def read_script() -> str:
    """Return the job's commands after the installation of its tools."""
    tools, *commands = yaml.safe_load((ROOT / "examples/ci/gitlab.yml").read_text())["check-upgrade"]["script"]
    assert "uv" in tools.split()
    return re.sub(r"--versions \S+", "--versions 1.31,1.32", "\n".join(commands))


def give_to_nobody(folder: Path) -> dict[str, object]:
    """Return the arguments of ``subprocess.run`` that drop root, if the tests have it."""
    if os.geteuid() != 0:
        return {}
    subprocess.run(["chown", "-R", "nobody", folder], check=True)
    return {"user": "nobody", "group": pwd.getpwnam("nobody").pw_gid, "extra_groups": []}


def test_the_job_fails_for_a_removed_api_version_and_names_its_successor(project: Path, tmp_path: Path) -> None:
    user = give_to_nobody(project)
    # In a real job, uv downloads this Python itself.
    tools = install_packages(project / "tools", "uv", "python=3.15")
    env = {name: value for name, value in os.environ.items() if not name.startswith(("LAB_", "XDG_"))}
    env |= {
        "HOME": str(project),
        "PATH": f"{tools}:{os.defpath}",
        "LAB_CACHE": str(project / ".lab-cache"),
        "LAB_DEBIAN_SNAPSHOT": "off",
        "NODE_LAB_REPO": (project / "lab.git").as_uri(),
        "UV_PYTHON_DOWNLOADS": "never",
    }
    argv = ["sh", "-ec", read_script()]
    with serve_mirror(tmp_path) as mirror:
        mirror.add_real_programs()
        job = subprocess.run(
            argv, cwd=project, env=env | mirror.env, capture_output=True, text=True, timeout=900, check=False, **user
        )

    print(job.stderr)
    assert job.returncode == 1
    assert re.search(r"flowcontrol\.apiserver\.k8s\.io/v1\b", job.stderr)
    document = json.loads((project / "upgrade.json").read_text())
    assert "flowcontrol.apiserver.k8s.io/v1beta3" in str(document)
    assert mirror.list_sent_components() == ["kube-apiserver", "kube-apiserver", "kubectl", "kubectl"]


@pytest.mark.parametrize("architecture", ["x86_64", "aarch64"])
def test_every_package_has_a_wheel_for_the_images_of_the_manual(architecture: str, tmp_path: Path) -> None:
    pages = "".join((ROOT / name).read_text() for name in ("docs/how-to/check-manifests.md", "examples/ci/gitlab.yml"))
    images = set(re.findall(r"image: (\S+)", pages) + re.findall(r"(\S+) sh -c", pages))
    assert images == PLATFORMS.keys()
    uv = Path(install_packages(tmp_path / "tools", "uv"), "uv")
    for platform in PLATFORMS.values():
        target = ["--python-version", "3.15", "--python-platform", f"{architecture}-{platform}"]
        argv = [uv, "pip", "compile", "--no-python-downloads", "--only-binary", ":all:", *target, "pyproject.toml"]
        result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=600, check=False)
        assert result.returncode == 0, result.stderr
