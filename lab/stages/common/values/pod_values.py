"""Declare the measured values of pods, containers and cgroups for the stages ``class``, ``kernel`` and ``steps``."""

from dataclasses import replace
from functools import partial
from typing import Any

from lab.core.formatting import MIB
from lab.parsers.inside import Sourced
from lab.parsers.node import COMPARED, FILES, NodeSnapshot, ObservedCgroup, ObservedContainer, ObservedPod
from lab.rules.cgroups import OOM, UNITS, Files, Unit, parse_cpus
from lab.stages.common.values.declarations import (
    NOT_COMPARED,
    SAMPLED,
    SETTING,
    Alias,
    Collection,
    Field,
    FieldPerKey,
    Include,
    Nested,
    Record,
    Rule,
    Scalar,
    locate_by_title,
    locate_pod,
)

MEMORY_USAGE = Rule(is_sampled=True, noise=8 * MIB)
OOM_SCORE = Rule(is_sampled=True, noise=10, is_setting=True)
"""How `lab diff` compares ``oom_score``. It ignores up to 10 points, because the score varies with memory usage."""
COUNTER = Rule(is_sampled=True, is_cumulative=True)


def convert_file(file: str, content: int | str | None) -> tuple[Scalar, str]:
    """Return the content of a cgroup file as ``(value, unit)``, with bytes converted to MiB and a CPU quota to CPUs.

    For example, a ``cpu.max`` of ``50000 100000`` gives ``(0.5, "CPUs")``. The unit is empty for unconverted values.
    """
    if content is None or isinstance(content, int):
        return content, ""
    if UNITS[file] is Unit.QUOTA:
        cpus = parse_cpus(content)
        if cpus is None:
            return content.removesuffix(" 100000"), ""
        return cpus, "CPUs"
    if not content.isdigit():
        return content, ""
    if UNITS[file] is Unit.BYTES:
        return int(content) / MIB, "MiB"
    return int(content), ""


def name_file(file: str) -> str:
    """Return the name by which a claim in CLAIM.md reads a cgroup file, such as ``cpu_weight`` for ``cpu.weight``."""
    return file.replace(".", "_")


def _declare_file(file: str) -> Field[ObservedCgroup]:
    convert = partial(convert_file, file)
    return Field(
        name_file(file),
        lambda cgroup: cgroup.files[file],
        lambda cgroup: cgroup.source,
        quantity=file,
        rule=SETTING,
        convert=convert,
    )


def _declare_additional_file(name: str) -> Field[ObservedCgroup]:
    return Field(
        name,
        lambda cgroup: cgroup.more[name].content if cgroup.more[name].text else "",
        lambda cgroup: cgroup.more[name].source,
        rule=_choose_rule(name),
        view=lambda cgroup: cgroup.more[name].view(),
        why_unknown=lambda cgroup: None if _choose_rule(name) is SETTING else cgroup.usage_doubt,
    )


def _choose_rule(file: str) -> Rule:
    """Return how `lab diff` compares a cgroup file, judging by the file's name.

    For example, ``cpu_stat`` has counters that grow with time, so `lab diff` compares only whether they are zero.
    """
    words = set(file.split("_"))
    if words & {"pressure", "procs", "threads", "numa"}:
        return NOT_COMPARED
    if words & {"stat", "current", "peak"} and "memory" in words:
        return MEMORY_USAGE
    if words & {"stat", "events"}:
        return COUNTER
    return SAMPLED if words & {"current", "peak"} else SETTING


def _name_files(files: Files) -> dict[str, Any]:
    return {name_file(file): content for file, content in files.items()}


def _read_expected(pod: ObservedPod) -> dict[str, Any] | None:
    if pod.expected is None:
        return None
    first = pod.expected.branches[0].files
    return {
        "class": pod.expected.qos,
        "pod": _name_files(pod.expected.files),
        "container": _name_files({file: first[file] for file in COMPARED}),
        "oom_score_adj": first[OOM],
    }


def _select_first_cgroup(pod: ObservedPod) -> ObservedCgroup:
    return pod.first.cgroup if pod.first else ObservedCgroup()


def _list_first_oom_score_adjs(pod: ObservedPod) -> list[int]:
    return list(pod.first.oom_score_adjs) if pod.first else []


def _select_containers(pod: ObservedPod) -> dict[str, ObservedContainer]:
    return {container.name: container for container in pod.containers}


def _name_process_value(container: ObservedContainer, name: str) -> str:
    """Return the name that reports give to a container's value, such as ``container app oom_score``.

    If the pod has only one container, the name is just ``oom_score``.
    """
    return name if container.is_alone else f"{container.title} {name}"


CGROUP_FILES = Record[ObservedCgroup](
    [
        *map(_declare_file, FILES),
        FieldPerKey("file", lambda cgroup: cgroup.more, _declare_additional_file),
    ]
)
CGROUP = replace(CGROUP_FILES, locate=locate_by_title("{}"))

CONTAINER = Record[ObservedContainer](
    [
        Field("kind", lambda item: item.kind, rule=NOT_COMPARED),
        Include(CGROUP_FILES, lambda item: item.cgroup),
        # The number of processes varies between runs.
        Field(
            "oom_score_adj_all",
            lambda item: list(item.oom_score_adjs),
            lambda item: item.oom_source,
            applies=lambda item: bool(item.oom_score_adjs),
            rule=NOT_COMPARED,
        ),
        Field(
            "",
            lambda item: sorted(set(item.oom_score_adjs)),
            lambda item: item.oom_source,
            quantity="different oom_score_adj values",
            applies=lambda item: len(set(item.oom_score_adjs)) > 1,
        ),
        Field(
            "oom_score_adj",
            lambda item: item.oom_score_adj,
            lambda item: item.oom_source,
            quantity=lambda item: _name_process_value(item, "oom_score_adj"),
            rule=SETTING,
        ),
        Field(
            "oom_score",
            lambda item: item.oom_score,
            lambda item: item.oom_source,
            quantity=lambda item: _name_process_value(item, "oom_score"),
            rule=OOM_SCORE,
            why_unknown=lambda item: item.cgroup.usage_doubt,
        ),
        Field("expected", lambda item: _name_files(item.expected), rule=NOT_COMPARED),
        Field("env", lambda item: item.env, quantity=lambda item: f"container {item.name}", table_order=2),
        Field(
            "write",
            lambda item: item.write,
            quantity=lambda item: f"container {item.name} write",
            applies=lambda item: item.write is not None,
            table_order=3,
        ),
    ],
    locate=lambda place, name, item: replace(place, title=item.title),
)

VOLUME = Record[dict[str, Sourced]](
    [
        Field("size_mib", lambda sizes: sizes["size_mib"], rule=SETTING, table_order=1),
        Field("used_mib", lambda sizes: sizes["used_mib"], rule=Rule(is_sampled=True, noise=1), table_order=1),
    ],
    locate=locate_by_title("volume {}"),
)
VOLUMES = Record[ObservedPod]([Collection("volumes", VOLUME, lambda pod: pod.volumes, "volume")])

CLASS_FIELDS: tuple[Field[ObservedPod], ...] = (
    Field(
        "stored",
        lambda pod: pod.listed.stored if pod.listed else None,
        lambda pod: pod.source("spec", "resources"),
        quantity="pod-level block",
        rule=SETTING,
    ),
    Field(
        "status_class",
        lambda pod: pod.status_class,
        lambda pod: pod.source("status", "qosClass"),
        quantity="class",
        rule=SETTING,
    ),
    Field(
        "cgroup_class",
        lambda pod: pod.cgroup_class,
        lambda pod: pod.cgroup.source,
        quantity="class of the cgroup",
        rule=SETTING,
    ),
)

POD_ITSELF = Record[ObservedPod](
    [
        *CLASS_FIELDS,
        Field("cgroup_path", lambda pod: pod.path, lambda pod: pod.cgroup.source, rule=NOT_COMPARED),
        Alias(Field("expected_class", lambda pod: pod.expected.qos if pod.expected else None)),
        Alias(Field("class", lambda pod: pod.status_class)),
        Alias(Field("path", lambda pod: pod.path)),
        Field("", lambda pod: pod.slice, lambda pod: pod.cgroup.source, quantity="slice", rule=SETTING),
        Nested("pod", CGROUP, lambda pod: pod.cgroup),
        Alias(Nested("container", CGROUP, _select_first_cgroup)),
        Alias(Field("oom_score_adj_all", _list_first_oom_score_adjs)),
        Alias(Field("oom_score_adj", lambda pod: pod.first.oom_score_adj if pod.first else None)),
        Alias(
            Field(
                "oom_score",
                lambda pod: pod.first.oom_score if pod.first else None,
                why_unknown=lambda pod: pod.cgroup.usage_doubt,
            )
        ),
        Field("expected", _read_expected, rule=NOT_COMPARED),
    ],
)
"""The measured values of a pod itself, such as its QoS class and cgroup, without its ``containers`` and ``volumes``."""

POD = Record[ObservedPod](
    [
        Include(POD_ITSELF, lambda pod: pod),
        Collection("containers", CONTAINER, _select_containers, "container"),
        Include(VOLUMES, lambda pod: pod),
    ],
    locate=locate_pod,
)
PODS = Collection[NodeSnapshot]("pods", POD, lambda node: node.pods, "pod")
