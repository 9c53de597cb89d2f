"""Check the limits that `--find-limit` recommends for real programs: `limits.py FOLDER [PROGRAM ...]`.

All programs are searched together. Then each runs on a new node under its limit, and on another under a third less.
The exit code is 1 if a program has no limit, does not survive it, or survives the lower one.
Run it as root, with javac, Go, gcc, and the .NET SDK in DOTNET_ROOT. The image and the results stay in FOLDER.
"""

import hashlib
import io
import json
import math
import os
import shutil
import subprocess
import sys
import tarfile
from pathlib import Path

from guests import PROGRAMS, build_root
from tabulate import tabulate

from lab.core.model import Raw
from lab.results.store import read_text
from labtools.tryout.limits.choice import find_need
from labtools.tryout.limits.narration import describe_trial
from labtools.tryout.limits.search import Search
from labtools.tryout.limits.state import SearchStatus
from labtools.tryout.limits.trials import Target, read_trial
from labtools.tryout.rounds import parse_round

IMAGE = "lab.local/programs:1"
WRITTEN_MIB = {
    "valkey": 256,
    "postgresql": 256,
    "jvm": 256,
    "nodejs": 256,
    "python": 256,
    "go": 256,
    "stress-memory": 256,
    "stress-files": 128,
    "dotnet": 128,
    "sqlite": 32,
}
SERVERS_MIB = {"pgbench": 128}
"""These do not complete, so they run only when they are named."""
UNUSED = ("usr/share/doc", "usr/share/locale", "usr/share/man", "var/lib/apt", "var/lib/dpkg", "dev")


def build_image(folder: Path) -> Path:
    """Return a Docker archive with one layer: the root file system of the guests, and .NET."""
    root = build_root(folder)
    dotnet = folder / "dotnet"
    _build_dotnet(Path(os.environ["DOTNET_ROOT"]), dotnet)
    layer = folder / "layer.tar"
    excluded = [f"--exclude=./{path}" for path in UNUSED]
    subprocess.run(
        ["tar", "--numeric-owner", "-cf", layer, *excluded, "-C", root, ".", "-C", folder, "dotnet"], check=True
    )
    with layer.open("rb") as file:
        digest = hashlib.file_digest(file, "sha256").hexdigest()
    config = {
        "architecture": "amd64",
        "os": "linux",
        "config": {"Env": ["PATH=/usr/sbin:/usr/bin"]},
        "rootfs": {"type": "layers", "diff_ids": [f"sha256:{digest}"]},
    }
    manifest = [{"Config": "config.json", "RepoTags": [IMAGE], "Layers": [layer.name]}]
    archive = folder / "programs.tar"
    with tarfile.open(archive, "w") as output:
        output.add(layer, layer.name)
        for name, document in {"config.json": config, "manifest.json": manifest}.items():
            data = json.dumps(document).encode()
            entry = tarfile.TarInfo(name)
            entry.size = len(data)
            output.addfile(entry, io.BytesIO(data))
    layer.unlink()
    return archive


def _build_dotnet(sdk: Path, target: Path) -> None:
    """Copy the runtime, and call the compiler directly, because a project would restore packages."""
    for name in ("host", "shared"):
        shutil.copytree(sdk / name, target / name, dirs_exist_ok=True)
    shutil.copy(sdk / "dotnet", target)
    compiler = max(sdk.glob("sdk/*/Roslyn/bincore/csc.dll"))
    references = [f"-r:{path}" for path in sdk.glob("packs/Microsoft.NETCore.App.Ref/*/ref/*/*.dll")]
    argv = [sdk / "dotnet", compiler, "-nologo", f"-out:{target / 'Cache.dll'}", *references, PROGRAMS / "Cache.cs"]
    subprocess.run(argv, check=True)
    version = max(sdk.glob("shared/Microsoft.NETCore.App/*")).name
    options = {"runtimeOptions": {"framework": {"name": "Microsoft.NETCore.App", "version": version}}}
    (target / "Cache.runtimeconfig.json").write_text(json.dumps(options))


def run_lab(folder: Path, archive: Path, limits_mib: dict[str, int], *flags: str) -> Raw:
    """Run the programs under these limits on a new node, and return the raw output."""
    pods = []
    for program, limit_mib in limits_mib.items():
        container = {
            "name": "app",
            "image": IMAGE,
            "command": ["sh", f"/programs/{program}.sh"],
            "resources": {"limits": {"memory": f"{limit_mib}Mi"}},
        }
        spec = {"restartPolicy": "Never", "terminationGracePeriodSeconds": 0, "containers": [container]}
        pods.append({"apiVersion": "v1", "kind": "Pod", "metadata": {"name": program}, "spec": spec})
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir()
    manifest = folder / "pods.json"
    manifest.write_text(json.dumps({"apiVersion": "v1", "kind": "List", "items": pods}))
    duration_s = 30 if limits_mib.keys() & SERVERS_MIB.keys() else 400
    argv = [sys.executable, "-m", "lab", "try", manifest, "--real-images", f"--image-archive={IMAGE}={archive}"]
    argv += ["--versions=1.37", "--node-cpus=2", f"--duration={duration_s}", f"--results={folder}", *flags]
    # With this parameter, every JVM sees its limit.
    subprocess.run([*argv, "--kernel-parameter=cgroup_v1_proc=true"], stdout=sys.stderr, check=False)
    return {path.name: read_text(path) for path in folder.glob("**/watch/*/raw/*")}


def check_limits(folder: Path, archive: Path, limits_mib: dict[str, int]) -> dict[str, tuple[bool, str]]:
    """Return for each program whether it survives its limit, and its outcome."""
    watch = parse_round(run_lab(folder, archive, limits_mib))
    results = {}
    for pod in watch.pods:
        trial = read_trial(watch, Target(pod, "app"), has_pod_limit=False)
        results[pod.rpartition("-")[0]] = (trial.outcome.is_survival, describe_trial(trial))
    return results


def main(folder: Path, programs: list[str]) -> int:
    archive = build_image(folder)
    written_mib = {program: (WRITTEN_MIB | SERVERS_MIB)[program] for program in programs}
    search = Search.replay(run_lab(folder / "search", archive, written_mib, "--find-limit"))
    searches = {target.pod.rpartition("-")[0]: item for target, item in search.targets.items()}
    found = {program: int(item.limit_mib) for program, item in searches.items() if item.standing is SearchStatus.FOUND}
    again = check_limits(folder / "again", archive, found)
    lower = check_limits(folder / "lower", archive, {name: math.floor(size * 2 / 3) for name, size in found.items()})
    rows = []
    for program, item in searches.items():
        row = [program, f"{written_mib[program]}Mi: {describe_trial(item.trials[0])}"]
        if program in found:
            need = find_need(item.trials)
            basis = f"{need.basis.name.lower().replace('_', ' ')}, {need.size_mib:.0f} MiB"
            row += [f"{found[program]}Mi", basis, again[program][1], lower[program][1]]
        rows.append(row)
    headers = ["Program", "As written", "Limit", "Margin above", "On a new node", "A third lower"]
    print(tabulate(rows, headers, tablefmt="github", disable_numparse=True))
    print(f"\n{len(search.rounds)} rounds")
    wrong = [program for program in programs if program not in found or not again[program][0] or lower[program][0]]
    return 1 if wrong else 0


if __name__ == "__main__":
    sys.exit(main(Path(sys.argv[1]).absolute(), sys.argv[2:] or list(WRITTEN_MIB)))
