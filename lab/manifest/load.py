"""Load the complete workloads of a file or directory, with their namespace context."""

import itertools
import os
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.model import UsageError
from lab.core.texts import read_text
from lab.manifest.podspecs import search
from lab.manifest.read import MANIFEST_SUFFIXES, Item, find_files, read
from lab.manifest.workloads import CLUSTER_KINDS, NAMESPACED_KINDS, Workload, select_context
from lab.rules.validation import find_structure_error


def load_workloads(path: str, errors: list[str] | None = None) -> list[Workload]:
    """Load a file, a directory tree, or standard input for ``-``. Raise UsageError if it has no workload.

    Unreadable parts are skipped and appended to ``errors``. Without that list, they raise UsageError.
    """
    if not os.path.isdir(path):
        return parse_workloads(read_text(path), "standard input" if path == "-" else path, errors)

    def report(error: OSError) -> None:
        _fail(f"{error.filename}: cannot be read: {error.strerror}", errors)

    items: list[Item] = []
    for file in find_files(path, report, MANIFEST_SUFFIXES):
        try:
            text = read_text(file)
        except UsageError as error:
            _fail(str(error), errors)
        else:
            # Ignore syntax errors in the files of unrelated tools.
            items += _read_items(text, file, errors if "containers" in text else [])
    return collect_workloads(items, path, errors)


def parse_workloads(text: str, file: str, errors: list[str] | None = None) -> list[Workload]:
    """Return the workloads of a manifest. See :func:`load_workloads` for errors."""
    return collect_workloads(list(_read_items(text, file, errors)), file, errors)


def collect_workloads(items: Sequence[Item], source: str, errors: list[str] | None = None) -> list[Workload]:
    """Return the workloads of the objects read from ``source``. See :func:`load_workloads` for errors."""
    context = [item.value for item in items if item.value.get("kind") in (*NAMESPACED_KINDS, *CLUSTER_KINDS)]
    workloads: list[Workload] = []
    for item in items:
        try:
            matches = [match for match in search(item) if isinstance(match, Workload) and "containers" in match.spec]
        except UsageError as error:
            _fail(f"{item.file}: {error}", errors)
            continue
        for match in matches:
            workload = replace(match, context=select_context(context, match.namespace), number=len(workloads) + 1)
            if message := find_structure_error(workload.spec):
                _fail(f"{item.file}: {workload.title}: {message}", errors)
            else:
                workloads.append(workload)
    if workloads:
        return workloads
    if errors:
        raise UsageError("\n".join(errors))
    for item, key in itertools.product(items, ("apiVersion", "kind")):
        if "spec" in item.value and key not in item.value:
            raise UsageError(f"{item.file}: an object has no `{key}`")
    hint = "if an operator creates the pods, use `kubectl get pods -o yaml | lab why -`"
    raise UsageError(f"{source}: no pod or pod template found; {hint}")


def _read_items(text: str, file: str, errors: list[str] | None) -> Iterator[Item]:
    for item in read(text, file):
        if isinstance(item, Item):
            yield item
        elif item.is_template:
            _fail(f"{file} is a template: render it first, as in `helm template CHART | lab why -`", errors)
        else:
            _fail(f"{file}, line {item.line}: {item.text}", errors)


def _fail(message: str, errors: list[str] | None) -> None:
    if errors is None:
        raise UsageError(message)
    errors.append(message)
