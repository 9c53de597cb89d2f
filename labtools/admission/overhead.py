"""Apply and validate pod overhead, following ``plugin/pkg/admission/runtimeclass/admission.go``."""

from collections.abc import Iterator, Sequence

from lab.manifest.workloads import Object
from lab.rules.defaults import parse_resource_list, require_mapping
from labtools.admission.notation import get_name


def find_runtime_class(spec: Object, runtime_classes: Sequence[Object]) -> Object | None:
    return next((obj for obj in runtime_classes if get_name(obj) == spec.get("runtimeClassName")), None)


def apply_overhead(spec: Object, runtime_classes: Sequence[Object]) -> Object:
    """Return the spec with the ``overhead`` of its RuntimeClass; unchanged if that RuntimeClass is unknown."""
    runtime_class = find_runtime_class(spec, runtime_classes)
    if runtime_class is None:
        return spec
    return {**spec, "overhead": require_mapping(runtime_class, "overhead").get("podFixed")}


def find_overhead_errors(
    spec: Object, runtime_classes: Sequence[Object], minor: int, *, is_template: bool
) -> Iterator[str]:
    """Yield an error if the pod sets an ``overhead`` that does not come from its RuntimeClass."""
    written = parse_resource_list(spec, "overhead")
    # A template loses an empty mapping when it is stored, and 1.38 ignores one.
    ignores_empty = is_template or minor >= 38
    if spec.get("overhead") is None or (ignores_empty and not written):
        return
    name = spec.get("runtimeClassName")
    if not name:
        yield "`overhead` is set without a RuntimeClass: remove it, or set `runtimeClassName`"
    elif find_runtime_class(spec, runtime_classes):
        defined = parse_resource_list(apply_overhead(spec, runtime_classes), "overhead")
        if not defined or written not in ({}, defined):
            yield f"`overhead` is not that of RuntimeClass {name}: remove it"
