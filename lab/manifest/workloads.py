"""Pods of any manifest, as `lab why` and `lab try` look at them, with what else of the file decides their resources."""

from __future__ import annotations

import itertools
import math
import os
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from fractions import Fraction
from typing import Any

from lab.core.model import UsageError
from lab.core.texts import read_text
from lab.manifest.podspecs import PodSpec, in_namespace, mapping_in, search
from lab.manifest.read import Item, files_in, read
from lab.rules.defaults import amounts, apply_defaults
from lab.rules.pods import pod_request
from lab.rules.qos import Behaviour

KEPT = ("containers", "initContainers", "resources", "overhead", "restartPolicy")
DEFAULTED = ("terminationGracePeriodSeconds", "dnsPolicy", "schedulerName", "enableServiceLinks", "hostNetwork")
"""What nobody expects to see in an answer about resources."""
IN_CONTAINER = {
    "volumeMounts": "volumes", "volumeDevices": "volumes", "livenessProbe": "probes", "readinessProbe": "probes",
    "startupProbe": "probes", "env": "environment", "envFrom": "environment", "lifecycle": "lifecycle hooks",
    "ports": "ports", "securityContext": "security contexts",
}  # fmt: skip
SYSTEM_MIB = 3072
"""What a node needs next to the pods; the kubelet keeps 2 GiB of its memory free (the eviction threshold)."""
MEMORY_TIMES = 32
"""How many times as much memory as this machine a node may seem to have: it only takes what is used, and a 64th of the
whole for its tables."""
_SUBJECT = re.compile(
    r'^(Error from server \(\w+\): )?(error when creating "STDIN": )?(The )?[Pp]ods? "[^"]*" is \w+: '
)
NAMESPACED = ("LimitRange", "ResourceQuota")
"""Objects that decide over the pods of their namespace."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Trial:
    """A pod template as a pod. ``title`` says where it stands, ``left_out`` what a throw-away node does not have.

    ``metadata`` has namespace, labels and annotations: by them a cluster's admission may change the pod. ``around`` are
    the LimitRanges and ResourceQuotas that the file has for it.
    """

    name: str
    title: str
    metadata: Mapping[str, Any]
    spec: Mapping[str, Any]
    left_out: tuple[str, ...]
    around: tuple[Mapping[str, Any], ...] = ()

    @property
    def limit_ranges(self) -> tuple[Mapping[str, Any], ...]:
        """Those of ``around`` that complete its resources."""
        return tuple(each for each in self.around if each["kind"] == "LimitRange")

    def manifest(self) -> dict[str, Any]:
        """The pod, with everything that was written."""
        metadata = {**self.metadata, "name": self.name}
        return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": dict(self.spec)}

    def on_node(self) -> dict[str, Any]:
        """The pod without what a throw-away node does not have."""
        spec = {key: value for key, value in self.spec.items() if _is_kept(key, value)}
        return {**self.manifest(), "metadata": {"name": self.name}, "spec": spec}


def pods_at(path: str, problems: list[str] | None = None) -> list[Trial]:
    """Those of a file, of standard input for ``-``, or of all manifests in a folder and below it.

    What cannot be read is added to ``problems`` and costs only itself; without such a list it is a UsageError, as it is
    when there is no pod at all.
    """
    if not os.path.isdir(path):
        return pods_in(read_text(path), "standard input" if path == "-" else path, problems)

    def report(error: OSError) -> None:
        _fail(f"{error.filename}: cannot be read: {error.strerror}", problems)

    items: list[Item] = []
    for file in files_in(path, report):
        if file.lower().endswith((".yaml", ".yml", ".json")):
            try:
                text = read_text(file)
            except UsageError as error:
                _fail(str(error), problems)
                continue
            # Other programs have files of these kinds, too.
            items += _items(text, file, problems if "containers" in text else [])
    return _pods(items, path, problems)


def pods_in(text: str, file: str, problems: list[str] | None = None) -> list[Trial]:
    """Every pod and pod template of a manifest; ``problems`` as for :func:`pods_at`."""
    return _pods(list(_items(text, file, problems)), file, problems)


def _fail(problem: str, problems: list[str] | None) -> None:
    if problems is None:
        raise UsageError(problem)
    problems.append(problem)


def _items(text: str, file: str, problems: list[str] | None) -> Iterator[Item]:
    for item in read(text, file):
        if isinstance(item, Item):
            yield item
        elif item.is_template:
            _fail(f"{file} is a template: render it first, as in `helm template CHART | lab why -`", problems)
        else:
            _fail(f"{file}, line {item.line}: {item.text}", problems)


def _pods(items: Sequence[Item], name: str, problems: list[str] | None) -> list[Trial]:
    """``name`` is that of the file or folder they come from."""
    around = [item.value for item in items if isinstance(item.value, dict) and item.value.get("kind") in NAMESPACED]
    sites: list[tuple[str, PodSpec]] = []
    for item in items:
        try:
            sites += [(item.file, site) for site in search(item) if isinstance(site, PodSpec)]
        except UsageError as error:
            _fail(f"{item.file}: {error}", problems)
    trials: list[Trial] = []
    for file, site in sites:
        # A patch has no containers: they are in what it is laid over.
        if "containers" not in site.spec:
            continue
        if problem := _malformed(site.spec):
            _fail(f"{file}: {_title(site)}: {problem}", problems)
        else:
            trials.append(_trial(site, len(trials), around))
    if not trials:
        if problems:
            raise UsageError("\n".join(problems))
        for item, key in itertools.product(items, ("apiVersion", "kind")):
            if isinstance(item.value, dict) and "spec" in item.value and key not in item.value:
                raise UsageError(f"{item.file}: an object has no `{key}`")
        raise UsageError(
            f"{name}: no pod and no pod template in it (an operator makes them? `kubectl get pods -o yaml | lab why -`)"
        )
    return trials


def _malformed(spec: Mapping[str, Any]) -> str:
    """What keeps the containers from being read."""
    for key in ("containers", "initContainers"):
        entries = spec.get(key)
        is_missing = key == "initContainers" and entries is None
        if not is_missing and not (isinstance(entries, list) and all(isinstance(each, dict) for each in entries)):
            return f"{key} must be a list of containers"
    return "" if spec["containers"] else "a pod needs a container"


def _title(found: PodSpec) -> str:
    name = mapping_in(found.holder, "metadata").get("name") or found.metadata.get("name")
    return f"{found.kind or 'Pod'} {name or ''}".rstrip()


def _trial(found: PodSpec, number: int, around: Sequence[Mapping[str, Any]]) -> Trial:
    outer = mapping_in(found.holder, "metadata")
    holder = outer.get("name") or found.metadata.get("name") or f"pod-{number + 1}"
    metadata = {"namespace": outer.get("namespace"), **found.metadata}
    name = "".join(letter if letter.isalnum() else "-" for letter in str(holder).lower()).strip("-")[:50].strip("-")
    return Trial(
        # Never one of the lab's own pods.
        name=f"{name}-{number + 1}",
        title=f"{found.kind or 'Pod'} {holder}",
        metadata={key: metadata[key] for key in ("namespace", "labels", "annotations") if metadata.get(key)},
        spec=found.spec,
        left_out=tuple(dict.fromkeys(_left_out(found.spec))),
        around=tuple(in_namespace(around, metadata.get("namespace"))),
    )


def _is_kept(key: str, value: Any) -> bool:
    """What is measured as written. Of priority classes a throw-away node has those that every cluster has."""
    return key in KEPT or (key == "priorityClassName" and str(value).startswith("system-"))


def _left_out(spec: Mapping[str, Any]) -> Iterator[str]:
    for key, value in spec.items():
        if value and key not in DEFAULTED and not _is_kept(key, value):
            yield key
    for container in [*spec["containers"], *(spec.get("initContainers") or ())]:
        yield from (title for key, title in IN_CONTAINER.items() if container.get(key))
        resources = mapping_in(container, "resources")
        for kind in ("requests", "limits"):
            yield from (str(name) for name in mapping_in(resources, kind) if name not in ("cpu", "memory"))
        if resources.get("claims"):
            yield "resource claims"


def node_size(trials: Sequence[Trial], most_cpus: int | None, least_cpus: int = 1) -> tuple[int, int]:
    """CPUs and MiB of a node on which all of them fit; UsageError when no node here can be so large."""
    cpus = memory = Fraction(0)
    for trial in trials:
        # Any of the behaviours: they differ in what the pod-level block completes, not in what it asks for.
        pod = apply_defaults(trial.spec, Behaviour.FIXED.defaults, trial.limit_ranges)
        overhead = amounts(trial.spec, "overhead")
        cpus += pod_request(pod, "cpu", overhead)
        memory += pod_request(pod, "memory", overhead) / (1 << 20)
    # In user mode a second CPU takes more time than it gives, as all share locks.
    wanted = max(2 if most_cpus is None else 1, math.ceil(cpus), least_cpus)
    memory_mib = max(4096, math.ceil(memory * 11 / 10) + SYSTEM_MIB)
    who = f"{len(trials)} pods together request" if len(trials) > 1 else f"{trials[0].title} requests"
    advice = "lower the requests, or ask `lab why`, which needs no node"
    if most_cpus is not None and wanted > most_cpus:
        raise UsageError(f"{who} {float(cpus):g} CPUs, but without KVM a node has {most_cpus} at most: {advice}")
    if memory_mib > MEMORY_TIMES * (os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") >> 20):
        raise UsageError(f"{who} {float(memory / 1024):g} GiB of memory, too much for a node here: {advice}")
    return wanted, memory_mib


def sentence(refusal: str) -> str:
    """What an API server says of a pod, without the name that the lab gave it."""
    lines = [line.strip().removeprefix("* ") for line in refusal.strip().splitlines()]
    return _SUBJECT.sub("", " ".join(filter(None, lines)))
