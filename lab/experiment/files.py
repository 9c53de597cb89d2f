"""Sort an experiment's manifests into pods to measure and objects to apply. Anything else is a UsageError."""

import re
import tomllib
import unicodedata
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

from lab.core.model import JSON, UsageError, sha256_json
from lab.core.texts import read_text
from lab.experiment.mistakes import find_quantity_error, is_tolerated, list_pod_mistakes
from lab.manifest.load import collect_workloads
from lab.manifest.pods import build_pod, select_metadata
from lab.manifest.read import MANIFEST_SUFFIXES, Item, Problem, Text, describe_error, find_files, is_special_file, read
from lab.manifest.walk import Walker
from lab.manifest.workloads import Workload, drop_nulls, get_mapping
from lab.manifest.yaml_values import MAX_DEPTH
from lab.nodes.integrity import compute_checksum
from lab.rules.validation import find_validation_errors

_POD_NAME = re.compile(r"[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*")
_CASES = re.compile(r"cases?\.(toml|tml)(\.\w+)?")
_MEASURED_TABLES = ("defaults", "images", "kubelet", "node", "stages", "steps")
_IGNORED = (".bak", ".orig", ".old", ".swp", ".example")
_SERVER_METADATA = (
    "creationTimestamp", "generation", "managedFields", "ownerReferences", "resourceVersion", "selfLink", "uid",
)  # fmt: skip


@dataclass(kw_only=True)
class Manifests:
    """The pod specs, their labels and annotations, and the other objects of a directory, by name."""

    pods: dict[str, JSON] = field(default_factory=dict)
    metadata: dict[str, JSON] = field(default_factory=dict)
    objects: dict[str, list[JSON]] = field(default_factory=dict)
    origins: dict[str, str] = field(default_factory=dict)
    warnings: list[str] = field(default_factory=list)
    mistakes: dict[str, list[str]] = field(default_factory=dict)


def read_folder(folder: Path, build: Callable[[Workload], JSON] = build_pod) -> Manifests:
    """Read all manifests in a directory tree; ``build`` gives a workload's pod. Raise UsageError with all errors."""
    manifests, files, errors = Manifests(), dict[tuple[str, str], str](), []
    objects: list[tuple[str, str, JSON]] = []
    for item in _read_items(folder, manifests.warnings.append):
        try:
            if isinstance(item, Problem):
                raise UsageError(str(item))
            kind, name = _identify(item.file, item.value)
            key = "pod" if _has_pod(kind, item.value) else kind, name
            if key in files:
                raise UsageError(f"{item.file}: duplicate {key[0]} {name}, first defined in {files[key]}: rename one")
            files[key] = item.file
            if _has_pod(kind, item.value):
                manifests.pods[name], manifests.metadata[name] = _read_pod(item, kind, name, build)
                manifests.origins[name] = f"{kind} {name} ({item.file}:{item.first_line or 1})"
                mistakes = list_pod_mistakes(manifests.pods[name])
                manifests.mistakes[name] = [f"{item.file}: pod {name}: {mistake}" for mistake in mistakes]
                if count := _describe_count(item.value):
                    manifests.warnings.append(f"{item.file}: {kind} {name} has {count}, but the lab runs one pod")
            else:
                objects.append((kind, name, _prepare_object(item.file, item.value)))
        except UsageError as error:
            errors.append(str(error))
    if errors:
        raise UsageError("\n".join(errors))
    for kind, name, obj in objects:
        manifests.objects.setdefault(f"{kind.lower()}/{name}" if name in manifests.pods else name, []).append(obj)
    return manifests


def find_misnamed(folder: Path) -> Iterator[Path]:
    """Yield the files of an experiment that look like its settings or manifests, but are not read."""
    cases = folder / "manifests" / "cases.toml"
    for path in sorted([*folder.glob("*"), *cases.parent.rglob("*")]):
        name, is_inside = path.name.lower(), cases.parent in path.parents
        if name.startswith(".") or name.endswith(_IGNORED) or not path.is_file():
            continue
        if (_CASES.fullmatch(name) and not (cases.exists() and path.samefile(cases))) or (
            is_inside and re.search(r"\.(ya?ml|json)\.txt$", name)
        ):
            yield path


def read_cases(path: Path) -> JSON:
    """Parse ``cases.toml``; raise UsageError with the line and the likely cause of a syntax error."""
    if is_special_file(path):
        raise UsageError(f"{path}: not a regular file")
    text = read_text(path)
    try:
        data = tomllib.loads(text)
    except RecursionError:
        raise UsageError(f"{path}: not TOML: it is nested too deeply") from None
    except tomllib.TOMLDecodeError as error:
        line = re.search(r"at line (\d+)", str(error))
        number = int(line[1]) - 1 if line else text.count("\n")
        raise UsageError(
            str(describe_error(Text(text, strict=True), str(path), number, f"not TOML: {error}"))
        ) from None
    except ValueError as error:
        # Python limits the digits of an integer.
        raise UsageError(f"{path}: not TOML: {error}") from None
    if _measure_depth(data) > MAX_DEPTH:
        raise UsageError(f"{path}: nested deeper than {MAX_DEPTH} levels")
    return data


def _measure_depth(data: JSON) -> int:
    """Count the levels without recursion: a dotted key can have any number of parts."""
    depth = 0
    level: list[Any] = [data]
    while level:
        depth += 1
        children: list[Any] = []
        for value in level:
            if isinstance(value, dict):
                children.extend(value.values())
            elif isinstance(value, list):
                children.extend(value)
        level = children
    return depth


def could_change_measurements(path: Path) -> bool:
    """Return whether a file that looks like ``cases.toml`` may have more than labels, presets and unrelated keys."""
    try:
        data = read_cases(path)
    except UsageError:
        return True
    if any(data.get(key) for key in _MEASURED_TABLES):
        return True
    cases = get_mapping(data, "cases")
    return any(get_mapping(cases, name).keys() - {"label"} for name in cases)


def hash_folder(folder: Path) -> str:
    """Return a hash of the names and contents of the files in a directory tree."""
    files = [path for path in sorted(folder.rglob("*")) if path.is_file() and not path.name.startswith(".")]
    return sha256_json({path.relative_to(folder).as_posix(): compute_checksum(path) for path in files})


def _read_items(folder: Path, warn: Callable[[str], None]) -> Iterator[Item | Problem]:
    def fail(error: OSError) -> None:
        if folder.is_dir():
            raise UsageError(f"{error.filename}: cannot be read: {error.strerror}")

    for path in sorted(map(Path, find_files(str(folder), fail, MANIFEST_SUFFIXES))):
        if path.name.startswith("."):
            continue
        if not path.is_file():
            warn(f"{path} is not read: it is not a regular file")
            continue
        for item in read(Text(read_text(path), strict=True), str(path)):
            if isinstance(item, Item) and item.kind:
                yield replace(item, value={"kind": item.kind, **item.value})
            else:
                yield item


def _identify(file: str, obj: JSON) -> tuple[str, str]:
    kind, name = obj.get("kind"), get_mapping(obj, "metadata").get("name")
    if not isinstance(kind, str):
        raise UsageError(f"{file}: not a Kubernetes object: it has no kind")
    if kind != "Pod" and unicodedata.normalize("NFKC", kind).strip(" .").lower() == "pod":
        raise UsageError(f"{file}: unknown kind {kind!r}: write kind: Pod")
    if name is None:
        raise UsageError(f"{file}: a {kind} has no metadata.name; claims and steps refer to objects by name")
    if not isinstance(name, str):
        raise UsageError(f'{file}: the name of a {kind} must be a string: write name: "{name}"')
    if _has_pod(kind, obj) and _POD_NAME.fullmatch(name) is None:
        raise UsageError(f"{file}: invalid {kind} name {name!r}: use lowercase letters, digits and hyphens")
    return kind, name


def _has_pod(kind: str, obj: JSON) -> bool:
    spec = get_mapping(obj, "spec")
    return kind == "Pod" or "jobTemplate" in spec or "containers" in get_mapping(get_mapping(spec, "template"), "spec")


def _describe_count(obj: JSON) -> str:
    """Return the field that asks for another number of pods than one, if there is any."""
    spec = get_mapping(obj, "spec")
    spec = get_mapping(get_mapping(spec, "jobTemplate"), "spec") or spec
    return ", ".join(f"{key}: {spec[key]}" for key in ("replicas", "parallelism") if spec.get(key) not in (None, 1))


def _prepare_object(file: str, obj: JSON) -> JSON:
    if "kustomize" in str(obj.get("apiVersion")):
        raise UsageError(f"{file}: Kustomize files are not supported: use the output of `kubectl kustomize`")
    metadata = {key: value for key, value in obj["metadata"].items() if key not in _SERVER_METADATA}
    return {**{key: value for key, value in obj.items() if key != "status"}, "metadata": metadata}


def _read_pod(item: Item, kind: str, name: str, build: Callable[[Workload], JSON]) -> tuple[JSON, JSON]:
    """Return the spec, labels and annotations of a Pod, or of the pod that a workload's controller would create."""
    if kind == "Pod" and not get_mapping(item.value, "spec").get("containers"):
        raise UsageError(f"{item.file}: pod {name} has no containers")
    walker = Walker()
    workload, *others = collect_workloads(walker, walker.split(replace(item, kind=kind)), item.file)
    if others:
        raise UsageError(f"{item.file}: {kind} {name} has several pod templates: write each as a Pod")
    if kind == "Pod":
        return _check_spec(item, name, workload.spec), select_metadata(item.value)
    pod = build(workload)
    if kind in ("Job", "CronJob") and pod["spec"].get("restartPolicy") not in ("Never", "OnFailure"):
        raise UsageError(f"{item.file}: {kind} {name} needs restartPolicy: Never or OnFailure in its pod template")
    return _check_spec(item, name, {"restartPolicy": "Always", **pod["spec"]}), select_metadata(pod)


def _check_spec(item: Item, name: str, spec: Mapping[str, Any]) -> JSON:
    errors = [error for error in find_validation_errors(spec) if not is_tolerated(error)]
    for owner in (spec, *spec["containers"], *(spec.get("initContainers") or ())):
        resources = owner.get("resources")
        if isinstance(resources, dict):
            errors += filter(None, (find_quantity_error(resources.get(key)) for key in ("requests", "limits")))
        elif resources is not None:
            errors.append(f"resources must be a mapping, not {resources!r}")
    if errors:
        raise UsageError("\n".join(f"{item.file}: pod {name}: {error}" for error in errors))
    spec = dict(drop_nulls(spec))
    if spec.get("overhead"):
        # Experiments may state an overhead alone, but the API server accepts one only with a RuntimeClass.
        spec.setdefault("runtimeClassName", f"lab-{name}")
    return dict(spec)
