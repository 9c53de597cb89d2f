"""Get the answers of each version from an API server that runs alone on this machine."""

import os
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from itertools import batched
from pathlib import Path

from lab.core.model import Cell, NodeError
from lab.core.signals import interrupt_on_signal, wait_for_result
from lab.core.version import rank_version
from lab.kubernetes.binaries.releases import ETCD, KNOWN, Binaries, Releases
from lab.kubernetes.features.gates import check_gates_exist
from lab.kubernetes.upstream import api_server
from lab.kubernetes.upstream.distribution import make_gate_lister
from lab.terminal import console
from labtools.check.discovery import Discovery
from labtools.check.planning import Questions, plan_questions
from labtools.check.rendering import render_charts
from labtools.check.results import Exchange
from labtools.check.submitting import submit
from labtools.reader.kept import InputParts


@dataclass(frozen=True, slots=True, kw_only=True)
class Servers:
    """Where the binaries come from, and where the servers keep their files."""

    releases: Releases
    cache: Path
    _binaries: dict[Cell, Binaries | None] = field(default_factory=dict)

    def find_kubectl(self, cells: Sequence[Cell]) -> str:
        """Return the kubectl of the newest version that can be had, or raise NodeError."""
        for cell in sorted(cells, key=lambda cell: rank_version(cell.version), reverse=True):
            if binaries := self._fetch(cell, cells):
                return str(binaries["kubectl"])
        raise NodeError("no API server can be started; see the errors above")

    def _fetch(self, cell: Cell, cells: Sequence[Cell]) -> Binaries | None:
        """Return the binaries of a version, or None after a failure, which is reported once."""
        if cell not in self._binaries:
            self._binaries[cell] = None
            with _report_failure(cell):
                binaries = self.releases.get_api_server(cell.version)
                self.releases.get(ETCD, KNOWN["etcd"])
                list_known = make_gate_lister(binaries, cell, api_server.GATE_PROGRAMS)
                check_gates_exist(cell, list_known, lambda name: self._find_earlier_gate(name, cell, cells))
                self._binaries[cell] = binaries
        return self._binaries[cell]

    def _find_earlier_gate(self, name: str, cell: Cell, cells: Sequence[Cell]) -> str:
        """Return one of the earlier versions of the check whose API server has a feature gate."""
        for other in cells:
            if rank_version(other.version) < rank_version(cell.version):
                binaries = self.releases.get_api_server(other.version)
                if name in make_gate_lister(binaries, other, api_server.GATE_PROGRAMS)("apiserver"):
                    return other.version
        return ""

    def ask(self, cells: Sequence[Cell], source: InputParts) -> dict[Cell, Exchange]:
        """Return the answers of each version that has given them. Raise NodeError if none has."""
        if not source.has_objects:
            return dict.fromkeys(cells, Exchange(questions=plan_questions(source), answers={}))
        size = max(2, len(os.sched_getaffinity(0)))
        exchanges: dict[Cell, Exchange] = {}
        with interrupt_on_signal():
            for batch in batched(cells, size, strict=False):
                exchanges |= self._ask_together(batch, source)
        if not exchanges:
            raise NodeError("no API server has answered; see the errors above")
        return exchanges

    def _ask_together(self, cells: Sequence[Cell], source: InputParts) -> dict[Cell, Exchange]:
        """Return each version's answers. Helm runs in this thread. A signal stops the servers, and so the others."""
        available = [cell for cell in cells if self._fetch(cell, cells)]
        exchanges = {}
        with ThreadPoolExecutor(len(cells)) as pool, ExitStack() as stack:
            servers = {}
            for cell in available:
                console.say(f"{cell.label}: asking the API server")
                servers[cell] = stack.enter_context(api_server.start(self.cache, self.releases, cell))
            futures = {}
            for cell, server in servers.items():
                with _report_failure(cell):
                    discovery = wait_for_result(pool.submit(_discover, server))
                    questions = plan_questions(source, render_charts(source, discovery))
                    futures[cell] = pool.submit(_submit, server, discovery, questions)
            for cell, future in futures.items():
                with _report_failure(cell):
                    exchanges[cell] = wait_for_result(future)
        return exchanges


@contextmanager
def _report_failure(cell: Cell) -> Iterator[None]:
    """Report the failure of a version, so that the others can still answer."""
    try:
        yield
    except NodeError as error:
        console.print_error(f"{cell.label}: {error}")


def _discover(server: api_server.ApiServer) -> Discovery:
    server.wait_ready()
    return Discovery.read(server.kubectl, server.check_alive)


def _submit(server: api_server.ApiServer, discovery: Discovery, questions: Questions) -> Exchange:
    try:
        answers = submit(server.kubectl, discovery, questions.submissions)
        return Exchange(questions=questions, answers=answers, served=discovery.served)
    finally:
        # An exit is the cause of any other error.
        server.check_alive()
