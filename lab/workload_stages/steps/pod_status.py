"""The whole stored status of a pod, as claims read it."""

import functools
import tomllib
from collections.abc import Mapping, Set
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from lab.claims.api_objects import ApiObject, ApiShape
from lab.core.partial_text import TextReader, UnknownPart
from lab.manifest.workloads import get_mapping, list_containers
from lab.parsers.pods import ListedPod
from lab.stages.common.values.declarations import Each, Shape

POD_STATUS = "PodStatus"
RESOURCE_LIST = "ResourceList"
LIST_PREFIX = "[]"
OUTDATED_PHASE = UnknownPart(
    "was read after the pod's containers had ended, but before the kubelet had updated it",
    'add a step with wait = "settled", and read that one',
)


@functools.cache
def _load_types() -> Mapping[str, Mapping[str, str]]:
    return tomllib.loads(Path(__file__).with_suffix(".toml").read_text())


@functools.cache
def describe_type(name: str) -> Shape:
    if not name:
        return None
    if name.startswith(LIST_PREFIX):
        return Each(describe_type(name.removeprefix(LIST_PREFIX)))
    fields = _load_types()[name]
    return ApiShape({key: describe_type(field_type) for key, field_type in fields.items()})


def view_status(pod: ListedPod, reader: TextReader, *, is_phase_outdated: bool) -> ApiObject | None:
    status = get_mapping(pod.item, "status")
    if not status:
        return None
    if is_phase_outdated:
        status = {**status, "phase": OUTDATED_PHASE}
    converter = _Converter(reader, _list_resource_names(pod.spec))
    return converter.convert_object(status, POD_STATUS)


def _list_resource_names(spec: Mapping[str, Any]) -> set[str]:
    """Any name with a slash is a valid extended resource, so only the spec can tell that one is spelled correctly."""
    names: set[str] = set()
    for owner in (spec, *list_containers(spec)):
        resources = get_mapping(owner, "resources")
        names.update(get_mapping(resources, "requests"), get_mapping(resources, "limits"))
    return names


@dataclass(frozen=True, slots=True)
class _Converter:
    reader: TextReader
    resource_names: Set[str]

    def convert_object(self, stored: Mapping[str, Any], type_name: str) -> ApiObject:
        """The API writes a time that is not set as null, which counts as absent."""
        fields = _load_types().get(type_name, {})
        values = {}
        for key, value in stored.items():
            if key == "message" and isinstance(value, str):
                values[key] = self.reader.read_message(value)
            elif value is not None:
                values[key] = self._convert(value, fields.get(key, ""))
        if type_name == RESOURCE_LIST:
            return ApiObject(values, {*fields, *self.resource_names})
        return ApiObject(values, fields)

    def _convert(self, value: Any, type_name: str) -> Any:
        if isinstance(value, dict):
            return self.convert_object(value, type_name)
        if isinstance(value, list):
            item_type = type_name.removeprefix(LIST_PREFIX)
            return [self._convert(item, item_type) for item in value]
        return value
