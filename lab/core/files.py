"""Write files so that a full disk or a killed process leaves the previous content, and explain failures."""

import errno
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from lab.core.presence import exists, is_file

_FREE_SPACE = "free disk space and repeat the command"
_CHANGE_PERMISSIONS = "change its permissions, or use another folder"
_ADVICE = {
    errno.ENOSPC: _FREE_SPACE,
    errno.EDQUOT: _FREE_SPACE,
    errno.EACCES: _CHANGE_PERMISSIONS,
    errno.EPERM: _CHANGE_PERMISSIONS,
    errno.EROFS: _CHANGE_PERMISSIONS,
}


@contextmanager
def name_failure(path: Path) -> Iterator[None]:
    """Make an OSError name this path: a failed write names no file, and a temporary one means nothing to users."""
    try:
        yield
    except OSError as error:
        error.filename = str(path)
        del error.filename2
        raise


def write_atomically(path: Path, content: str | bytes) -> None:
    """Replace a file in one step, creating its folder. Text is written as UTF-8 with its line endings unchanged."""
    data = content.encode() if isinstance(content, str) else content
    with name_failure(path):
        if exists(path) and not is_file(path):
            # Such as /dev/stdout.
            path.write_bytes(data)
            return
        target = path.resolve()
        target.parent.mkdir(parents=True, exist_ok=True)
        temporary = target.with_name(f".{target.name}.{os.getpid()}")
        try:
            temporary.write_bytes(data)
            if exists(target):
                shutil.copymode(target, temporary)
            temporary.replace(target)
        finally:
            temporary.unlink(missing_ok=True)


def explain_os_error(error: OSError) -> str:
    """Return one sentence with the file, the cause and, if there is one, the remedy."""
    if error.errno not in _ADVICE:
        return f"system error: {error}"
    subject = error.filename or "system error"
    return f"{subject}: {error.strerror}; {_ADVICE[error.errno]}"
