"""The User-Mode Linux kernel, unpacked from the artifacts or built once into the cache.

``kernel.sh`` builds it from Debian's source package with ``node.config``. ``kernel.patch`` halves a node's CPU time.
"""

from __future__ import annotations

import hashlib
import lzma
import os
import re
import shutil
import tempfile
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.model import UsageError
from lab.nodes.local.debian import APT_TOOLS, fetch_package, find_missing_packages, run_tool
from lab.nodes.local.image import HERE

TOOLS = {
    "gcc": "gcc", "make": "make", "flex": "flex", "bison": "bison", "bc": "bc", "patch": "patch",
    "xz": "xz-utils", "/usr/include/stdio.h": "libc6-dev", **APT_TOOLS,
}  # fmt: skip
RECIPE = ("kernel.sh", "node.config", "kernel.patch")
BUILT_FILES, BUILD_CPU_S = 937, 600.0
"""The number of compiled files and the CPU time of a build, for progress estimates."""
PROGRESS_S = 30.0


def describe_build_time() -> str:
    """Describe the expected build time on an idle machine."""
    return f"once, in about {max(1, round(BUILD_CPU_S / (os.cpu_count() or 1) / 60))} min"


def read_max_cpus() -> int:
    """Return the maximum number of CPUs that the kernel supports."""
    match = re.search(r"^CONFIG_NR_CPUS=(\d+)$", (HERE / "node.config").read_text(encoding="utf-8"), re.MULTILINE)
    assert match is not None
    return int(match[1])


def find(cache: Path, artifacts: Path | None) -> tuple[Path, Path | None]:
    """Return the kernel's cache path, and the archive to unpack or None if it is built from source.

    A local build takes precedence over the artifacts, which may be outdated.
    """
    recipe = b"".join((HERE / name).read_bytes() for name in RECIPE)
    built = cache / "kernels" / f"linux-{hashlib.sha256(recipe).hexdigest()[:12]}"
    prebuilt = sorted(artifacts.glob("uml-v*-linux-amd64.xz")) if artifacts is not None else []
    if prebuilt and not built.exists():
        return cache / "kernels" / prebuilt[-1].stem, prebuilt[-1]
    return built, None


def ensure(cache: Path, artifacts: Path | None, progress: Callable[[str], None]) -> Path:
    """Return the kernel binary, unpacking or building it if it is not cached."""
    import filelock

    target, source = find(cache, artifacts)
    target.parent.mkdir(parents=True, exist_ok=True)
    with filelock.FileLock(f"{target}.lock"):
        if target.exists():
            return target
        with tempfile.TemporaryDirectory(dir=target.parent) as name:
            binary = Path(name, "linux")
            if source is None:
                _build(binary, target.with_name(f"{target.name}.log"), progress)
            else:
                with lzma.open(source) as archive, binary.open("wb") as out:
                    shutil.copyfileobj(archive, out)
            binary.chmod(0o755)
            binary.rename(target)
    return target


def _build(target: Path, log: Path, progress: Callable[[str], None]) -> None:
    if missing := find_missing_packages(TOOLS):
        raise UsageError(
            f"KVM is unavailable, and building User-Mode Linux needs: apt-get install {' '.join(missing)}; "
            "or set LAB_ARTIFACTS to a folder that contains uml-v*-linux-amd64.xz"
        )
    log.unlink(missing_ok=True)
    progress(f"KVM is unavailable: building User-Mode Linux, {describe_build_time()} (log: {log})")
    package = fetch_package("linux-source", target.parent, log)
    script, config, patch = (str(HERE / name) for name in RECIPE)
    argv = ["sh", script, str(package), config, patch, str(target)]
    with _report_progress(log, progress):
        run_tool(argv, log, cwd=target.parent)


@contextmanager
def _report_progress(log: Path, progress: Callable[[str], None]) -> Iterator[None]:
    done = threading.Event()

    def watch() -> None:
        while not done.wait(PROGRESS_S):
            compiled = log.read_text(errors="replace").count("\n  CC ")
            if compiled:
                progress(f"building User-Mode Linux: {min(99, 100 * compiled // BUILT_FILES)} %")

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        done.set()
        watcher.join()
