"""The engine of machines with KVM, QEMU with Debian's kernel, on any machine. Without KVM, QEMU emulates the CPUs."""

import os
import shlex
import shutil
import sys
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import pytest

from lab.nodes.local import image, kvm, system

EMULATOR = """\
#!/bin/sh
for argument; do
    shift
    case $argument in
    # With a thread per emulated CPU, the guest panicked with "Oops: int3" while it patched its scheduler's code.
    kvm) argument=tcg,thread=single ;;
    esac
    set -- "$@" "$argument"
done
exec {qemu} "$@"
"""
EMULATOR_SLOWDOWN = 8
"""Beside a second emulated node, deleting five pods takes four times the lab's limit."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Engine:
    """The factor by which a test extends its own time limits, and those of the lab."""

    slowdown: int = 1

    @property
    def lab(self):
        """The command that starts the lab."""
        return (sys.executable, "-P", str(Path(__file__).with_name("patient_lab.py")), str(self.slowdown))


@contextmanager
def select_qemu(cache, artifacts, folder):
    """Make the nodes of this process and its children boot under QEMU. ``folder`` receives the emulator's wrapper."""
    qemu = shutil.which("qemu-system-x86_64")
    assert qemu, "QEMU is not installed: run `make setup`"
    disk = image.ensure(cache, print, artifacts)
    has_kvm = not system.explain_missing_kvm() and not kvm.find_boot_error(disk)
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv("LAB_ACCEL", "kvm")
        if has_kvm:
            yield Engine()
            return
        wrapper = folder / "qemu-system-x86_64"
        wrapper.write_text(EMULATOR.format(qemu=shlex.quote(qemu)))
        wrapper.chmod(0o755)
        patch.setenv("PATH", str(folder), prepend=os.pathsep)
        yield Engine(slowdown=EMULATOR_SLOWDOWN)
