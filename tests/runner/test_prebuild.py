"""Builds before the first node: they are announced, run in parallel, and stop when the run stops."""

import os
import signal
from functools import partial
from pathlib import Path

import pytest

from lab.core.model import Cell, NodeError
from lab.nodes.contract import NodeOptions
from lab.nodes.host import Deadline, wait_until
from lab.nodes.local import image, kernel
from lab.nodes.local.provider import LocalProvider
from lab.runner.prebuild import NodeBuildError, build_missing

CELL = Cell(distro="upstream", version="v1.38.0")


def wait_for(file: Path) -> None:
    wait_until(
        f"{file.name}",
        lambda: ((file.exists() and file.read_text()) or None, "not there"),
        Deadline.after(60),
        interval_s=0.02,
    )


class FakeBuilder:
    """A fake installer and provider. Each of the two builds finishes only after the other has started."""

    name = "local"
    is_local = True

    def __init__(self, folder: Path, needed=(("Linux", 1200.0),), fails=False) -> None:
        self.folder = folder
        self.needed = needed
        self.fails = fails

    def builds(self, *_):
        return list(self.needed)

    def prepare(self, *cell):
        this, other = ("kubernetes", "node") if cell else ("node", "kubernetes")
        (self.folder / this).write_text(str(os.getpid()))
        wait_for(self.folder / other)
        if self.fails:
            if cell:
                raise NodeError("no Go module")
            signal.pause()


def test_kubernetes_and_the_node_are_built_in_parallel(tmp_path):
    messages = []
    build_missing(
        [CELL], FakeBuilder(tmp_path, [("Kubernetes v1.38.0", 1200.0)]), FakeBuilder(tmp_path), messages.append
    )
    assert len(messages) == 1
    assert "Linux, Kubernetes v1.38.0; about" in messages[0]


def test_a_failed_build_stops_the_other(tmp_path):
    with pytest.raises(NodeError, match="no Go module"):
        build_missing([CELL], FakeBuilder(tmp_path, fails=True), FakeBuilder(tmp_path, fails=True), print)
    with pytest.raises(ProcessLookupError):
        os.kill(int((tmp_path / "node").read_text()), 0)


@pytest.mark.parametrize("engine", ["user-mode", "kvm"])
def test_an_image_that_cannot_be_built_is_tried_twice(tmp_path, monkeypatch, engine):
    tries = tmp_path / "tries"
    built_kernel = tmp_path / "kernel"

    def fail(*_):
        with tries.open("a") as file:
            print("image", file=file)
        raise NodeError("mmdebstrap failed")

    monkeypatch.setenv("LAB_ACCEL", engine)
    monkeypatch.setattr(image, "ensure", fail)
    monkeypatch.setattr(kernel, "ensure", lambda *_: built_kernel.touch())
    monkeypatch.setattr(LocalProvider, "_lacks_kernel", lambda self: not built_kernel.exists())
    provider = LocalProvider(tmp_path / "cache", None, NodeOptions(), print)

    with pytest.raises(NodeBuildError, match="mmdebstrap failed"):
        build_missing([], FakeBuilder(tmp_path, ()), provider, print)
    assert tries.read_text().split() == ["image", "image"]


def test_nothing_is_printed_if_nothing_needs_building(tmp_path):
    build_missing([CELL], FakeBuilder(tmp_path, ()), FakeBuilder(tmp_path, ()), lambda text: pytest.fail(text))
    assert list(tmp_path.iterdir()) == []


@pytest.mark.parametrize(("engine", "built"), [("user-mode", {"image", "kernel"}), ("kvm", {"image"})])
def test_without_kvm_the_kernel_does_not_wait_for_the_image(tmp_path, monkeypatch, engine, built):
    def build(name, *_):
        (tmp_path / name).write_text("started")
        for other in built:
            wait_for(tmp_path / other)

    monkeypatch.setenv("LAB_ACCEL", engine)
    monkeypatch.setattr(image, "ensure", partial(build, "image"))
    monkeypatch.setattr(kernel, "ensure", partial(build, "kernel"))

    LocalProvider(tmp_path / "cache", None, NodeOptions(), print).prepare()

    assert {path.name for path in tmp_path.iterdir()} == built
