"""The kernel parameters that an experiment may set.

Only listed names are allowed. The command line of User-Mode Linux also takes options that open the host's files
(``ubd``, ``hostfs``, ``con``, ``initrd``), and others run commands as root on the node (``init``, ``systemd.run``).
"""

import re
from collections.abc import Sequence
from fnmatch import fnmatchcase

from lab.core.model import NodeError
from lab.nodes.host import Command, Host

ALLOWED = (
    "cgroup.memory", "cgroup_disable", "cgroup_favordynmods", "cgroup_no_v1", "cgroup_v1_proc", "isolcpus", "nohz",
    "nohz_full", "numa_balancing", "preempt", "psi", "rcu_nocbs", "schedstats", "transparent_hugepage",
    "sysctl.fs.inotify.*", "sysctl.kernel.sched_*", "sysctl.vm.*",
)  # fmt: skip
MAX_LENGTH = 1024
_FORMAT = re.compile(r"(\w+(?:\.\w+)*)=[\w,-]+", re.ASCII)
_IGNORED = re.compile(r"Unknown kernel command line parameters|sysctl parameter")


def find_error(parameters: Sequence[str]) -> str:
    for parameter in parameters:
        match = _FORMAT.fullmatch(parameter)
        if match is None:
            return f"{parameter!r} is not NAME=VALUE with a value of letters, digits, commas, _ and -"
        name = match[1]
        if not any(fnmatchcase(name, pattern) for pattern in ALLOWED):
            return f"{name} is not allowed; use one of {', '.join(ALLOWED)}"
    if len(" ".join(parameters)) > MAX_LENGTH:
        return f"more than {MAX_LENGTH} characters; remove some"
    return ""


def check_accepted(host: Host, parameters: Sequence[str]) -> None:
    """Raise NodeError if the kernel ignored a parameter, which would look like a parameter without effect."""
    log = host.run(Command(argv=("dmesg",), repeatable=True)).stdout
    complaints = " ".join(line for line in log.splitlines() if _IGNORED.search(line))
    # The kernel logs sysctl.vm.x=1 as 'vm/x=1'.
    words = re.split(r"""[\s'"]""", complaints.replace("/", "."))
    ignored = [parameter for parameter in parameters if parameter.removeprefix("sysctl.") in words]
    if ignored:
        raise NodeError(f"the node's kernel does not support {', '.join(ignored)}; correct or remove the parameter")
