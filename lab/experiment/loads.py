"""Container commands that generate a load."""

import posixpath
from pathlib import PurePosixPath

from lab.core.model import JSON
from lab.experiment.schema import Load
from lab.manifest.workloads import list_containers
from lab.rules.cgroups import UNITS

FOREVER_S = 100000000
ENTER_CGROUP = "cd /sys/fs/cgroup\n"
ENTER_CGROUP_PRIVILEGED = 'read -r own </proc/self/cgroup\ncd "/sys/fs/cgroup${own#0::}"\n'
"""A privileged container has no cgroup namespace, so it sees the root of the node's hierarchy."""
REPORT_CGROUP = f"""\
for file in {" ".join(UNITS)} /proc/self/oom_score_adj; do
    read -r value <$file
    echo "${{file##*/}} $value"
done >/dev/termination-log
"""
"""An init container exits before the pod is inspected, so it reports its cgroup settings in its termination message.

The script uses only shell builtins: with a CPU limit of 10m, starting a process takes seconds.
"""
READ_TWICE = "dd of=/file bs=1M seek={mib} count=0; dd if=/file of=/dev/null bs=1M; dd if=/file of=/dev/null bs=1M; "
"""The file is sparse: it fills the page cache without disk writes."""
WRITE_SCRIPT = (
    "error=$(exec 2>&1; busybox mkdir -p {path} && dd if=/dev/zero bs=64k count={blocks} status=none >>{file}) || "
    '{{ echo "lab-write ${{error:-failed}}" >>/dev/termination-log; exit 1; }}; '
    "echo lab-write done >>/dev/termination-log; "
)
"""The data is appended, so that containers that share a volume add up. ``lab.parsers.inside`` reads the result."""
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
    if load.file_mib:
        last = READ_TWICE.format(mib=load.file_mib) + last
    script = SPIN * load.busy + last
    if load.write_mib:
        # READ_TWICE sets the size of /file, so the two loads can share it only if they agree.
        name = "file" if load.write_mib == load.file_mib else "written"
        file = posixpath.join(load.write_path, name)
        script = WRITE_SCRIPT.format(path=load.write_path, file=file, blocks=load.write_mib * 16) + script
    if load.busy or load.memory_mib or load.file_mib or load.write_mib:
        return ["sh", "-c", script]
    return last.split()


def build_init_command(load: Load, privileged: bool = False) -> list[str]:
    """Return the command of an init container, which first reports its cgroup settings."""
    script = ENTER_CGROUP_PRIVILEGED if privileged else ENTER_CGROUP
    script += REPORT_CGROUP
    if load != Load():
        script += " ".join(build_command(load)).removeprefix("sh -c ")
    return ["sh", "-c", script]


def find_write_error(path: str, name: str, original: JSON, spec: JSON) -> str:
    """Return why a container cannot write to a directory, if that is known. ``spec`` is the substituted pod."""
    try:
        folder = _normalize(path)
        original_container = _find_container(original, name)
        container = _find_container(spec, name)
        return _find_write_error(folder, original_container, container, spec)
    except AttributeError, KeyError, TypeError:
        # The API server's rejection names the malformed field.
        return ""


def _find_write_error(path: PurePosixPath, original: JSON, container: JSON, spec: JSON) -> str:
    if wanted := _find_mount(original, path):
        mount = _find_mount(container, path)
        name = wanted["name"]
        if mount is None or mount["name"] != name:
            return f"the lab removes volume {name}; replace it with an emptyDir"
        volume = _index_by_name(spec["volumes"])[name]
        if mount.get("readOnly") or volume.keys() - {"name", "emptyDir"}:
            return f"volume {name} is read-only; use a writable emptyDir"
        return ""
    if path.is_relative_to("/dev/shm"):
        return ""
    advice = "use write_mib with an emptyDir's mountPath as write_path"
    context = spec.get("securityContext", {}) | container.get("securityContext", {})
    if any(path.is_relative_to(folder) for folder in ("/dev", "/proc", "/sys")):
        return f"it is a system directory; {advice}"
    if context.get("readOnlyRootFilesystem"):
        return f"the root filesystem is read-only; remove readOnlyRootFilesystem, or {advice}"
    if context.get("runAsUser") and not path.is_relative_to("/tmp"):
        return f"outside /tmp, only root can write to the lab's image; run as root, or {advice}"
    return ""


def _normalize(path: str) -> PurePosixPath:
    return PurePosixPath(posixpath.normpath("/" + path.lstrip("/")))


def _find_container(spec: JSON, name: str) -> JSON:
    return _index_by_name(list_containers(spec, init_last=True))[name]


def _index_by_name(items: list[JSON]) -> dict[str, JSON]:
    return {item["name"]: item for item in items}


def _find_mount(container: JSON, path: PurePosixPath) -> JSON | None:
    mounts = container.get("volumeMounts") or ()
    by_folder: dict[PurePosixPath, JSON] = {_normalize(mount["mountPath"]): mount for mount in mounts}
    for folder in (path, *path.parents):
        if folder in by_folder:
            return by_folder[folder]
    return None
