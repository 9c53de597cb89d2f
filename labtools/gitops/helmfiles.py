"""Recognize the files in which helmfile declares releases. The lab names them, and does not render them."""

import os
import re

HELMFILE = "helmfile"
_DEFAULT_PATH = re.compile(r"/helmfile(?:\.d/[^/]+)?\.ya?ml(?:\.gotmpl)?$")
_SUFFIXES = (".yaml", ".yml", ".gotmpl")
_RELEASES = re.compile(r"^releases:", re.MULTILINE)


def has_helmfile_name(path: str) -> bool:
    """Return whether helmfile reads a file by default."""
    return _DEFAULT_PATH.search(os.path.abspath(path)) is not None


def is_helmfile(path: str, text: str) -> bool:
    """Return whether a file has a default name, or lists releases with charts. It can be a template."""
    if has_helmfile_name(path):
        return True
    return path.endswith(_SUFFIXES) and "chart:" in text and _RELEASES.search(text) is not None
