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
    """A program, with its name from ``[node]`` and its location."""

    name: str
    path: Path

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
        return cls(name=name, path=path)

    @property
    def is_module(self) -> bool:
        """Whether the program is a Go module, which must be built."""
        return is_dir(self.path)

    def digest(self) -> str:
        """Return the SHA-256 of the file, or of all files of the module, because Go can embed any of them."""
        if not self.is_module:
            return compute_sha256(self.path)
        checksums = {}
        for path in sorted(self.path.rglob("*")):
            if is_file(path):
                name = path.relative_to(self.path).as_posix()
                checksums[name] = compute_sha256(path)
        return sha256_json(checksums)
