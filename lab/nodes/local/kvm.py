"""Tests whether a guest boots with KVM: /dev/kvm can exist although guests cannot run."""

import secrets
import subprocess
from pathlib import Path

from lab.nodes.local.image import NodeImage

PROBE_S = 20.0
_RUN_ID = secrets.token_hex(8)
"""Identifies this process and its forks."""


def find_boot_error(disk: NodeImage) -> str:
    """Return why no guest boots with KVM, or an empty string.

    Success is remembered until the host reboots. A failure is remembered only by the processes of this run, because
    its cause may be temporary, such as a running VirtualBox machine.
    """
    boot_id = Path("/proc/sys/kernel/random/boot_id").read_text().strip()
    file = disk.folder / "kvm-probe"
    remembered = file.read_text() if file.exists() else ""
    valid_for, _, error = remembered.partition(" ")
    if valid_for not in (boot_id, _RUN_ID):
        error = _boot_kernel(disk)
        valid_for = _RUN_ID if error else boot_id
        file.write_text(f"{valid_for} {error}")
    return error


def _boot_kernel(disk: NodeImage) -> str:
    """Boot only the kernel, and return QEMU's error if no banner appears."""
    argv = [
        "qemu-system-x86_64", "-machine", "q35", "-accel", "kvm", "-cpu", "host", "-m", "512", "-nographic",
        "-kernel", str(disk.folder / "vmlinuz"), "-append", "console=ttyS0 panic=-1", "-no-reboot",
        "-serial", "stdio", "-monitor", "none", "-nodefaults",
    ]  # fmt: skip
    try:
        result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=PROBE_S)
        out = result.stdout
        err = result.stderr
        ending = f"QEMU exited with status {result.returncode}"
    except subprocess.TimeoutExpired as error:
        out = error.stdout or b""
        err = error.stderr or b""
        ending = f"no kernel output in {PROBE_S:g} s"
    if b"Linux version" in out:
        return ""
    lines = err.decode(errors="replace").strip().splitlines()
    # After an internal error of KVM, QEMU dumps all registers.
    return "; ".join(lines[:3]) or ending
