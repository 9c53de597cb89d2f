"""Checks whether this machine can build and boot local nodes. Importable on every operating system."""

import os
import re
import shutil
import subprocess
from collections.abc import Mapping
from pathlib import Path
lazy import pwd

from lab.core.formatting import MIB, format_gib
from lab.nodes.local import debian
from lab.nodes.preflight import CONTROL_PLANE_MIB, Check

USE_EXPORT = "set LAB_ARTIFACTS to a folder that `lab fetch VERSIONS --to FOLDER` wrote on Debian or Ubuntu 24.04"
KVM_DEVICE = Path("/dev/kvm")
GRANT_KVM = (
    "to use KVM, run `sudo usermod -aG kvm $USER` and log in again; in a CI job, add the udev rule "
    '`KERNEL=="kvm", MODE="0666"` and run `sudo udevadm control --reload && sudo udevadm trigger --settle /dev/kvm`'
)
MEMINFO = Path("/proc/meminfo")
SUBORDINATE_IDS = (Path("/etc/subuid"), Path("/etc/subgid"))


def check_tools(tools: Mapping[str, str]) -> list[Check]:
    """Check the tools, given with their Debian packages, and the configuration that they depend on."""
    if packages := " ".join(debian.find_missing_packages(tools)):
        if shutil.which("apt-get"):
            return [Check("programs", "local nodes need more packages", f"apt-get install {packages}")]
        return [Check("programs", f"this system has no APT to install {packages}", USE_EXPORT)]
    problems = []
    if debian.KEYRING in tools and debian.is_keyring_outdated():
        problems.append(Check("keyring", debian.OLD_KEYRING, f"{debian.UPDATE_KEYRING}, or {USE_EXPORT}"))
    if "newuidmap" in tools and not shutil.which("fakechroot"):
        problems += _check_user_namespace()
    return problems


def _check_user_namespace() -> list[Check]:
    if not _has_subordinate_ids():
        fix = "sudo usermod --add-subuids RANGE --add-subgids RANGE $USER, with an unused range such as 200000-265535"
        return [Check("user", "building the image without root needs subordinate IDs", f"{fix}, or {USE_EXPORT}")]
    # unshare(1) would give the wrong answer: Ubuntu's AppArmor policy restricts it, but not mmdebstrap.
    argv = ["mmdebstrap", "--unshare-helper", "true"]
    probe = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, errors="replace", check=False)
    if probe.returncode == 0:
        return []
    reason = probe.stderr.strip().partition("\n")[0]
    fix = f"allow unprivileged user namespaces (in a container: --privileged), or {USE_EXPORT}"
    return [Check("user", f"building the image without root needs a user namespace ({reason})", fix)]


def check_memory(node_mib: int) -> Check:
    """Warn if one node and its control plane do not fit in the available memory."""
    _, _, following = MEMINFO.read_text().partition("MemAvailable:")
    available_kib = int(following.split()[0])
    available_mib = available_kib // 1024
    needed_mib = node_mib + CONTROL_PLANE_MIB
    state = f"{format_gib(available_mib * MIB)} available"
    if available_mib >= needed_mib:
        return Check("memory", state)
    advice = "close other programs, or swapping may distort the results"
    return Check("memory", f"{state}, but a node needs up to {format_gib(needed_mib * MIB)}; {advice}", is_warning=True)


def _has_subordinate_ids() -> bool:
    try:
        uid = os.geteuid()
        user = {str(uid), pwd.getpwuid(uid).pw_name}
        return all(user & _read_owners(file) for file in SUBORDINATE_IDS)
    except KeyError, FileNotFoundError:
        return False


def _read_owners(file: Path) -> set[str]:
    """Return the names or IDs of the users that have a range in a file like /etc/subuid."""
    return {line.split(":")[0] for line in file.read_text().split()}


def has_virtualization() -> bool:
    """Check the CPU flags: some virtual machines have /dev/kvm but no nested virtualization."""
    cpuinfo = Path("/proc/cpuinfo").read_text()
    return re.search(r"^flags.* (vmx|svm)\b", cpuinfo, re.MULTILINE) is not None


def has_kvm() -> bool:
    """Report whether this machine has KVM, whoever may use it."""
    return KVM_DEVICE.exists() and has_virtualization()


def explain_missing_kvm() -> str:
    """Return why this user cannot use KVM, or an empty string."""
    if not has_kvm():
        return "KVM is unavailable"
    if not os.access(KVM_DEVICE, os.R_OK | os.W_OK):
        return f"no access to {KVM_DEVICE}; {GRANT_KVM}"
    return ""


def allows_execution(folder: Path) -> bool:
    """Report whether a folder, which may not exist yet, is on a file system mounted without noexec."""
    existing = next(path for path in (folder, *folder.parents) if path.exists())
    return not os.statvfs(existing).f_flag & os.ST_NOEXEC
