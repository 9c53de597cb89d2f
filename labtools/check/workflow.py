"""The steps of `lab check`."""

from collections.abc import Sequence
from functools import partial

from lab.core.model import Cell
from labtools.check.servers import Servers
from labtools.check.verdict import CheckVerdict
from labtools.reader.kept import keep_parts
from labtools.reader.stream import read_parts
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.printing import note_reserved_values


def check(selection: InputSelection, cells: Sequence[Cell], servers: Servers, *, allows_unjudged: bool) -> CheckVerdict:
    """Return the verdict of each version's API server on the input. The newest kubectl builds kustomizations."""
    reader = InputReader(selection, partial(servers.find_kubectl, cells))
    source = keep_parts(reader, read_parts(reader, builds_bases=True))
    note_reserved_values(reader.charts.reserved_values)
    verdict = CheckVerdict.reach(cells, servers.ask(cells, source), allows_unjudged=allows_unjudged)
    verdict.require_objects(selection.listing.name, selection.namespace)
    return verdict
