"""Small real git repositories."""

import os
import shutil
import subprocess
from pathlib import Path

import pytest


class Repository:
    """A git repository with commits at given Unix times."""

    def __init__(self, folder: Path) -> None:
        self.folder = folder
        self.path = folder / "CLAIM.md"

    def git(self, *arguments, unix=0):
        identity = {
            f"GIT_{role}_{field}": value
            for role in ("AUTHOR", "COMMITTER")
            for field, value in (("NAME", "T"), ("EMAIL", "t@example.org"), ("DATE", f"@{unix} +0000"))
        }
        subprocess.run(
            ["git", *arguments],
            cwd=self.folder,
            env={"PATH": os.environ["PATH"], "GIT_CONFIG_NOSYSTEM": "1", **identity},
            check=True,
            capture_output=True,
            timeout=120,
        )

    def commit(self, text, unix, file="CLAIM.md"):
        (self.folder / file).write_text(text, encoding="utf-8")
        self.git("add", "--force", file)
        self.git("commit", "-q", "-m", "x", unix=unix)

    def squash(self, unix):
        """Replace the history, if any, with one commit of everything."""
        shutil.rmtree(self.folder / ".git", ignore_errors=True)
        self.git("init", "-q", "-b", "main")
        self.git("add", "-A")
        self.git("commit", "-qm", "x", unix=unix)


@pytest.fixture
def repository(tmp_path, monkeypatch):
    # A hook that runs these tests has variables of its own repository in its environment.
    for name in list(os.environ):
        if name.startswith("GIT_"):
            monkeypatch.delenv(name)
    monkeypatch.setenv("GIT_CONFIG_GLOBAL", os.devnull)
    monkeypatch.setenv("GIT_CONFIG_NOSYSTEM", "1")
    monkeypatch.setenv("GIT_CEILING_DIRECTORIES", str(tmp_path.parent))
    repo = Repository(tmp_path)
    repo.git("init", "-q", "-b", "main")
    return repo
