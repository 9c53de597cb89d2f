"""A program whose pages need more mappings than this machine allows a process by default."""

import json
import subprocess

import pytest

from lab.cli.main import main
from lab.core.model import EXIT_FALSIFIED
from lab.nodes.contract import NodeOptions
from lab.nodes.local import mappings
from lab.nodes.local.provider import LocalProvider
from lab.results.store import Store
from lab.workload_stages.watch.stage import STAGE
from tests.conftest import NEWEST
from tests.helpers.images import build_image, require_program

PROGRAM = """
enum { PAGES = 300 * 256, WORDS = 4096 / sizeof(long), STRIDE = 7919 };
static volatile long memory[PAGES][WORDS];

int main(void) {
    for (long step = 0; step < PAGES; step++)
        memory[step * STRIDE % PAGES][0] = step * STRIDE % PAGES + 1;
    for (long page = 0; page < PAGES; page++)
        if (memory[page][0] != page + 1)
            return 9;
}
"""
"""Writes 300 MiB in scattered order, and reads it back."""


def build_pod(name, limit):
    container = {"name": "app", "image": "lab.local/scatter:1", "resources": {"limits": {"memory": limit}}}
    spec = {"restartPolicy": "Never", "containers": [container]}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


@pytest.mark.e2e
def test_scattered_memory_is_intact_or_gets_the_program_killed(cache, artifacts, tmp_path, monkeypatch):
    release = LocalProvider(cache, artifacts, NodeOptions(), print).describe_own_kernel()
    if release and mappings.can_hang(release):
        pytest.skip(f"the kernel {release} is outdated")
    monkeypatch.setenv("LAB_CACHE", str(cache))
    program = tmp_path / "scatter"
    subprocess.run([require_program("gcc"), "-static", "-xc", "-o", program, "-"], input=PROGRAM, text=True, check=True)
    image = build_image(tmp_path / "image.tar", {"scatter": program.read_bytes()}, config={"Cmd": ["/scatter"]})
    manifest = tmp_path / "pods.json"
    pods = [build_pod("tight", "280Mi"), build_pod("roomy", "400Mi")]
    manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    results = tmp_path / "results"
    flags = [f"--image-archive=lab.local/scatter:1={image}", f"--results={results}", f"--artifacts={artifacts}"]

    code = main(["try", str(manifest), "--real-images", "--duration=240", "--versions", NEWEST, *flags])

    [attempt] = Store(results).attempts(quick=True)
    watched = STAGE.view(STAGE.parse(attempt.raw()))["pods"]
    exit_codes = {name: pod["containers"]["app"]["exit_code"] for name, pod in watched.items()}
    assert exit_codes == {"tight-1": 137, "roomy-2": 0}
    assert code == EXIT_FALSIFIED
