"""Compute a pod's QoS class, the reason for it, and its cgroup settings on each version."""

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from fractions import Fraction
from functools import cache, partial
from itertools import groupby
from typing import Any

from lab.core.model import ParseError
from lab.core.version import parse_minor
from lab.manifest.read import format_path
from lab.manifest.workloads import Object, Workload, drop_nulls
from lab.rules.cgroups import GUARANTEED, LOG_QUADRATIC
from lab.rules.defaults import (
    COMPUTE,
    PodLevelDefaults,
    PodResources,
    aggregate,
    apply_defaults,
    parse_resource_list,
    read_limit_range_defaults,
    read_pod,
    select_defaulting,
)
from lab.rules.expected import NodeRules, compute_expected
from lab.rules.pods import are_all_containers_limited, compute_pod_request
from lab.rules.qos import Behaviour, select_behaviour
from lab.rules.validation import find_validation_errors
from lab.workload_stages.pod_history.downward_api import find_node_sized_variables
from labtools.admission.limit_ranges import read_constraints
from labtools.admission.notation import Notation, format_memory, get_name
from labtools.admission.overhead import apply_overhead, find_overhead_errors, find_runtime_class
from labtools.admission.resource_errors import find_resource_errors, find_version_errors
from labtools.admission.versions import LAST_CHECKED
from labtools.pods.quantities import (
    fill_placeholders,
    find_invalid_quantity,
    find_mapping_placeholder,
    remove_placeholders,
)
from labtools.pods.scope import cite
from labtools.why.explanation import DEFAULT_NODE_MEMORY, Explanation, VersionAnswer, drop_advice, format_versions
from labtools.why.formulas import explain_values
from labtools.why.limit_ranger import read_added_defaults
from labtools.why.mistakes import (
    find_blank_quantities,
    find_conflicting_defaults,
    find_unit_mistakes,
    find_zero_storage_limit,
)
from labtools.why.reasons import CLASSES, Clause, Reason, explain_class
from labtools.why.running import apply_status, classify_recreated, read_resize_state
from labtools.why.volumes import find_oversized_volumes

FINISHED = ("Succeeded", "Failed")
_UNUSUAL_QUANTITY = 987_001
"""Stands for a placeholder, which must not equal a written quantity by accident."""


def parse_minors(text: str) -> tuple[int, ...]:
    """Parse a list such as ``1.36,v1.37.1`` into sorted minor versions."""
    versions = text.replace(",", " ").split()
    return tuple(sorted({parse_minor(version) for version in versions}))


def explain_workload(
    workload: Workload, minors: Sequence[int], node_memory: int | None = None, *, brief: bool = False
) -> Explanation:
    """Explain a pod on each version. Without ``node_memory``, assume a node that fits the pod.

    A ``brief`` explanation has neither advice nor cgroup values, which take most of the time.
    """
    filled = drop_nulls(workload.spec)
    concrete = workload
    if path := find_mapping_placeholder(filled):
        return Explanation(error=f"{format_path(path)} is a placeholder; substitute it to get the class")
    if has_placeholders := fill_placeholders(filled, _UNUSUAL_QUANTITY):
        owner = {**workload.owner, "spec": filled} if workload.is_pod else workload.owner
        concrete = replace(workload, spec=filled, owner=owner)
    qos = workload.status.get("qosClass")
    if qos and qos not in CLASSES:
        return Explanation(error=f"status.qosClass is {qos!r}; expected one of {', '.join(CLASSES)}")
    compute = _explain_running if workload.is_stored else _explain_new
    try:
        if not has_placeholders:
            return compute(workload, minors, node_memory, brief)
        # Versions that reject the filled-in quantities alike may still differ in class, so they are merged later.
        results = [compute(concrete, [minor], node_memory, brief) for minor in minors]
        answers = _merge_answers(_hide_quantities(result.answers[0], workload) for result in results)
    except ParseError as error:
        return Explanation(error=_locate_error(concrete) or str(error))
    warning = "placeholders are assumed to be valid, distinct and above 0; substitute them to get the cgroup settings"
    memory = node_memory or DEFAULT_NODE_MEMORY
    return replace(results[-1], answers=answers, warnings=[warning], node_memory=memory, has_placeholders=True)


def _explain_new(workload: Workload, minors: Sequence[int], node_memory: int | None, brief: bool) -> Explanation:
    limit_ranges = workload.get_context("LimitRange")
    spec = apply_overhead(workload.spec, workload.get_context("RuntimeClass"))
    pod = apply_defaults(spec, Behaviour.FIXED.defaults, limit_ranges)
    memory, too_large = _size_node(spec, pod, node_memory)
    answers = explain_versions(workload, minors, memory, brief=brief)
    notation = Notation(spec, limit_ranges)
    mistakes = [*find_unit_mistakes(spec, pod, notation), *find_zero_storage_limit(pod)]
    if mistakes:
        # Advice would copy the mistake.
        answers = [drop_advice(answer) for answer in answers]
    return Explanation(
        answers=answers,
        warnings=[
            *mistakes,
            *find_oversized_volumes(spec, pod, notation, minors[-1]),
            *too_large,
            *find_node_sized_variables(spec, pod),
            *find_conflicting_defaults(spec, limit_ranges),
            *_find_omissions(workload, minors),
        ],
        node_memory=memory,
        defaults=[cite(obj) for obj in select_defaulting(spec, limit_ranges)],
    )


def _explain_running(workload: Workload, minors: Sequence[int], node_memory: int | None, brief: bool) -> Explanation:
    """Explain a stored pod. It has passed admission, so only the kubelet's version matters."""
    status = workload.status
    spec, changes = apply_status(workload.spec, status)
    pod = apply_defaults(spec, PodLevelDefaults.DROPPED)
    if "resources" in spec:
        pod = replace(pod, block=read_pod(spec).block)
    memory, too_large = _size_node(spec, pod, node_memory)
    qos = status["qosClass"]
    limit_ranges = workload.get_context("LimitRange")
    # LimitRanges bound the advice, unless they are newer than the pod and would change it.
    is_outdated = _would_get_defaults(spec, pod, limit_ranges)
    bounds = () if is_outdated else limit_ranges
    computed = _find_reason(spec, qos, minors[-1], bounds, advise=not brief)
    kept = Clause("a pod keeps the class that it was created with")
    reason = computed or Reason(qos=qos, clauses=(kept,), higher="")
    if brief:
        answers = [VersionAnswer(minors=tuple(minors), reason=reason)]
    else:
        answers = _explain_kubelets(spec, pod, reason, minors, memory)

    notation = Notation(spec, ())
    warnings = [*find_unit_mistakes(spec, pod, notation), *find_zero_storage_limit(pod)]
    if changes:
        state = read_resize_state(status) or "Proposed"
        warnings.append(f"a resize is pending ({state}): {', '.join(changes)}")
    if warnings or is_outdated:
        answers = [drop_advice(answer) for answer in answers]
    warnings += find_oversized_volumes(spec, pod, notation, minors[-1])
    warnings += find_node_sized_variables(spec, pod)
    may_differ = computed is None or pod.block or changes or limit_ranges
    recreated = classify_recreated(workload, minors) if may_differ else {}
    for new_qos, group in recreated.items():
        warnings.append(f"a recreated pod would be {new_qos} on {format_versions(group)}")
    if is_outdated:
        warnings.append("a recreated pod would get defaults from a LimitRange")
    if status.get("phase") in FINISHED:
        warnings.append(f"the pod has terminated ({status['phase']}) and no longer has cgroups")
    warnings += too_large
    return Explanation(
        answers=answers,
        warnings=warnings,
        node_memory=memory,
        added_defaults=read_added_defaults(workload.metadata),
        is_stored=True,
        recreated=recreated,
    )


def _would_get_defaults(spec: Object, pod: PodResources, limit_ranges: Sequence[Object]) -> bool:
    """Return whether LimitRanges would change the containers of a stored pod."""
    if not limit_ranges:
        return False
    defaulted = apply_defaults(spec, PodLevelDefaults.DROPPED, limit_ranges)
    return defaulted != replace(pod, block=None)


def _explain_kubelets(
    spec: Object, pod: PodResources, reason: Reason, minors: Sequence[int], memory_bytes: int
) -> list[VersionAnswer]:
    """Compute the cgroup settings of a stored pod for each version of the kubelet."""
    compute = partial(_build_answer, spec, pod, reason)
    if not _is_same_on_all_kubelets(pod, reason.qos):
        return _merge_versions(minors, memory_bytes, spec, compute)
    newest = minors[-1]
    answer = compute(newest, assume_node(newest, memory_bytes))
    return [replace(answer, minors=tuple(minors))]


def _is_same_on_all_kubelets(pod: PodResources, qos: str) -> bool:
    """Return whether a pod has nothing in which kubelets differ: sidecars, pod-level resources or a posted class."""
    if pod.block is not None or pod.sidecars:
        return False
    return qos != GUARANTEED or all(are_all_containers_limited(pod, name, LAST_CHECKED) for name in COMPUTE)


def _hide_quantities(answer: VersionAnswer, workload: Workload) -> VersionAnswer:
    """Keep the class, and remove whatever was computed from the quantities that stand for placeholders."""
    clauses = tuple(clause.drop_quantities() for clause in answer.reason.clauses)
    reason = replace(answer.reason, clauses=clauses)
    known = drop_nulls(workload.spec)
    remove_placeholders(known)
    minor = answer.minors[0]
    certain = explain(replace(workload, spec=known), minor, select_behaviour(minor, {}), None)
    refused = tuple(error for error in answer.refused if error in certain.refused)
    branches = [replace(branch, files=dict.fromkeys(branch.files)) for branch in answer.tree.branches]
    blank_tree = replace(answer.tree, files=dict.fromkeys(answer.tree.files), branches=tuple(branches))
    return drop_advice(replace(answer, tree=blank_tree, reason=reason, refused=refused))


def explain_versions(
    workload: Workload, minors: Sequence[int], memory_bytes: int, *, brief: bool = False
) -> list[VersionAnswer]:
    """Explain a pod on each version, merging adjacent equal answers. Raise ParseError for an invalid quantity."""

    def compute(minor: int, node: NodeRules) -> VersionAnswer:
        # Up to 1.36 the API server stores a submitted class: see lab.rules.qos.
        posted = workload.status.get("qosClass") if minor <= 36 else None
        return explain(workload, minor, select_behaviour(minor, {}), None if brief else node, posted)

    return _merge_versions(minors, memory_bytes, workload.spec, compute)


def _merge_versions(
    minors: Sequence[int], memory_bytes: int, spec: Object, compute: Callable[[int, NodeRules], VersionAnswer]
) -> list[VersionAnswer]:
    def select_rules(minor: int) -> tuple[Behaviour, bool, list[str]]:
        """Return everything that depends on the version, so that equal versions are computed once."""
        errors = list(find_version_errors(spec, minor))
        node = assume_node(minor, memory_bytes)
        return select_behaviour(minor, {}), node.protects_sidecars, errors

    answers = []
    for _, members in groupby(minors, key=select_rules):
        group = tuple(members)
        answer = compute(group[0], assume_node(group[0], memory_bytes))
        answers.append(replace(answer, minors=group))
    return _merge_answers(answers)


def _merge_answers(candidates: Iterable[VersionAnswer]) -> list[VersionAnswer]:
    answers: list[VersionAnswer] = []
    for answer in candidates:
        if answers and _agree(answers[-1], answer):
            answers[-1] = replace(answer, minors=answers[-1].minors + answer.minors)
        else:
            answers.append(answer)
    return answers


def _agree(first: VersionAnswer, second: VersionAnswer) -> bool:
    if first.refused or second.refused:
        return first.refused == second.refused
    return first.reason == second.reason and first.tree == second.tree


def explain(
    workload: Workload, minor: int, behaviour: Behaviour, node: NodeRules | None, posted: str | None = None
) -> VersionAnswer:
    """Explain a new pod on one version, briefly if there is no node. A ``posted`` class overrides the computed one."""
    limit_ranges = workload.get_context("LimitRange")
    runtime_classes = workload.get_context("RuntimeClass")
    spec = apply_overhead(drop_nulls(workload.spec), runtime_classes)
    pod = apply_defaults(spec, behaviour.defaults, limit_ranges)
    reason = explain_class(spec, behaviour, limit_ranges, advise=node is not None)
    if posted and posted != reason.qos:
        because = f"the API server keeps the manifest's `status.qosClass`; without `status` it is {reason.qos}"
        reason = Reason(qos=posted, clauses=(Clause(because),), higher="")
    refused = (
        *find_validation_errors(spec),
        *find_version_errors(spec, minor),
        *find_overhead_errors(workload.spec, runtime_classes, minor, is_template=not workload.is_pod),
        *find_resource_errors(spec, pod, behaviour, limit_ranges),
    )
    if node is None:
        return VersionAnswer(minors=(minor,), reason=reason, refused=refused)
    answer = _build_answer(spec, pod, reason, minor, node)
    return replace(answer, refused=refused)


def _build_answer(spec: Object, pod: PodResources, reason: Reason, minor: int, node: NodeRules) -> VersionAnswer:
    values = compute_expected(spec, pod, reason.qos, node)
    derive = cache(partial(explain_values, spec, pod, reason.qos, node))
    return VersionAnswer(minors=(minor,), reason=reason, tree=values, derive=derive)


def explain_stored(spec: Mapping[str, Any], qos: str) -> str:
    """Explain why a defaulted pod has class ``qos``; return an empty string if no known version assigns it."""
    reason = _find_reason(spec, qos, 37, (), advise=False)
    return ", ".join(reason.because) if reason else ""


def _find_reason(spec: Object, qos: str, minor: int, limit_ranges: Sequence[Object], *, advise: bool) -> Reason | None:
    """Return the reason of a version that assigns ``qos``, preferring ``minor``."""
    preferred = select_behaviour(minor, {})
    behaviours = (preferred, Behaviour.FIXED, Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.BEFORE_1_34)
    for behaviour in dict.fromkeys(behaviours):
        reason = explain_class(spec, behaviour, limit_ranges, advise=advise)
        if reason.qos == qos:
            return reason
    return None


def assume_node(minor: int, memory_bytes: int) -> NodeRules:
    """Return the rules of a node with runc 1.3.2 or later and default feature gates."""
    return NodeRules(kubelet_minor=minor, formula=LOG_QUADRATIC, memory_bytes=memory_bytes, pod_level=minor >= 34)


def _size_node(spec: Object, pod: PodResources, node_memory: int | None) -> tuple[int, list[str]]:
    """Return the node's memory, and a warning if the pod does not fit."""
    request = compute_pod_request(pod, "memory", parse_resource_list(spec, "overhead"))
    limits = dict(aggregate(pod, "limits"))
    if pod.block:
        limits.update(pod.block.limits)
    if max([request, *limits.values()]) > 10**100:
        raise ParseError("a quantity is too large", "above 1e100")
    memory = node_memory or _fit_node_memory(request, limits.get("memory", request))
    if request < memory:
        return memory, []
    return memory, [f"the pod's memory request does not fit on a node with {format_memory(memory)}"]


def _fit_node_memory(request: Fraction, limit: Fraction) -> int:
    """Double the default until it covers the limit and exceeds the request, as a node reserves some memory."""
    memory = DEFAULT_NODE_MEMORY
    while memory <= request or memory < limit:
        memory *= 2
    return memory


def _find_omissions(workload: Workload, minors: Sequence[int]) -> Iterator[str]:
    """Yield a warning for each part of the pod that the answers leave out."""
    spec = workload.spec
    yield from find_blank_quantities(spec)
    name = spec.get("runtimeClassName")
    if name and not spec.get("overhead") and not find_runtime_class(spec, workload.get_context("RuntimeClass")):
        yield (
            f"the overhead of RuntimeClass {name} is unknown and not included in the pod's cgroup; "
            "add the RuntimeClass to the input"
        )
    dropping = [minor for minor in minors if minor in (32, 33)]
    if dropping and read_pod(spec).filled_block:
        yield (
            f"on {format_versions(dropping)} the API server drops `resources` next to `containers`, "
            "because the PodLevelResources feature gate is disabled by default"
        )


def _locate_error(workload: Workload) -> str:
    """Name the quantity, LimitRange or RuntimeClass that cannot be parsed; empty if the cause is elsewhere."""
    if invalid := find_invalid_quantity(dict(workload.spec)):
        path, quantity = invalid
        return f"{format_path(path)} is not a Kubernetes quantity: {quantity!r:.80}"
    for obj in workload.get_context("LimitRange", "RuntimeClass"):
        try:
            if obj["kind"] == "LimitRange":
                read_limit_range_defaults(obj)
                read_constraints([obj])
            elif find_runtime_class(workload.spec, [obj]):
                parse_resource_list(apply_overhead(workload.spec, [obj]), "overhead")
        except ParseError as error:
            return f"{obj['kind']} {get_name(obj)}: {error}"
    return ""
