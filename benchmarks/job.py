"""Compare the CI job of the manual with that of 0.13.0: the installation, the downloads and a second check.

    python -m benchmarks.job

Both are installed from the commits of this clone, with empty caches. It needs micromamba, for uv and Kubernetes.
"""

import os
import resource
import statistics
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Mapping, Sequence
from pathlib import Path

from tests.kubernetes.mirror import install_packages, serve_mirror

ROOT = Path(__file__).resolve().parent.parent
BASELINE = "842d3e71"
REPETITIONS = 7


def measure(argv: Sequence[str | Path], variables: Mapping[str, str]) -> tuple[float, float]:
    """Return the elapsed seconds and the CPU seconds of a command."""
    env = {name: value for name, value in os.environ.items() if name != "LAB_ARTIFACTS"}
    before = resource.getrusage(resource.RUSAGE_CHILDREN)
    started = time.monotonic()
    result = subprocess.run(argv, env={**env, **variables}, capture_output=True, text=True, timeout=900)
    elapsed_s = time.monotonic() - started
    after = resource.getrusage(resource.RUSAGE_CHILDREN)
    if result.returncode:
        sys.exit(f"{result.stdout}{result.stderr}{argv[0]} exited with {result.returncode}")
    return elapsed_s, after.ru_utime + after.ru_stime - before.ru_utime - before.ru_stime


def install_with_pip(folder: Path) -> float:
    measure([sys.executable, "-m", "venv", folder], {})
    requirement = f"git+{ROOT.as_uri()}@{BASELINE}#egg=node-lab[run]"
    _, cpu_s = measure([folder / "bin/pip", "install", "--quiet", "--no-cache-dir", requirement], {})
    return cpu_s


def install_with_uv(folder: Path) -> float:
    uv = install_packages(folder / "uv", "uv") / "uv"
    env = {"UV_CACHE_DIR": f"{folder}/uv-cache", "UV_TOOL_DIR": f"{folder}/tools", "UV_TOOL_BIN_DIR": f"{folder}/bin"}
    _, cpu_s = measure([uv, "tool", "install", "--python", sys.executable, f"git+{ROOT.as_uri()}"], env)
    return cpu_s


def main() -> None:
    samples: dict[str, dict[Path, list[float]]] = defaultdict(lambda: defaultdict(list))
    with tempfile.TemporaryDirectory() as name, serve_mirror(Path(name, "mirror")) as mirror:
        old = Path(name, "old")
        new = Path(name, "new")
        mirror.add_real_programs()
        samples["Installation, CPU seconds"][old].append(install_with_pip(old))
        samples["Installation, CPU seconds"][new].append(install_with_uv(new))
        for title in ["First check"] + ["Second check"] * REPETITIONS:
            for folder in (old, new):
                mirror.sent.clear()
                argv = [folder / "bin/lab", "check", ROOT / "examples/network.yaml", "--versions", "1.31,1.32"]
                elapsed_s, _ = measure(argv, mirror.env | {"LAB_CACHE": f"{folder}/cache"})
                samples[f"{title}, seconds"][folder].append(elapsed_s)
                size = sum(path.stat().st_size for path in mirror.sent)
                samples[f"{title}, MB downloaded"][folder].append(size / 1e6)
    for title, values in samples.items():
        before = statistics.median(values[old])
        after = statistics.median(values[new])
        print(f"| {title} | {before:.1f} | {after:.1f} | {after / before:.2f} |")


if __name__ == "__main__":
    main()
