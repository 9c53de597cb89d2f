"""Write the commands that the advice names. With other versions or gates, they could reverse the verdict."""

import shlex

from labtools.check.verdict import CheckVerdict
from labtools.unjudged.gaps import Gap, Unjudged
from labtools.unjudged.wording import Words, get_words


def write_remedy(part: Unjudged, verdict: CheckVerdict, program: str) -> str:
    """Return what gets a part judged, for the user of a program such as ``lab check``."""
    words = choose_words(part, verdict)
    return f"{words.remedy} {fill_command(words.command, verdict, program)}".rstrip()


def choose_words(part: Unjudged, verdict: CheckVerdict) -> Words:
    """Return the reason and the remedy of a part."""
    words = get_words(part, is_about_pods=False)
    if part.gap is Gap.VALUES_UNUSED and verdict.is_strict:
        # With -f, the other values files of the chart stay unused.
        return words._replace(remedy="leave each out of this check with --exclude, and check it separately:")
    return words


def fill_command(template: str, verdict: CheckVerdict, program: str, file: str = "FILE") -> str:
    """Return a text of :mod:`labtools.unjudged.wording` with the versions and gates of a verdict."""
    cells = [*verdict.versions, *verdict.unanswered]
    versions = dict.fromkeys(cell.version for cell in cells)
    flags = ["--versions", verdict.typed_versions or ",".join(versions)]
    for gate in cells[0].gates:
        if all(gate in cell.gates for cell in cells):
            flags += ["--gate", str(gate)]
    return template.format(program=program, flags=shlex.join(flags), file=shlex.quote(file))
