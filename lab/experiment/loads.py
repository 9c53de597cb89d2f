"""Container commands that generate a load."""

from __future__ import annotations

from lab.experiment.schema import Load

FOREVER_S = 100000000
ENTER_CGROUP = "cd /sys/fs/cgroup\n"
ENTER_CGROUP_PRIVILEGED = 'read -r own </proc/self/cgroup\ncd "/sys/fs/cgroup${own#0::}"\n'
"""A privileged container has no cgroup namespace, so it sees the root of the node's hierarchy."""
REPORT_CGROUP = """\
for file in cpu.weight cpu.max memory.max memory.min memory.low memory.high memory.swap.max /proc/self/oom_score_adj; do
    read -r value <$file
    echo "${file##*/} $value"
done >/dev/termination-log
"""
"""An init container exits before the pod is inspected, so it reports its cgroup settings in its termination message.

The script uses only shell builtins: with a CPU limit of 10m, starting a process takes seconds.
"""
READ_TWICE = "dd of=/file bs=1M seek={mib} count=0; dd if=/file of=/dev/null bs=1M; dd if=/file of=/dev/null bs=1M; "
"""The file is sparse: it fills the page cache without disk writes."""
SPIN = "while :; do :; done & "


def build_command(load: Load) -> list[str]:
    """Return the command of a container.

    ``dd`` reads one block into its heap, then blocks on a pipe that is never read. The memory is therefore anonymous
    and resident, like that of an application, and is filled by a single system call.
    """
    last = f"sleep {load.lives_s or FOREVER_S}"
    if load.memory_mib:
        last = f"dd if=/dev/zero bs={load.memory_mib << 20} count=1 | {last}"
    elif load.busy and not load.lives_s:
        last = "wait"
    if load.busy or load.memory_mib or load.file_mib:
        return ["sh", "-c", SPIN * load.busy + (READ_TWICE.format(mib=load.file_mib) if load.file_mib else "") + last]
    return last.split()


def build_init_command(load: Load, privileged: bool = False) -> list[str]:
    """Return the command of an init container, which first reports its cgroup settings."""
    script = "" if load == Load() else " ".join(build_command(load)).removeprefix("sh -c ")
    return ["sh", "-c", (ENTER_CGROUP_PRIVILEGED if privileged else ENTER_CGROUP) + REPORT_CGROUP + script]
