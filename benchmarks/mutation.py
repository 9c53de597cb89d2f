"""Mutation-test the code that decides a verdict, and print the table of mutation.md.

Usage: mutation.py [AREA | MODULE]...    for example `timeline` or `lab.claims.operands`; all areas by default

The changes that no test noticed are written to build/mutation/AREA/survivors.diff.
"""

import ast
import difflib
import json
import os
import re
import shutil
import subprocess
import sys
from fnmatch import fnmatch
from pathlib import Path

ROOT = Path(__file__).resolve().parent.parent
# For each area: its modules with the functions to mutate, and the tests to run. `ǁ` is mutmut's separator for methods.
AREAS = {
    "claims": (
        {
            f"lab.claims.{name}": ["*"]
            for name in ("judge", "checks", "language", "expressions", "operands", "hidden", "history", "ranges")
        },
        ["tests/claims"],
    ),
    "stamps": (
        {
            **{f"lab.results.identity.{name}": ["*"] for name in ("compare", "stored")},
            "lab.results.earlier.revisions": ["*"],
            "lab.results.reading": ["*"],
            "lab.core.model": ["Stampǁ*", "Environmentǁ*", "_is_same_input", "canonical_json", "sha256_*"],
            "lab.stages.common.contract": ["Stageǁ*"],
            "lab.stages.common.pod_use": ["StagePodsǁ*"],
            "lab.runner.lab": ["Labǁcompute_stamp", "Labǁidentify_plan", "Labǁfetch_images"],
            "lab.runner.schedule": ["assess_*", "list_reusable", "find_current"],
            "lab.results.standing": ["assess"],
            "lab.results.tables": ["form_groups", "_count_current", "_split_by_release"],
        },
        ["tests/results", "tests/core/test_model.py"],
    ),
    "choice": (
        {
            **{f"lab.results.{name}": ["*"] for name in ("choice", "grid", "reference", "importing", "pool", "blame")},
            "lab.report.counterexamples": ["*"],
        },
        [
            "tests/results/test_choice.py",
            "tests/results/test_grid.py",
            "tests/results/test_identity.py",
            "tests/results/test_blame.py",
            "tests/cli/run/test_repeated_attempts.py",
        ],
    ),
    "responses": (
        {f"lab.responses.{name}": ["*"] for name in ("differences", "noise", "outcomes", "paths")},
        ["tests/responses"],
    ),
    "gate": (
        {
            **{f"labtools.check.{name}": ["*"] for name in ("pairing", "results", "comparing", "verdict")},
            "labtools.unjudged.gaps": ["*"],
            "labtools.reader.parts": ["*"],
            "labtools.tryout.strict": ["*"],
        },
        [
            "tests/labtools/check/test_reading.py",
            "tests/labtools/check/test_verdict.py",
            "tests/labtools/tryout/output/test_pod_changes.py",
        ],
    ),
    "reader": (
        {
            **{f"labtools.reader.{name}_parts": ["*"] for name in ("build", "chart")},
            **{f"labtools.reader.{name}": ["*"] for name in ("chart_files", "charts", "listing", "objects", "values")},
            **{f"labtools.reader.{name}": ["*"] for name in ("stream", "kept", "chart_gaps")},
            "labtools.gitops.helmfiles": ["*"],
        },
        ["tests/labtools/reader", "tests/labtools/check/test_reading.py", "tests/labtools/check/test_verdict.py"],
    ),
    "reproduction": ({"lab.report.article.reproduction": ["*"]}, ["tests/report/article/test_reproduction.py"]),
    "outcome": (
        {"lab.workload_stages.watch.outcome": ["*"]},
        ["tests/workload_stages/watch/test_outcome.py", "tests/labtools/tryout/test_outcomes.py"],
    ),
    "starvation": (
        {"lab.parsers.starvation": ["*"]},
        ["tests/parsers/test_starvation.py", "tests/parsers/test_stolen_machine.py"],
    ),
    "cpu-stage": ({f"lab.stages.cpu.{name}": ["*"] for name in ("stage", "observation")}, ["tests/stages/cpu"]),
    "cpu-windows": (
        {
            "lab.stages.cpu.window": ["*"],
            "lab.stages.common.other_work.contention": ["compute_*", "_compute_*", "is_too_busy", "find_load_problems"],
            "lab.parsers.cpu_times": ["*"],
        },
        ["tests/stages/cpu"],
    ),
    "eviction-repetitions": ({"lab.stages.eviction.repetition": ["*"]}, ["tests/stages/eviction"]),
    "admission": (
        {f"lab.{name}": ["*"] for name in ("preparation.submission.admission", "stages.common.admissions.records")},
        ["tests/preparation/submission", "tests/stages/common"],
    ),
    "timeline": (
        {"lab.workload_stages.pod_history.timeline": ["*"]},
        ["tests/workload_stages/pod_history", "tests/workload_stages/steps"],
    ),
    "absences": (
        {"lab.claims.named_pods": ["*"], "lab.claims.absent_pods": ["*"], "lab.workload_stages.steps.absences": ["*"]},
        ["tests/claims/test_named_pods.py"],
    ),
    "stand-ins": (
        {
            **{f"lab.claims.stand_ins.{name}": ["*"] for name in ("doubts", "sources", "room", "webhooks")},
            **{f"lab.claims.stand_ins.{name}": ["*"] for name in ("workloads", "workload_fields", "kubelet_settings")},
            **{f"lab.claims.stand_ins.{name}": ["*"] for name in ("demands", "budgets", "volume_claims")},
            **{f"lab.claims.stand_ins.{name}": ["*"] for name in ("replica_usage", "shared_volumes")},
            "lab.claims.walk": ["*"],
            "lab.experiment.substitution.edited": ["*"],
            "lab.experiment.substitution.records": ["*"],
        },
        [
            "tests/claims/stand_ins",
            "tests/claims/test_reads.py",
            "tests/experiment/test_substitution_records.py",
        ],
    ),
    "limits": (
        {f"labtools.tryout.limits.{name}": ["*"] for name in ("bounds", "choice", "search", "sharing", "trials")},
        ["tests/labtools/tryout/limits"],
    ),
    "masking": (
        {
            "lab.core.masks": ["*"],
            "lab.core.partial_text": ["*"],
            "lab.preparation.masks.escapes": ["*"],
            "lab.preparation.masks.masking": ["*"],
            "lab.preparation.masks.secrets": ["*"],
            "lab.results.earlier.old_rules": ["*"],
            "lab.preparation.masks.masked_output": ["*"],
        },
        [
            "tests/claims/test_hidden.py",
            "tests/preparation/masks/test_masking.py",
            "tests/preparation/masks/test_masked_output.py",
        ],
    ),
}
PROPERTY = re.compile(r"^    @property\n(    def (\w+).*\n(?:\n*        .*\n)+)", re.MULTILINE)
CACHE = re.compile(r"^@functools\.(lru_)?cache.*\n", re.MULTILINE)


def locate_module(module):
    return module.replace(".", "/") + ".py"


def prepare(work, area, paths, tests):
    """Copy the project to `work`, and configure mutmut for one area."""
    shutil.rmtree(work, ignore_errors=True)
    for package in ("lab", "labtools"):
        shutil.copytree(ROOT / package, work / package)
    (work / "tests").symlink_to(ROOT / "tests")
    (work / "mutants").mkdir()
    for name in ("CLAIM.md", "docs", "experiments", "manifests", "node-scripts", "results"):
        (work / "mutants" / name).symlink_to(ROOT / name)
    modules, _ = AREAS[area]
    for path in map(locate_module, modules):
        # mutmut skips decorated functions, and a cache would answer in place of a mutant, even one of another module.
        source = CACHE.sub("", (ROOT / path).read_text())
        (work / path).write_text(PROPERTY.sub(r"\1    \2 = property(\2)\n", source))
    table = f"[tool.mutmut]\nonly_mutate = {paths}\npytest_add_cli_args_test_selection = {tests}\n"
    (work / "pyproject.toml").write_text((ROOT / "pyproject.toml").read_text().replace("[tool.mutmut]\n", table))


def format_diffs(path, mutants):
    functions = {node.name: node for node in ast.walk(ast.parse(path.read_text())) if isinstance(node, ast.FunctionDef)}
    for mutant in mutants:
        name = mutant.rpartition(".")[2]
        bodies = [ast.unparse(functions[key]).replace(key, "", 1) for key in (re.sub(r"\d+$", "orig", name), name)]
        lines = difflib.unified_diff(*map(str.splitlines, bodies), n=0)
        yield "\n".join([f"# {mutant}", *(line for line in list(lines)[2:] if line[0] != "@"), ""])


def measure(area, modules, tests):
    """Return the numbers of mutants and of survivors."""
    work = ROOT / "build" / "mutation" / area
    paths = [locate_module(module) for module in modules]
    patterns = [f"{module}.x?{name}__mutmut_*" for module, names in modules.items() for name in names]
    prepare(work, area, paths, tests)
    with (work / "mutmut.log").open("w") as log:
        command = [
            "nice",
            Path(sys.executable).with_name("mutmut"),
            "run",
            f"--max-children={os.cpu_count()}",
            *patterns,
        ]
        if subprocess.run(command, cwd=work, stdout=log, stderr=log).returncode:
            sys.exit(f"mutmut failed: see {log.name}")
    measured = []
    diffs = []
    for path in paths:
        codes = json.loads((work / "mutants" / f"{path}.meta").read_text())["exit_code_by_key"]
        mutants = [name for name in codes if any(fnmatch(name, pattern) for pattern in patterns)]
        if any(codes[name] is None for name in mutants):
            sys.exit(f"mutmut was interrupted: see {log.name}")
        measured += mutants
        # Killed means that a test failed (1) or ran into the time limit (SIGXCPU).
        diffs += format_diffs(work / "mutants" / path, [name for name in mutants if codes[name] not in (1, -24)])
    if stale := [pattern for pattern in patterns if not any(fnmatch(name, pattern) for name in measured)]:
        sys.exit(f"no mutant matches {', '.join(stale)}: update AREAS")
    (work / "survivors.diff").write_text("".join(diffs))
    return len(measured), len(diffs)


def main(names):
    if set(names) - {name for area, (modules, _) in AREAS.items() for name in (area, *modules)}:
        sys.exit(f"{__doc__}\nAreas: {', '.join(AREAS)}")
    print("| Area | Mutants | Killed | Survived | Score |\n|---|--:|--:|--:|--:|", flush=True)
    for area, (modules, tests) in AREAS.items():
        if selected := {module: modules[module] for module in modules if not names or {area, module} & set(names)}:
            total, survived = measure(area, selected, tests)
            print(f"| {area} | {total} | {total - survived} | {survived} | {1 - survived / total:.1%} |", flush=True)


if __name__ == "__main__":
    main(sys.argv[1:])
