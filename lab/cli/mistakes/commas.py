"""Recognize a list that was typed with spaces, and two arguments that were typed as a list."""

import os
import re
from collections.abc import Collection, Sequence

lazy from lab.stages import by_name

_VERSION = re.compile(r"v?\d+\.\d+(\.\d+)?([-+][\w.+-]+)?")
_RANGE = re.compile(r"^(v?\d[\w.+-]*\d)\.{2,3}(v?\d[\w.+-]*)$")


def is_version(text: str) -> bool:
    """Return whether a text has the form of a version, such as ``1.37`` or ``v1.37.1+k3s1``."""
    return _VERSION.fullmatch(text) is not None


def _is_stage(text: str) -> bool:
    return text in by_name


_LISTS = {"--versions": is_version, "--path": is_version, "--stages": _is_stage, "--stage": _is_stage}
"""The options that take a list, and the test for an item."""


def join_lists(arguments: Sequence[str], options: Collection[str]) -> list[str]:
    """Return the arguments with commas between the items of each list. ``options`` are those of the subcommand.

    >>> join_lists(["--versions", "1.34,", "1.36", "1.37", "my-question"], ["--versions"])
    ['--versions', '1.34,1.36,1.37', 'my-question']
    """
    joined: list[str] = []
    for argument in arguments:
        option = _find_open_list(joined)
        if option in options and _continues_list(argument, option):
            joined[-1] = f"{joined[-1].rstrip(',')},{argument.strip(',')}".rstrip(",")
        else:
            joined.append(argument)
    return joined


def _find_open_list(arguments: Sequence[str]) -> str:
    """Return the option whose list is the last of these arguments, or an empty string."""
    last = arguments[-1] if arguments else ""
    for option in _LISTS:
        is_value = arguments[-2:-1] == [option] and not last.startswith("-")
        if is_value or last.startswith(f"{option}="):
            return option
    return ""


def _continues_list(argument: str, option: str) -> bool:
    """An experiment or a manifest may have the name of a stage or of a version."""
    if not argument or argument.startswith("-") or os.path.lexists(argument):
        return False
    return all(_LISTS[option](item) for item in argument.split(",") if item)


def split_versions(arguments: Sequence[str]) -> list[str]:
    """Return the arguments of `lab diff`, with the two versions apart if they were typed as for `lab run` or Git.

    >>> split_versions(["--versions", "1.36,1.37", "--json"])
    ['1.36', '1.37', '--json']
    >>> split_versions(["1.36..1.37"])
    ['1.36', '1.37']
    """
    joined = join_lists([_RANGE.sub(r"\1,\2", argument) for argument in arguments], ["--versions"])
    values = [argument.removeprefix("--versions=") for argument in joined]
    lists = [value for value in values if _continues_list(value, "--versions")]
    if not any("," in value for value in lists):
        return list(arguments)
    versions = [version for version in ",".join(lists).split(",") if version]
    others = [value for value in values if value not in (*lists, "--versions")]
    # Of a longer list, the last step is the likeliest question.
    return [*versions[-2:], *others]
