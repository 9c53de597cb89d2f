"""Make the arguments of ``-f`` readable by several runs of helm, even if they are pipes."""

import os
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import NamedTuple

from lab.core.model import UsageError
from lab.core.signals import scratch_directory
from lab.core.texts import read_text


class ValuesFile(NamedTuple):
    """The ``name`` that the user gave, and the ``path`` from which helm can read it."""

    name: str
    path: str


@contextmanager
def open_values(arguments: Sequence[str], manifests: Sequence[str] = ()) -> Iterator[list[ValuesFile]]:
    """Yield the values files. Each stream is read once, into a private file that is removed afterwards."""
    if "-" in arguments and "-" in manifests:
        raise UsageError("standard input cannot have both manifests and values: pass one of them as a file")
    names = [name for argument in arguments for name in _split(argument)]
    streams = [name for name in dict.fromkeys(names) if _is_stream(name)]
    copies = {}
    with ExitStack() as stack:
        if streams:
            folder = stack.enter_context(scratch_directory("lab-values-"))
            for number, name in enumerate(streams):
                copies[name] = os.path.join(folder, f"{number}.yaml")
                Path(copies[name]).write_text(_read_stream(name), encoding="utf-8")
        yield [ValuesFile(name, copies.get(name, name)) for name in names]


def _split(argument: str) -> list[str]:
    """Return the files of an argument. Helm takes a list with commas."""
    return [argument] if '"' in argument else argument.split(",")


def _is_stream(name: str) -> bool:
    """Return whether a file can be read only once, or only by this process, even if it is redirected from a file."""
    if name == "-":
        return True
    if name == os.devnull or not os.path.exists(name) or os.path.isdir(name):
        return False
    return not os.path.isfile(name) or name.startswith(("/dev/stdin", "/dev/fd/", "/proc/self/"))


def _read_stream(name: str) -> str:
    text = read_text(name)
    if not text.strip():
        raise UsageError(f"-f {name}: it is empty; did the previous command fail?")
    return text
