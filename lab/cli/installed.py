"""Installation and bug report hints, based on where the package was installed from."""

import json
import shlex
import shutil
import sys
from importlib.metadata import PackageNotFoundError, distribution
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

NAME = "node-lab"


def format_dask_install_command() -> str:
    origin = _read_origin()
    prefix = "git+" if "vcs_info" in origin else ""
    source = f" @ {prefix}{origin['url']}" if origin else ""
    return f"pipx install --force '{NAME}[dask]{source}'"


def format_program() -> str:
    """Return the command that starts this installation: ``lab``, or its path if the shell would not find it.

    `make run` starts ``.venv/bin/lab`` without activating the environment.
    """
    started = Path(sys.argv[0])
    if started.name not in ("lab", "node-lab"):
        return "lab"
    found = shutil.which(started.name)
    is_on_path = found is not None and Path(found).resolve() == started.resolve()
    return started.name if is_on_path else shlex.quote(sys.argv[0])


def format_bug_notice() -> str:
    origin = _read_origin()
    where = f"at {origin['url']}" if "vcs_info" in origin else f"to the maintainers of {NAME}"
    return f"this is a bug in the lab: please report it, with the output above, {where}"


def find_pip_url() -> str:
    """Return the URL from which another machine can install this commit, without credentials, or an empty string."""
    origin = _read_origin()
    url = urlsplit(origin.get("url", ""))
    if url.scheme != "https":
        return ""
    _, _, host = url.netloc.rpartition("@")
    address = f"https://{host}{url.path}"
    if "vcs_info" in origin:
        return f"git+{address}@{origin['vcs_info']['commit_id']}"
    return address


def _read_origin() -> dict[str, Any]:
    """Read pip's ``direct_url.json``. It is absent if the package came from an index or is not installed."""
    try:
        text = distribution(NAME).read_text("direct_url.json")
    except PackageNotFoundError:
        text = None
    return json.loads(text) if text else {}
