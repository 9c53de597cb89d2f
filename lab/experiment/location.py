"""Find the folder of the experiment that the user means."""

import os
import shlex
from collections.abc import Sequence
from pathlib import Path

from lab.core.model import UsageError
from lab.core.presence import exists, is_dir


def find_folder(path: Path | None, versions: Sequence[str] = ()) -> Path | None:
    """Return ``path``, else the working directory or the parent that has a CLAIM.md, else None.

    ``versions`` are those that the user has asked for, which an error repeats in the command that it suggests.
    """
    if path and exists(path) and not is_dir(path):
        raise UsageError(f"{path} is a file, not the folder of an experiment. {_advise_on_file(path, versions)}")
    if path and not is_dir(path):
        raise UsageError(
            f"folder {path} does not exist. Name the folder of an experiment. Any other value follows its option, "
            "and a list has commas and no spaces, as in --versions 1.36,1.37"
        )
    candidates = [path] if path else [Path.cwd(), *Path.cwd().parents]
    for folder in candidates:
        if exists(folder / "CLAIM.md"):
            return folder
    if path:
        raise UsageError(f"{path} is not an experiment: it has no CLAIM.md. Use `lab new FOLDER` or `lab try POD.yaml`")
    return None


def _advise_on_file(file: Path, versions: Sequence[str]) -> str:
    if folder := _find_owner(file):
        return f"Name its folder instead: {shlex.quote(str(folder))}"
    if file.suffix.lower() not in (".yaml", ".yml", ".json"):
        return "Name a folder that has a CLAIM.md, or see --help for the options that take a file"
    command = ["lab", "try", str(file)]
    if versions:
        command += ["--versions", ",".join(versions)]
    return f"To measure the pods of a manifest, run:\n  {shlex.join(command)}"


def _find_owner(file: Path) -> Path | None:
    """Return the experiment that has this file among its claims, manifests or results."""
    absolute = Path(os.path.abspath(file))
    for entry in (absolute, *absolute.parents):
        if entry.name in ("CLAIM.md", "manifests", "results") and exists(entry.parent / "CLAIM.md"):
            return entry.parent if file.is_absolute() else Path(os.path.relpath(entry.parent))
    return None
