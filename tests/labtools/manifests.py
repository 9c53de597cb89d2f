"""Load workloads as `lab try` does."""

from lab.manifest.read import Item, read
from labtools.pods.finder import PodFinder
from labtools.pods.load import collect_workloads
from labtools.reader.listing import Listing
from labtools.reader.walk import InputReader, InputSelection, InputText
from labtools.unjudged.exclusions import Exclusions


def open_input(*paths, exclude=(), **options):
    return InputReader(InputSelection(listing=Listing(list(map(str, paths)), Exclusions(exclude)), **options))


def load_workloads(path, extra_kinds=(), namespace=None):
    finder = PodFinder(open_input(path, namespace=namespace, is_exhaustive=True), "try", extra_kinds)
    return collect_workloads(finder, finder.stream(), path)


def parse_workloads(text, file):
    finder = PodFinder()
    workloads = []
    for entry in read(text, file):
        if isinstance(entry, Item):
            workloads += finder.split(entry)
        else:
            finder.add_error(entry, InputText(text, file))
    return collect_workloads(finder, workloads, file)
