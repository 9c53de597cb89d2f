"""Tell whether a user's file is there, and raise OSError if that cannot be known.

The methods of ``Path`` with these names answer False for a file in a folder that the user may not enter. The lab would
then leave out a manifest, a stored result or a node.
"""

import errno
import stat
from pathlib import Path

_ABSENT = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP)


def exists(path: Path) -> bool:
    """Return whether a path leads to anything."""
    return _read_mode(path) != 0


def is_file(path: Path) -> bool:
    """Return whether a path leads to a regular file."""
    return stat.S_ISREG(_read_mode(path))


def is_dir(path: Path) -> bool:
    """Return whether a path leads to a folder."""
    return stat.S_ISDIR(_read_mode(path))


def _read_mode(path: Path) -> int:
    try:
        return path.stat().st_mode
    except OSError as error:
        if error.errno not in _ABSENT:
            raise
    except ValueError:
        # No file has a null byte in its name.
        pass
    return 0
