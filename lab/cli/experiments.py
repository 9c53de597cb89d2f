"""The program behind `make experiments`. Its arguments are versions or folders of binaries."""

import sys
import traceback
from collections.abc import Sequence
from pathlib import Path

from lab.cli.options.providers import NodeFlags
from lab.cli.options.run import Flags
from lab.cli.run.planning import make_plan
from lab.cli.setup import get_artifacts, open_releases, warn_about_real_images
from lab.core import model
from lab.core.model import Interrupted, LabError, UsageError
from lab.release_check.check import check_jobs
from lab.release_check.jobs import plan_jobs
from lab.runner.lab import Lab
from lab.runner.plan import Plan
from lab.terminal import console


def main(arguments: Sequence[str]) -> int:
    """Return the most severe exit code of all runs, with the meanings of `lab run`."""
    try:
        texts = " ".join(arguments).replace(",", " ").split()
        versions = _resolve_versions(texts)
        console.say("reading the experiments and their stored results")
        jobs, skipped = plan_jobs(versions, plan_run)
        if any(job.lab.experiment.node.real_images for job in jobs):
            warn_about_real_images(get_artifacts())
        return check_jobs(jobs, skipped)
    except (LabError, OSError) as error:
        return console.print_failure(error)
    except Interrupted as error:
        console.print_error(f"{error}; the same command continues with what is missing")
        return error.exit_code
    except KeyboardInterrupt:
        return model.EXIT_INTERRUPTED
    except Exception:
        # Python's own exit code would mean that a claim is falsified.
        console.print_error(traceback.format_exc())
        return model.EXIT_BUG


def plan_run(folder: Path, version: str) -> tuple[Plan, Lab]:
    """Return the plan of `lab run FOLDER --versions VERSION --provider local`."""
    nodes = NodeFlags(provider="local", given={})
    return make_plan(Flags(folder=folder, versions=[version], artifacts=get_artifacts(), nodes=nodes), warns=False)


def _resolve_versions(texts: Sequence[str]) -> list[str]:
    """Look up each minor version once. A folder stays as it is, because each run registers it."""
    if not texts:
        raise UsageError("no version given; for example: make experiments VERSIONS=v1.37.1")
    releases = open_releases()
    resolved = {releases.version(text): text for text in texts}
    return [text if "/" in text else version for version, text in resolved.items()]


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
