"""Load workloads as `lab try` does."""

from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.reader.kept import keep_parts
from labtools.reader.listing import Listing
from labtools.reader.sources import Source
from labtools.reader.stream import read_parts
from labtools.reader.walk import InputReader, InputSelection
from labtools.unjudged.exclusions import Exclusions


def open_input(*paths, exclude=(), **options):
    return InputReader(InputSelection(listing=Listing(list(map(str, paths)), Exclusions(exclude)), **options))


def keep_input(*paths, **options):
    reader = open_input(*paths, **options)
    return keep_parts(reader, read_parts(reader, builds_bases=True))


def load_workloads(path, extra_kinds=(), namespace=None):
    finder = PodFinder(open_input(path, namespace=namespace), "try", extra_kinds)
    return collect_workloads(finder, finder.stream(), path)


def derive_workloads(finder, text, file):
    source = Source.from_file(text, file)
    return [workload for document in source.read() for workload in finder.derive(document, source)]


def parse_workloads(text, file, extra_kinds=()):
    finder = PodFinder(extra_kinds=extra_kinds)
    workloads = derive_workloads(finder, text, file)
    return collect_workloads(finder, workloads, file)
