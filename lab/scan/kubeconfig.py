"""Check that kubectl has a cluster to connect to. Without one, it falls back to localhost:8080."""

import os
import shutil
import subprocess
from collections.abc import Sequence

from lab.core.model import LabError, UsageError

TOKEN_FILE = "/var/run/secrets/kubernetes.io/serviceaccount/token"


def require_cluster(flags: Sequence[str], error: type[LabError] = UsageError) -> None:
    """Raise ``error`` unless kubectl with these ``--key=value`` flags has a server. Opens no connection."""
    if shutil.which("kubectl") is None:
        raise UsageError("--live reads the cluster through kubectl, which is not on PATH")
    names = {name for name, _, value in (flag.partition("=") for flag in flags) if value}
    if names & {"--server", "--cluster"} or os.environ.get("KUBERNETES_MASTER"):
        return
    # kubectl ignores the in-cluster configuration if a flag overrides any client setting.
    if names <= {"--namespace", "--kubeconfig"} and _is_in_cluster():
        return
    result = view_config(flags, ".clusters[0].cluster.server")
    if result.returncode != 0 or not result.stdout.strip():
        reason = result.stderr.strip().rpartition("\n")[2].removeprefix("error: ") or "its context has no server"
        if "current-context must exist" in reason:
            reason = "none was found, or it has no current context"
        raise error(f"no usable kubeconfig: {reason}; set KUBECONFIG, or pass --kubeconfig or --context")


def view_config(flags: Sequence[str], field: str) -> subprocess.CompletedProcess[str]:
    """Read a field of the selected context. Only kubectl knows its files: that of k3s has its own default."""
    argv = ["kubectl", *flags, "config", "view", "--minify", "-o", f"jsonpath={{{field}}}"]
    return subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False)


def _is_in_cluster() -> bool:
    has_address = all(os.environ.get(f"KUBERNETES_SERVICE_{part}") for part in ("HOST", "PORT"))
    return has_address and os.path.isfile(TOKEN_FILE)
