"""Name the entries of ``manifests/`` that the lab does not read."""

import re
from collections.abc import Collection, Iterator
from pathlib import Path

from lab.core.presence import exists, is_dir
from lab.manifest.read import MANIFEST_SUFFIXES

WHAT_IS_READ = "only cases.toml, its templates, and .yaml, .yml and .json files in manifests/ are"
_IRRELEVANT = re.compile(
    r"(readme|licen[cs]e|notice)(\.\w+)?|.*\.(md|rst)"
    r"|\.git.*|\.(hg|svn|idea|vscode|ds_store|editorconfig|keep)|thumbs\.db|desktop\.ini"
    r"|\.[#_].*|#.*#|.*~|.*\.(bak|orig|old|swp|example)",
    re.IGNORECASE,
)
"""Documentation, the metadata of version control, editors and desktops, and backups."""


def describe_unread(folder: Path, known: Collection[Path]) -> Iterator[str]:
    """Yield a warning for every entry that is not a manifest, irrelevant, or ``known`` to be used or reported."""
    if not is_dir(folder):
        return
    for path in sorted(folder.iterdir()):
        is_hidden = path.name.startswith(".")
        if path in known:
            continue
        if is_dir(path) and not (is_hidden or path.is_symlink()):
            yield from describe_unread(path, known)
        elif reason := _explain(path, known):
            yield f"{path} is not read: {reason}"


def _explain(path: Path, known: Collection[Path]) -> str:
    is_hidden = path.name.startswith(".")
    if _IRRELEVANT.fullmatch(path.name):
        return ""
    if is_dir(path):
        if not any(_may_be_lost(entry, known) for entry in path.rglob("*")):
            return ""
        if not is_hidden:
            return "it is a link to a folder; copy the folder, or link its files"
    if is_hidden:
        return "it is hidden; remove the dot from its name"
    if path.name.lower().endswith(MANIFEST_SUFFIXES):
        # The reader of the manifests reports one that it cannot open.
        return ""
    return WHAT_IS_READ if exists(path) else "it is a broken link"


def _may_be_lost(path: Path, known: Collection[Path]) -> bool:
    is_plain_folder = is_dir(path) and not path.is_symlink()
    return not (is_plain_folder or path in known or _IRRELEVANT.fullmatch(path.name))
