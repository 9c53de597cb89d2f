"""Load workloads as `lab try` does."""

from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.reader.listing import Listing
from labtools.reader.sources import Source
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.exclusions import Exclusions


def open_input(*paths, exclude=(), **options):
    return InputReader(InputSelection(listing=Listing(list(map(str, paths)), Exclusions(exclude)), **options))


def load_workloads(path, extra_kinds=(), namespace=None):
    finder = PodFinder(open_input(path, namespace=namespace, is_exhaustive=True), "try", extra_kinds)
    return collect_workloads(finder, finder.stream(), path)


def derive_workloads(finder, text, file):
    source = Source.from_file(text, file)
    return [workload for document in source.read() for workload in finder.derive(document, source)]


def parse_workloads(text, file, extra_kinds=()):
    finder = PodFinder(extra_kinds=extra_kinds)
    workloads = derive_workloads(finder, text, file)
    return collect_workloads(finder, workloads, file)
