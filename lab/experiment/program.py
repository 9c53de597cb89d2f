"""The program that an experiment runs on its nodes: a Go module or an executable file in its folder."""

import os
from dataclasses import dataclass
from pathlib import Path

from lab.core.model import UsageError, sha256_json
from lab.core.presence import exists, is_dir, is_file
from lab.manifest.read import is_special_file
from lab.nodes.host import compute_sha256


@dataclass(frozen=True, slots=True, kw_only=True)
class Program:
    name: str
    path: Path
    digest: str
    """The SHA-256 of the file, or of all files of the module, because Go can embed any of them."""

    @classmethod
    def find(cls, folder: Path, name: str) -> Program:
        """Locate the program in the experiment's folder, or raise UsageError."""
        path = folder / name
        problem = ""
        # Remote workers receive only the experiment's folder.
        if not path.resolve().is_relative_to(folder.resolve()):
            problem = f"it must be in {folder}"
        elif not exists(path):
            problem = "there is no such file or folder"
        elif is_dir(path) and not exists(path / "go.mod"):
            problem = "the folder has no go.mod; name a Go module or an executable file"
        elif is_special_file(path):
            problem = "it is not a regular file"
        elif is_file(path) and not os.access(path, os.X_OK):
            problem = f"it is not executable: chmod +x {path}"
        if problem:
            raise UsageError(f"node.program: {path}: {problem}")
        return cls(name=name, path=path, digest=_compute_digest(path))

    @property
    def is_module(self) -> bool:
        return is_dir(self.path)

    def require_unchanged(self) -> None:
        """Raise UsageError if the program has been edited or removed since the experiment was loaded."""
        if not exists(self.path) or _compute_digest(self.path) != self.digest:
            raise UsageError(f"node.program: {self.path} has changed since this run started; start the run again")


def _compute_digest(path: Path) -> str:
    if not is_dir(path):
        return compute_sha256(path)
    files = filter(is_file, sorted(path.rglob("*")))
    return sha256_json({file.relative_to(path).as_posix(): compute_sha256(file) for file in files})
