"""Run the commands of the upgrade guide in a shell."""

import os
import re
import subprocess

from tests.conftest import ROOT

ENVIRONMENT = {
    "PATH": os.environ["PATH"],
    "GIT_CONFIG_NOSYSTEM": "1",
    **{f"GIT_{role}_NAME": "T" for role in ("AUTHOR", "COMMITTER")},
    **{f"GIT_{role}_EMAIL": "t@example.org" for role in ("AUTHOR", "COMMITTER")},
}
COMMIT = "git add -A && git commit -qm 'My run'"


def run_shell(script, folder):
    result = subprocess.run(["sh", "-ec", script], cwd=folder, env=ENVIRONMENT, capture_output=True, text=True)
    assert result.returncode == 0, result.stdout + result.stderr
    return result.stdout


def read_command():
    page = (ROOT / "docs/how-to/upgrade.md").read_text()
    return re.search(r"```sh\n(.*?)```", page, re.DOTALL)[1]


def read_files(folder):
    return {path.relative_to(folder): path.read_bytes() for path in folder.rglob("*") if path.is_file()}
