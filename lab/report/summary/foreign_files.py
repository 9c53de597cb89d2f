"""Keep a user's file that has the name of a report, such as a hand-written ``results/summary.md``."""

import hashlib
from collections.abc import Callable
from pathlib import Path

from lab.core.presence import is_file
from lab.core.texts import read_if_possible


def move_aside(path: Path, is_generated: Callable[[str], bool], warn: Callable[[str], None]) -> None:
    """Rename a file unless the lab wrote its text: ``summary.md`` becomes, for example, ``summary.kept-7c1e09ab.md``.

    The new name has a digest of the content, so it cannot be that of a file with other content.
    """
    if not is_file(path) or is_generated(read_if_possible(str(path))):
        return
    content = path.read_bytes()
    if not content:
        return
    digest = hashlib.sha256(content).hexdigest()[:8]
    kept = path.replace(path.with_stem(f"{path.stem}.kept-{digest}"))
    warn(f"{path} has content that the lab did not write, so it is kept as {kept.name}")
