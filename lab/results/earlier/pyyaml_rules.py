"""Read manifests by PyYAML's rules, as releases up to 0.19.0 did. That only serves to recognize what they stored."""

import json
from collections.abc import Collection, Iterator
from functools import lru_cache

import jinja2
import yaml
from msgspec import structs

from lab.core.model import UsageError
from lab.experiment.files import read_folder
from lab.experiment.model import Experiment
from lab.manifest.documents import load_documents
from lab.manifest.read import Item, Problem, SourceText
from lab.manifest.workloads import get_mapping
from lab.results.earlier.manifests import read_with_pyyaml
from lab.results.earlier.rendering import turn_back


def restore(experiment: Experiment, names: Collection[str]) -> Experiment:
    """Return the experiment in which the named cases render as they did then.

    Other manifests are not read again: they may be newer, and have values that those releases refused.
    """
    # A case such as service/web has the kind in its name.
    written_names = {name.rpartition("/")[2] for name in names}

    def parse(text: SourceText, file: str) -> Iterator[Item | Problem]:
        for item in read_with_pyyaml(text, file):
            if isinstance(item, Item) and str(get_mapping(item.value, "metadata").get("name")) in written_names:
                yield item

    try:
        manifests = read_folder(experiment.folder / "manifests", parse=parse)
    except UsageError:
        # Those releases cannot have measured these files.
        return experiment
    cases = dict(experiment.cases)
    for name in manifests.pods.keys() & cases.keys():
        pod = manifests.pods[name]
        cases[name] = structs.replace(cases[name], spec=pod.spec, metadata=pod.metadata)
    for name in manifests.objects.keys() & cases.keys():
        cases[name] = structs.replace(cases[name], objects=tuple(manifests.objects[name]))
    return turn_back(experiment, cases=cases, templates=_restore_filters(experiment.templates), uses_pyyaml=True)


def _restore_filters(templates: jinja2.Environment) -> jinja2.Environment:
    """Return templates that escape an emoji in JSON, and quote no name."""
    restored = templates.overlay()
    restored.filters = {**templates.filters, "flow": lambda value: json.dumps(value, sort_keys=True), "scalar": str}
    restored.policies = {**templates.policies, "json.dumps_function": None}
    return restored


@lru_cache(maxsize=256)
def changes_values(text: str) -> bool:
    """Return whether the objects of a text lose a value when PyYAML reads them, or when it writes them again."""
    try:
        documents = [document for document in yaml.load_all(text, Loader=yaml.CSafeLoader) if document is not None]
        as_json = json.loads(json.dumps(documents))
    except yaml.YAMLError, TypeError, ValueError:
        return True
    written = load_documents(text)
    return as_json != written or load_documents(yaml.safe_dump_all(documents)) != written


def changes_patch(body: str) -> bool:
    """Return whether PyYAML reads the text of a patch differently from kubectl. The patch was sent as JSON."""
    try:
        written = load_documents(body)
        return [json.loads(json.dumps(yaml.safe_load(body)))] != written
    except yaml.YAMLError, TypeError, ValueError:
        return True
