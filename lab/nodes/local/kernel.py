"""The User-Mode Linux kernel, unpacked from the artifacts or built once into the cache.

``kernel.sh`` builds it from Debian's source package with ``node.config``. ``kernel.patch`` halves a node's CPU time,
and keeps large programs from hanging (:mod:`lab.nodes.local.mappings`) or crashing. The kernel's release ends with a
digest of these files, so that a node's ``uname -r`` tells which build it runs.
"""

import hashlib
import lzma
import os
import re
import shutil
import subprocess
import tempfile
from collections.abc import Callable
from pathlib import Path

lazy import filelock

from lab.core.disks import name_full_disk
from lab.core.model import DiskFull, NodeError, UsageError
from lab.core.signals import repeat_in_thread
from lab.nodes import integrity
from lab.nodes.artifacts import EXPORT_ADVICE
from lab.nodes.local.debian import APT_TOOLS, TESTED, fetch_package, find_missing_packages, run_tool
from lab.nodes.local.image import HERE

TOOLS = {
    "gcc": "gcc",
    "make": "make",
    "flex": "flex",
    "bison": "bison",
    "bc": "bc",
    "patch": "patch",
    "xz": "xz-utils",
    "/usr/include/stdio.h": "libc6-dev",
    **APT_TOOLS,
}
RECIPE = ("kernel.sh", "kernel-cc.sh", "node.config", "kernel.patch")
BUILT_FILES = 1042
KERNEL_BUILD_CPU_S = 430.0
"""The number of compiled files and the CPU time of a build, for progress estimates."""
PROGRESS_S = 30.0
UNPATCHED_SUFFIX = "-unpatched"
UNPATCHED_EFFECT = "nodes use up to twice the CPU time, and large programs can hang or crash"


def describe_build_time() -> str:
    cpus = os.cpu_count() or 1
    minutes = round(KERNEL_BUILD_CPU_S / cpus / 60)
    return f"once, in about {max(1, minutes)} min"


def read_max_cpus(binary: Path | None = None) -> int:
    """Return the number of CPUs that a kernel supports. The default is the kernel that the lab builds itself."""
    config = _parse_config(_run_kernel(binary, "--showconfig").stdout) if binary else {}
    return int(config.get("CONFIG_NR_CPUS") or _read_config(HERE / "node.config")["CONFIG_NR_CPUS"])


def list_missing_features(binary: Path) -> tuple[str, ...]:
    """Return the features in ``node.config`` of which a kernel lacks an option."""
    result = _run_kernel(binary, "--showconfig")
    actual = _parse_config(result.stdout)
    missing = []
    config = (HERE / "node.config").read_text(encoding="utf-8")
    _, *features = config.split("\n# feature: ")
    for feature in features:
        name, _, options = feature.partition("\n")
        required = {option for option, value in _parse_config(options).items() if value == "y"}
        if not required.issubset(actual):
            missing.append(name)
    return tuple(missing)


def read_release(binary: Path) -> str:
    """Return what ``uname -r`` prints on a node with this kernel."""
    result = _run_kernel(binary, "--version")
    words = result.stdout.split()
    if result.returncode != 0 or not words:
        raise _build_start_error(binary, result.stderr.strip() or f"exit status {result.returncode}")
    return words[-1]


def _run_kernel(binary: Path, flag: str) -> subprocess.CompletedProcess[str]:
    try:
        return subprocess.run([binary, flag], capture_output=True, text=True, errors="replace", check=False)
    except OSError as error:
        raise _build_start_error(binary, error.strerror or str(error)) from error


def _build_start_error(binary: Path, reason: str) -> NodeError:
    return NodeError(f"the kernel {binary} does not start: {reason}; if it is damaged, delete it to get a new one")


def predict_release() -> str:
    """Return the release of a kernel that is not built yet, if it is built from the tested source."""
    version, _, _ = TESTED["linux-source"].partition("-")
    return version + _name_build(is_patched=True)


def _name_build(*, is_patched: bool) -> str:
    """Return the suffix of the kernel's release."""
    name = f"-node-lab-{_hash_recipe()[:8]}"
    return name if is_patched else name + UNPATCHED_SUFFIX


def _hash_recipe() -> str:
    recipe = b"".join((HERE / name).read_bytes() for name in RECIPE)
    return hashlib.sha256(recipe).hexdigest()


def find(cache: Path, artifacts: Path | None) -> tuple[Path, Path | None]:
    """Return the kernel's cache path, and the archive to unpack or None if it is built from source.

    A local build takes precedence over the artifacts, which may be outdated.
    """
    built = cache / "kernels" / f"linux-{_hash_recipe()[:12]}"
    prebuilt = sorted(artifacts.glob("uml-v*-linux-amd64.xz")) if artifacts is not None else []
    if prebuilt and not built.exists():
        return cache / "kernels" / prebuilt[-1].stem, prebuilt[-1]
    return built, None


def locate_packages(binary: Path) -> Path:
    """Return the file with the version of a kernel's source package. A kernel from the artifacts has none."""
    return binary.with_name(f"{binary.name}.packages")


def ensure(cache: Path, artifacts: Path | None, progress: Callable[[str], None]) -> Path:
    """Return the kernel binary, unpacking or building it if it is not cached."""
    target, source = find(cache, artifacts)
    integrity.ensure(target, lambda: _store(target, source, progress, needs_patch=False), progress)
    return target


def is_built_unpatched(cache: Path) -> bool:
    """Report whether this version of the lab has built a kernel without ``kernel.patch`` into the cache."""
    built, _ = find(cache, None)
    return integrity.is_usable(built) and read_release(built).endswith(UNPATCHED_SUFFIX)


def replace_unpatched(cache: Path, progress: Callable[[str], None]) -> None:
    """Build an unpatched kernel again. It stays in the cache unless the new one has the patch."""
    if not is_built_unpatched(cache):
        return
    target, _ = find(cache, None)
    with filelock.FileLock(f"{target}.lock"):
        # Another process may have replaced it while this one waited for the lock.
        if not is_built_unpatched(cache):
            return
        progress("the cached kernel lacks kernel.patch; building it again")
        try:
            _store(target, None, progress, needs_patch=True)
            integrity.record_checksums(target)
        except DiskFull:
            raise
        except (NodeError, UsageError) as error:
            progress(f"warning: the unpatched kernel stays in use: {error}")


def _store(target: Path, source: Path | None, progress: Callable[[str], None], *, needs_patch: bool) -> None:
    """Unpack or build a kernel, and move it to ``target`` once it is complete. Nodes that run keep the previous one."""
    with tempfile.TemporaryDirectory(dir=target.parent) as name:
        binary = Path(name, "linux")
        if source is None:
            log = target.with_name(f"{target.name}.log")
            version = _build(binary, log, progress, needs_patch=needs_patch)
            locate_packages(target).write_text(f"linux-source\t{version}\n")
        else:
            with name_full_disk(target.parent):
                _unpack(source, binary)
        binary.chmod(0o755)
        binary.rename(target)


def _unpack(source: Path, binary: Path) -> None:
    try:
        with lzma.open(source) as archive, binary.open("wb") as out:
            shutil.copyfileobj(archive, out)
    except (EOFError, lzma.LZMAError) as error:
        raise UsageError(f"{source} is damaged ({error}); {EXPORT_ADVICE}") from None


def _build(target: Path, log: Path, progress: Callable[[str], None], *, needs_patch: bool) -> str:
    """Build the kernel and return the version of its source package."""
    if missing := find_missing_packages(TOOLS):
        raise UsageError(
            f"KVM is unavailable, and building User-Mode Linux needs: apt-get install {' '.join(missing)}; "
            "or set LAB_ARTIFACTS to a folder that contains uml-v*-linux-amd64.xz"
        )
    log.unlink(missing_ok=True)
    progress(f"KVM is unavailable: building User-Mode Linux, {describe_build_time()} (log: {log})")
    # The kernel's makefiles do not support spaces or other special characters in paths.
    parent = target.parent.resolve()
    is_plain_path = re.fullmatch(r"[\w/.@+-]+", str(parent)) is not None
    with tempfile.TemporaryDirectory(dir=parent if is_plain_path else None) as name:
        folder = Path(name).resolve()
        package = fetch_package("linux-source", folder, log, progress)
        _run_step(folder, log, "unpack", package)
        if problem := _prepare_patched(folder, log):
            if needs_patch:
                advice = "set LAB_DEBIAN_SNAPSHOT to an archive with the tested source, or update the lab"
                raise NodeError(f"kernel.patch {problem} ({package.name}); {advice} (log: {log})")
            _configure(folder, log, is_patched=False)
            _run_step(folder, log, "prepare")
            progress(f"warning: kernel.patch {problem}; without it, {UNPATCHED_EFFECT} (log: {log})")
        with repeat_in_thread(lambda: _report_progress(log, progress), PROGRESS_S, "progress"):
            _run_step(folder, log, "compile", target.absolute())
    # APT names the file NAME_VERSION_ARCHITECTURE.deb.
    return package.name.split("_")[1]


def _run_step(folder: Path, log: Path, *args: str | Path) -> None:
    run_tool(["sh", str(HERE / "kernel.sh"), *map(str, args)], log, cwd=folder)


def _prepare_patched(folder: Path, log: Path) -> str | None:
    """Patch and configure the source and compile the patched files, or leave it unpatched and return the reason."""
    patch = ["patch", f"--directory={folder / 'src'}", "--strip=1", "--force", f"--input={HERE / 'kernel.patch'}"]
    try:
        run_tool([*patch, "--dry-run"], log)
    except DiskFull:
        raise
    except NodeError:
        return "no longer applies to Debian's kernel source"
    run_tool(patch, log)
    _configure(folder, log, is_patched=True)
    try:
        _run_step(folder, log, "prepare")
    except DiskFull:
        raise
    except NodeError:
        run_tool([*patch, "--reverse"], log)
        return "no longer compiles with Debian's kernel source"
    return None


def _configure(folder: Path, log: Path, *, is_patched: bool) -> None:
    """Configure the kernel and check the result: Kconfig silently drops renamed options and unmet dependencies."""
    wanted = _read_config(HERE / "node.config")
    wanted["CONFIG_LOCALVERSION"] = f'"{_name_build(is_patched=is_patched)}"'
    config = folder / "wanted.config"
    config.write_text("".join(f"{option}={value}\n" for option, value in wanted.items()))
    _run_step(folder, log, "configure", config)
    actual = _read_config(folder / "obj" / ".config")
    unmet = []
    for option, value in wanted.items():
        if actual.get(option, "n") != value:
            unmet.append(f"{option}={value}")
    if unmet:
        raise NodeError(
            f"Debian's kernel source does not accept {', '.join(unmet)} from {HERE / 'node.config'}; "
            "update the lab, or set LAB_ARTIFACTS to a folder that contains uml-v*-linux-amd64.xz"
        )


def _read_config(file: Path) -> dict[str, str]:
    return _parse_config(file.read_text(encoding="utf-8"))


def _parse_config(text: str) -> dict[str, str]:
    return dict(re.findall(r"^(CONFIG_\w+)=(.*)$", text, re.MULTILINE))


def _report_progress(log: Path, progress: Callable[[str], None]) -> None:
    compiled = log.read_text(errors="replace").count("\n  CC ")
    if compiled:
        percent = min(99, 100 * compiled // BUILT_FILES)
        progress(f"building User-Mode Linux: {percent} %")
