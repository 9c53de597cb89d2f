"""Builds an experiment's program if it is a Go module, and starts it on the node before the pods."""

from collections.abc import Callable
from pathlib import Path

from filelock import FileLock

from lab.core.model import NodeError, UsageError
from lab.experiment.program import Program
from lab.experiment.schema import NODE
from lab.kubernetes.binaries import build
from lab.kubernetes.contract import PROJECT_FOLDER, Cluster
from lab.nodes import journal
from lab.nodes.host import Command

ON_NODE = f"{PROJECT_FOLDER}/program"
UNIT = "lab-program"
READY_S = 120
BINDING = f"""\
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata: {{name: {UNIT}}}
roleRef: {{apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: cluster-admin}}
subjects: [{{apiGroup: rbac.authorization.k8s.io, kind: User, name: "system:node:{NODE}"}}]
"""
"""Gives the program, which uses the kubelet's credentials, the same permissions with and without RBAC."""


def ensure_executable(program: Program, cache: Path, progress: Callable[[str], None]) -> Path:
    """Return the executable. A Go module is built and cached by source digest; failure raises UsageError."""
    program.require_unchanged()
    if not program.is_module:
        return program.path
    target = cache / "programs" / f"{program.path.name}-{program.digest[:12]}"
    target.parent.mkdir(parents=True, exist_ok=True)
    with FileLock(f"{target}.lock"):
        if not target.exists():
            partial = target.with_suffix(".new")
            _build_module(program, partial, cache, progress)
            program.require_unchanged()
            partial.rename(target)
    return target


def _build_module(program: Program, target: Path, cache: Path, progress: Callable[[str], None]) -> None:
    def describe_progress(output: str) -> str:
        packages = output.count("\n")
        return f"building {program.name}: {packages} packages so far"

    go = build.find_go(cache, progress)
    progress(f"building {program.name} (the first build takes a few minutes)")
    # The build must not modify the module: its files are part of the stamp.
    flags = ["-mod=readonly", "-trimpath", "-buildvcs=false", "-ldflags=-s -w", build.NO_DEBUGGING]
    argv = [go, "build", "-v", *flags, "-o", str(target), "."]
    try:
        build.run(argv, program.path, progress, describe_progress)
    except NodeError as error:
        raise UsageError(f"[node] program {program.path}: {error}") from error


def start_program(program: Program, cluster: Cluster) -> None:
    """Start the program and wait for its readiness notification. On failure, raise NodeError with the log tail."""
    if not program.is_module:
        # The file has been uploaded by now. A module was checked when it was built.
        program.require_unchanged()
    cluster.kubectl.apply(BINDING)
    host = cluster.node.host
    argv = (
        "systemd-run",
        "--quiet",
        f"--unit={UNIT}",
        "--service-type=notify",
        # A shell script notifies from a child process, systemd-notify.
        "--property=NotifyAccess=all",
        f"--property=TimeoutStartSec={READY_S}",
        f"--setenv=KUBECONFIG={cluster.credentials_folder}/kubelet.kubeconfig",
        f"--setenv=NODE_NAME={NODE}",
        ON_NODE,
    )
    result = host.run(Command(argv=argv, timeout_s=READY_S + 60, check=False))
    if result.exit_status != 0:
        # On a busy node, journald may not have stored the program's last lines yet.
        host.run(Command(argv=("journalctl", "--sync"), repeatable=True, check=False))
        tail = ("journalctl", "-u", UNIT, "-n", "20", "-o", "cat", "--no-pager")
        output = journal.run_reader(host, Command(argv=tail, repeatable=True)).stdout.strip()
        raise NodeError(f"{program.name} did not become ready on {host.name}; log tail:\n{output}")
