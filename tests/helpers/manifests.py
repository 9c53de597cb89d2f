"""Load workloads as `lab try` does."""

from lab.manifest.read import Item, read
from lab.tools.inputs.load import collect_workloads
from lab.tools.inputs.walk import Source, Walker


def load_workloads(path, extra_kinds=(), namespace=None):
    walker = Walker([path], "try", namespace, extra_kinds)
    return collect_workloads(walker, walker.stream(), path)


def parse_workloads(text, file):
    walker = Walker()
    workloads = []
    for entry in read(text, file):
        if isinstance(entry, Item):
            workloads += walker.split(entry)
        else:
            walker.add_error(entry, Source(text, file))
    return collect_workloads(walker, workloads, file)
