"""Load the workloads of an input, with their namespace context."""

from collections.abc import Callable, Iterable, Iterator
from dataclasses import dataclass, field, replace

from lab.core.model import UsageError
from lab.manifest.fragments import Fragment, Splitter
from lab.manifest.read import Item, Problem
from lab.manifest.sources import read_manifest, read_paths
from lab.manifest.workloads import CLUSTER_KINDS, NAMESPACED_KINDS, Object, Workload, select_context
from lab.rules.validation import find_structure_error

Entries = Iterable[Item | Problem | Fragment]
NO_PODS = "no pod or pod template found; if an operator creates the pods, use `kubectl get pods -o yaml | lab why -`"


@dataclass
class Loader:
    """Streams workloads and collects the rest of the input."""

    context: list[Object] = field(default_factory=list)
    problems: list[Problem] = field(default_factory=list)
    fragments: dict[Fragment, None] = field(default_factory=dict)
    extra_kinds: tuple[str, ...] = ()
    """Further kinds to keep as context."""

    def stream(self, entries: Entries) -> Iterator[Workload]:
        """Yield numbered workloads. They have no context, which may come later in the input."""
        splitter, number = Splitter(), 0
        for entry in entries:
            for part in self._split(entry, splitter) if isinstance(entry, Item) else [entry]:
                if isinstance(part, Problem):
                    self.problems.append(part)
                elif isinstance(part, Fragment):
                    self.fragments[part] = None
                elif message := find_structure_error(part.spec):
                    self.problems.append(Problem(*part.location, f"{part.title}: {message}"))
                else:
                    number += 1
                    yield replace(part, number=number)

    def _split(self, item: Item, splitter: Splitter) -> Iterator[Workload | Fragment | Problem]:
        if (kind := item.value.get("kind") or item.kind) in (*NAMESPACED_KINDS, *CLUSTER_KINDS, *self.extra_kinds):
            self.context.append({**item.value, "kind": kind})
            return
        try:
            yield from splitter.split(item)
        except UsageError as error:
            yield Problem(item.file, item.first_line, str(error))


def load_workloads(
    path: str, warn: Callable[[str], None] | None = None, extra_kinds: tuple[str, ...] = ()
) -> list[Workload]:
    """Load a file, a directory tree, or standard input for ``-``. See :func:`collect_workloads`."""
    return collect_workloads(read_paths([path]), "<stdin>" if path == "-" else path, warn, extra_kinds)


def parse_workloads(text: str, file: str) -> list[Workload]:
    """Return the workloads of a manifest. See :func:`collect_workloads`."""
    return collect_workloads(read_manifest(text, file), file)


def collect_workloads(
    entries: Entries, source: str, warn: Callable[[str], None] | None = None, extra_kinds: tuple[str, ...] = ()
) -> list[Workload]:
    """Return the workloads and ``warn`` of fragments. Raise UsageError if there is none or a part is unreadable."""
    loader = Loader(extra_kinds=extra_kinds)
    workloads = list(loader.stream(entries))
    if errors := [str(problem) for problem in loader.problems if not problem.harmless]:
        raise UsageError("\n".join(errors))
    notes = [f"{fragment}: {fragment.reason}" for fragment in loader.fragments]
    if not workloads:
        raise UsageError("\n".join([f"{source}: {NO_PODS}", *notes]))
    if warn:
        for note in notes:
            warn(note)
    return [replace(workload, context=select_context(loader.context, workload.namespace)) for workload in workloads]
