"""Write the commands that the advice names. With other versions or gates, they could reverse the verdict."""

import shlex

from labtools.check.verdict import CheckVerdict
from labtools.unjudged.gaps import Gap
from labtools.unjudged.wording import WORDS


def write_remedy(gap: Gap, verdict: CheckVerdict, program: str) -> str:
    """Return what closes a gap, for the user of a program such as ``lab check``."""
    command = fill_command(WORDS[gap].command, verdict, program)
    return f"{choose_remedy(gap, verdict)} {command}".rstrip()


def choose_remedy(gap: Gap, verdict: CheckVerdict) -> str:
    """Return the words before the command that closes a gap."""
    if gap is Gap.VALUES_UNUSED and verdict.is_strict:
        # With -f, the other values files of the chart stay unused.
        return "leave it out of this check with --exclude, and check it separately:"
    return WORDS[gap].remedy


def fill_command(template: str, verdict: CheckVerdict, program: str, file: str = "FILE") -> str:
    """Return a text of :mod:`labtools.unjudged.wording` with the versions and gates of a verdict."""
    cells = [*verdict.versions, *verdict.unanswered]
    versions = dict.fromkeys(cell.version for cell in cells)
    flags = ["--versions", verdict.typed_versions or ",".join(versions)]
    for gate in cells[0].gates:
        if all(gate in cell.gates for cell in cells):
            flags += ["--gate", str(gate)]
    return template.format(program=program, flags=shlex.join(flags), file=shlex.quote(file))
