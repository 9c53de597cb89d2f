"""Render the GitHub Actions workflow of `lab run --github`."""

import shlex
from pathlib import Path
from typing import Any

import yaml

from lab.core.bundled import BUNDLED
from lab.core.model import UsageError
from lab.experiment.model import Experiment
from lab.nodes.local import image, kernel, network
from lab.runner.plan import Plan

GITHUB_RUNNER = "ubuntu-latest"
# Debian 13, whose own Python is too old for the lab.
CONTAINER_IMAGE = "python:3.15-slim-trixie"
ARTIFACTS = "/opt/lab-artifacts"
APT_INSTALL = "apt-get install -y --no-install-recommends"
REQUIRE_SOURCE = ': "${LAB_SOURCE:?set the repository variable LAB_SOURCE to the pip URL of the lab, git+https://...}"'
# pip's RECORD has the hash of every installed file, so the key changes with the recipes.
HASH_RECIPES = "grep -E '^lab/(nodes/local|kubernetes)/' /opt/lab/lib/*/site-packages/node_lab-*/RECORD"


def render_workflow(plan: Plan, experiment: Experiment, source: str) -> str:
    """Return the YAML of a GitHub Actions workflow that runs the plan.

    One job caches the node image and binaries, a matrix job measures each Kubernetes version, and a last job merges the
    results. ``source`` is the URL from which pip installs the lab, or empty if unknown. The repository variable
    LAB_SOURCE overrides that URL.
    """
    if experiment.is_fallback:
        root = _find_repository(Path.cwd())
        folder = Path()
        argument = ""
    else:
        root = _find_repository(experiment.folder.resolve())
        folder = experiment.folder.resolve().relative_to(root)
        argument = f" {shlex.quote(str(folder))}"
    if root == BUNDLED.resolve():
        source = "."
    if source:
        notice = ""
        lab_source = f"${{{{ vars.LAB_SOURCE || '{source}' }}}}"
    else:
        notice = "# Set the repository variable LAB_SOURCE to the lab's pip URL: git+https://...@COMMIT\n"
        lab_source = "${{ vars.LAB_SOURCE }}"
    workflow = {
        "name": "node lab",
        "on": "workflow_dispatch",
        "permissions": {"contents": "read"},
        "env": {"LAB_SOURCE": lab_source},
        "jobs": {
            "prepare": _build_prepare_job(plan),
            "measure": _build_measure_job(plan, argument),
            "join": _build_join_job(folder / "results", argument),
        },
    }
    return notice + yaml.safe_dump(workflow, sort_keys=False, width=300)


def _find_repository(folder: Path) -> Path:
    """Return the root of the Git repository that contains ``folder``.

    If there is no such repository, return the working directory, assuming that the user will create one there.
    """
    for path in (folder, *folder.parents):
        if (path / ".git").exists():
            return path
    root = Path.cwd()
    if not folder.is_relative_to(root):
        raise UsageError(f"--github: {folder} is not in a git repository; move it into the one that runs the workflow")
    return root


def _build_prepare_job(plan: Plan) -> dict[str, Any]:
    versions = ",".join(dict.fromkeys(cell.version for cell in plan.cells))
    fetch = f"lab fetch {versions} --distro {plan.cells[0].distro} --to {ARTIFACTS}"
    tools = image.BUILD_TOOLS | kernel.TOOLS | network.TOOLS
    packages = " ".join(sorted(set(tools.values())))
    compute_hash = f"hash=$({{ echo {fetch}; {HASH_RECIPES}; }} | sha256sum | cut -c1-16)"
    key = "${{ steps.key.outputs.key }}"
    return {
        "runs-on": GITHUB_RUNNER,
        # mmdebstrap must mount /proc in the image: systemd does not support installation without it.
        "container": {"image": CONTAINER_IMAGE, "options": "--privileged"},
        "outputs": {"key": key},
        "steps": [
            *_build_setup_steps(),
            {"id": "key", "run": f'{compute_hash} && echo "key=node-lab-$hash" >>"$GITHUB_OUTPUT"'},
            {"id": "cache", "uses": "actions/cache@v6", "with": {"path": ARTIFACTS, "key": key}},
            {"if": "steps.cache.outputs.cache-hit != 'true'", "run": f"{APT_INSTALL} {packages} && {fetch}"},
        ],
    }


def _build_measure_job(plan: Plan, argument: str) -> dict[str, Any]:
    """Return the matrix job that calls `lab run` once for each combination of Kubernetes version and feature gates.

    ``argument`` is appended to that command. It is a space and the experiment's folder, or empty for the default one.
    """
    cells = [shlex.join(plan.list_arguments(cell)) for cell in plan.cells]
    index = "${{ strategy.job-index }}"
    return {
        "runs-on": GITHUB_RUNNER,
        "container": CONTAINER_IMAGE,
        "needs": "prepare",
        "strategy": {"fail-fast": False, "matrix": {"cell": cells}},
        "steps": [
            *_build_setup_steps(),
            {
                "uses": "actions/cache/restore@v6",
                "with": {"path": ARTIFACTS, "key": "${{ needs.prepare.outputs.key }}", "fail-on-cache-miss": True},
            },
            {
                "run": f"lab run{argument} ${{{{ matrix.cell }}}} --provider local --results /tmp/cells/{index}",
                "env": {"LAB_ARTIFACTS": ARTIFACTS},
            },
            {
                "if": "always()",
                "uses": "actions/upload-artifact@v7",
                "with": {"name": f"cell-{index}", "path": "/tmp/cells"},
            },
        ],
    }


def _build_join_job(results: Path, argument: str) -> dict[str, Any]:
    summary = shlex.quote(str(results / "summary.md"))
    return {
        "runs-on": GITHUB_RUNNER,
        "container": CONTAINER_IMAGE,
        "needs": "measure",
        "if": "always() && needs.measure.result != 'skipped'",
        "steps": [
            *_build_setup_steps(),
            {
                "uses": "actions/download-artifact@v8",
                "with": {"pattern": "cell-*", "path": "/tmp/cells", "merge-multiple": True},
            },
            {"run": f"printf -- '--add %s\\n' /tmp/cells/* | xargs lab summary{argument}"},
            {"run": f'cat {summary} >>"$GITHUB_STEP_SUMMARY"'},
            {
                "if": "always()",
                "uses": "actions/upload-artifact@v7",
                # Without the .gitignore of each attempt, Git could take only a part of an attempt.
                "with": {"name": "results", "path": str(results), "include-hidden-files": True},
            },
        ],
    }


def _build_setup_steps() -> list[dict[str, Any]]:
    return [
        {"run": REQUIRE_SOURCE},
        # The cache action includes the compression tool in its key, so every job has the same one.
        {"run": f"apt-get update && {APT_INSTALL} ca-certificates git zstd"},
        # The checkout is not owned by the container's user.
        {"run": 'git config --global --add safe.directory "*"'},
        {"uses": "actions/checkout@v7", "with": {"fetch-depth": 0}},
        {"run": 'python3 -m venv /opt/lab && echo /opt/lab/bin >>"$GITHUB_PATH"'},
        {"run": 'pip install "$LAB_SOURCE"'},
    ]
