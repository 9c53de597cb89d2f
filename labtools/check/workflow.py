"""The steps of `lab check`."""

from collections.abc import Sequence
from functools import partial

from lab.core.model import Cell
from labtools.check.servers import Servers
from labtools.check.verdict import CheckVerdict
from labtools.reader.file_parts import read_parts
from labtools.reader.walk import InputReader, InputSelection


def check(selection: InputSelection, cells: Sequence[Cell], servers: Servers, *, allows_unjudged: bool) -> CheckVerdict:
    """Return the verdict of each version's API server on the input. The newest kubectl builds kustomizations."""
    source = read_parts(InputReader(selection, partial(servers.find_kubectl, cells)))
    verdict = CheckVerdict.reach(cells, servers.ask(cells, source), allows_unjudged=allows_unjudged)
    verdict.require_objects(selection.listing.name, selection.namespace)
    return verdict
