"""Linux as an ordinary program (User-Mode Linux): from the folder of artifacts, else built once into the cache.

``kernel.sh`` builds it from Debian's source package of the image's own release, ``node.config`` says what goes in, and
``kernel.patch`` halves the CPU time of a node.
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
from lab.nodes.local.debian import APT_TOOLS, fetch_package, missing_packages, run_tool
from lab.nodes.local.image import HERE

TOOLS = {
    "gcc": "gcc", "make": "make", "flex": "flex", "bison": "bison", "bc": "bc", "patch": "patch",
    "xz": "xz-utils", "/usr/include/stdio.h": "libc6-dev", **APT_TOOLS,
}  # fmt: skip
RECIPE = ("kernel.sh", "node.config", "kernel.patch")
BUILT_FILES, BUILD_CPU_S = 937, 600.0
"""What the configuration compiles, to say how far a build is, and how long it takes."""
PROGRESS_S = 30.0


def missing_tools() -> list[str]:
    """Debian packages that this machine lacks for building the kernel."""
    return missing_packages(TOOLS)


def build_time() -> str:
    """How long the kernel takes when nothing else is built next to it."""
    return f"once, in about {max(1, round(BUILD_CPU_S / (os.cpu_count() or 1) / 60))} min"


def most_cpus() -> int:
    """How many CPUs a node with this kernel can have."""
    found = re.search(r"^CONFIG_NR_CPUS=(\d+)$", (HERE / "node.config").read_text(encoding="utf-8"), re.MULTILINE)
    assert found is not None
    return int(found[1])


def find(cache: Path, artifacts: Path | None) -> tuple[Path, Path | None]:
    """Where the kernel is or will be in the cache, and what it is unpacked from (None: it is built).

    One that was built here goes before that of the artifacts, which may be from an earlier version of the lab.
    """
    recipe = b"".join((HERE / name).read_bytes() for name in RECIPE)
    built = cache / "kernels" / f"linux-{hashlib.sha256(recipe).hexdigest()[:12]}"
    given = sorted(artifacts.glob("uml-v*-linux-amd64.xz")) if artifacts is not None else []
    if given and not built.exists():
        return cache / "kernels" / given[-1].stem, given[-1]
    return built, None


def ensure(cache: Path, artifacts: Path | None, progress: Callable[[str], None]) -> Path:
    """The kernel as a program, unpacked or built first when it is not in the cache yet."""
    import filelock

    target, source = find(cache, artifacts)
    target.parent.mkdir(parents=True, exist_ok=True)
    with filelock.FileLock(f"{target}.lock"):
        if target.exists():
            return target
        with tempfile.TemporaryDirectory(dir=target.parent) as name:
            made = Path(name, "linux")
            if source is None:
                _build(made, target.with_name(f"{target.name}.log"), progress)
            else:
                with lzma.open(source) as packed, made.open("wb") as out:
                    shutil.copyfileobj(packed, out)
            made.chmod(0o755)
            made.rename(target)
    return target


def _build(target: Path, log: Path, progress: Callable[[str], None]) -> None:
    missing = missing_tools()
    if missing:
        raise UsageError(
            f"no KVM here, and building Linux as a program needs: apt-get install {' '.join(missing)}; "
            "or name a folder that holds uml-v*-linux-amd64.xz with LAB_ARTIFACTS"
        )
    log.unlink(missing_ok=True)
    progress(f"KVM does not work here: building Linux as a program, {build_time()} (log: {log})")
    package = fetch_package("linux-source", target.parent, log)
    script, config, patch = (str(HERE / name) for name in RECIPE)
    argv = ["sh", script, str(package), config, patch, str(target)]
    with _watched(log, progress):
        run_tool(argv, log, cwd=target.parent)


@contextmanager
def _watched(log: Path, progress: Callable[[str], None]) -> Iterator[None]:
    """Say now and then how far make is, by the files that it has compiled."""
    done = threading.Event()

    def watch() -> None:
        while not done.wait(PROGRESS_S):
            compiled = log.read_text(errors="replace").count("\n  CC ")
            if compiled:
                progress(f"building Linux as a program: {min(99, 100 * compiled // BUILT_FILES)} %")

    watcher = threading.Thread(target=watch)
    watcher.start()
    try:
        yield
    finally:
        done.set()
        watcher.join()
