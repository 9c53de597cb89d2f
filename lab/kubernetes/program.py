"""An experiment's own program on its nodes: built here when it is a Go module, started there before the pods."""

from __future__ import annotations

from collections.abc import Callable
from pathlib import Path

from filelock import FileLock

from lab.core.model import NodeError, UsageError
from lab.experiment import NODE
from lab.experiment.program import Program
from lab.kubernetes import build
from lab.kubernetes.contract import PROJECT_FOLDER, Cluster
from lab.nodes.host import Command

ON_NODE = f"{PROJECT_FOLDER}/program"
UNIT = "lab-program"
READY_S = 120


def file_of(program: Program, cache: Path, progress: Callable[[str], None]) -> Path:
    """What goes to the nodes. A module is built once for each state of its sources; UsageError when it cannot be."""
    if not program.is_module:
        return program.path

    def so_far(said: str) -> str:
        return f"building {program.name}: {said.count(chr(10))} packages so far"

    target = cache / "programs" / f"{program.path.name}-{program.digest()[:12]}"
    target.parent.mkdir(parents=True, exist_ok=True)
    with FileLock(f"{target}.lock"):
        if not target.exists():
            go, new = build.find_go(cache, progress), target.with_suffix(".new")
            progress(f"building {program.name} (once; the first time it takes some minutes)")
            # The module stays as it is: its files are part of the stamp.
            flags = ["-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", build.NO_DEBUGGING]
            try:
                build.run([go, "build", "-v", *flags, "-o", str(new), "."], program.path, progress, so_far)
            except NodeError as error:
                raise UsageError(f"[node] program {program.path}: {error}") from error
            new.rename(target)
    return target


def start(program: Program, cluster: Cluster) -> None:
    """Start it, and wait until it says that it is ready; NodeError with its last words when it ends or never does."""
    settings = {"KUBECONFIG": f"{cluster.credentials_folder}/kubelet.kubeconfig", "NODE_NAME": NODE}
    host = cluster.node.host
    argv = (
        "systemd-run", "--quiet", f"--unit={UNIT}", "--service-type=notify",
        # A shell script says it through another program, systemd-notify.
        "--property=NotifyAccess=all", f"--property=TimeoutStartSec={READY_S}",
        *(f"--setenv={name}={value}" for name, value in settings.items()), ON_NODE,
    )  # fmt: skip
    if host.run(Command(argv=argv, timeout_s=READY_S + 60, check=False)).exit_status != 0:
        journal = ("journalctl", "-u", UNIT, "-n", "20", "-o", "cat", "--no-pager")
        said = host.run(Command(argv=journal, repeatable=True)).stdout.strip()
        raise NodeError(f"{program.name} did not get ready on {host.name}; its last words:\n{said}")
