"""Ask for the key ``namespace`` of cases.toml if it matters where the manifests without a namespace belong.

For example, a chart names no namespace, and another file has a LimitRange of ``shop``. ``helm install -n shop`` gives
the chart's pods its defaults, and ``-n lab`` does not. The files allow both meanings, so only the user can decide.
"""

import json
import re
from collections.abc import Iterable, Iterator, Sequence

from lab.core.formatting import group_pairs
from lab.core.model import UsageError
from lab.experiment.model import Experiment
from lab.experiment.namespaces import SYSTEM_PREFIX
from lab.experiment.schema import DNS_LABEL, ENFORCE, NAMESPACE
from lab.manifest.workloads import NAMESPACED_KINDS, SERVICE
from lab.stages.common.admissions import policies, residents
from lab.stages.common.admissions.placement import StageLayout
from lab.stages.common.admissions.policies import Policy
from lab.stages.common.admissions.residents import Resident, ResidentObject, ResidentPod
from lab.stages.common.pod_use import StagePods

Candidates = Iterator[tuple[str, str]]
"""Namespaces, each with what would be different if it were the default, as in ``LimitRange caps reaches pod web``."""
_SECURITY_LABELS = (ENFORCE, "pod-security.kubernetes.io/warn")
_READS_NAME = r"(?:(?:request|metadata)\.namespace\b|namespaceObject\.metadata\.name\b)"
_COMPARES_NAME = re.compile(rf"""{_READS_NAME}\s*(?:[!=]=|in)\s*(\[[^]]*\]|["'][^"']*["'])""")
_DEFAULT_ACCOUNT = re.compile(r"(sa|serviceaccounts?)/default", re.IGNORECASE)


def require_namespace(stages: Iterable[StagePods], experiment: Experiment) -> None:
    """Raise UsageError with the lines to choose from, unless cases.toml has the key or no stage depends on it."""
    if experiment.namespace:
        return
    reasons: dict[str, str] = {}
    for stage in stages:
        reasons = find_candidates(stage, experiment) | reasons
    if not reasons:
        return
    lines = [f'  namespace = "{name}"  # {reasons[name]}' for name in sorted(reasons)]
    lines.append(f'  namespace = "{NAMESPACE}"  # a namespace of their own')
    raise UsageError(
        "some manifests name no namespace, and the results depend on where they belong. Add one of these lines at the "
        f"top of {experiment.folder / 'manifests/cases.toml'}, as you would pass -n to helm:\n" + "\n".join(lines)
    )


def find_candidates(stage: StagePods, experiment: Experiment) -> dict[str, str]:
    """Return the namespaces that would give other results than ``lab`` as the default, each with one reason."""
    layout = StageLayout(stage, experiment)
    if not layout.objects and stage.name != "steps":
        return {}
    admission = policies.list_policies(layout.objects)
    finders = (
        _find_referenced(layout),
        _find_surrounding(layout, admission),
        _find_selected(layout, admission),
        _find_changed_namespaces(layout, admission),
        _find_parameters(layout, admission),
        _find_patched_account(layout),
    )
    reasons: dict[str, str] = {}
    for finder in finders:
        for namespace, reason in finder:
            reasons.setdefault(namespace, reason)
    # As with helm, an object cannot be installed into a namespace that already has one of its kind and name.
    loose = {(obj.kind, obj.name) for obj in layout.objects if not obj.written}
    taken = {obj.written for obj in layout.objects if (obj.kind, obj.name) in loose}
    return {name: reason for name, reason in reasons.items() if name not in (NAMESPACE, *taken)}


def _pair(obj: Resident, subject: Resident) -> Candidates:
    """Yield the namespace that brings an object together with what it would affect, if only one of them names any."""
    if bool(obj.written) != bool(subject.written):
        yield obj.written or subject.written, f"{obj.title} applies to {subject.title}"


def _find_referenced(layout: StageLayout) -> Candidates:
    """A pod refers to a ConfigMap, a Secret or the like, and has none with that name beside it."""
    by_name = group_pairs(((obj.kind, obj.name), obj) for obj in layout.objects)
    present = {(obj.kind, obj.name, obj.written) for obj in layout.objects}
    for pod in layout.pods:
        for kind, name in sorted(pod.references):
            if (kind, name, pod.written) not in present:
                for obj in by_name.get((kind, name), ()):
                    yield from _pair(obj, pod)


def _find_surrounding(layout: StageLayout, admission: Sequence[Policy]) -> Candidates:
    """An object affects whatever is in its namespace, as a LimitRange does."""
    # Subjects that agree in these respects are affected alike, so one stands for all.
    pods = {(pod.written, pod.workload_kind, pod.finds_services): pod for pod in reversed(layout.pods)}
    others = {(obj.written, obj.kind): obj for obj in reversed(layout.objects)}
    subjects = group_pairs((bool(subject.written), subject) for subject in (*pods.values(), *others.values()))
    # One object of each kind and effect is enough for those without a namespace, too.
    loose = {(obj.kind, obj.name if obj.kind != SERVICE else ""): obj for obj in layout.objects if not obj.written}
    for obj in (*loose.values(), *(obj for obj in layout.objects if obj.written)):
        if not _may_surround(obj, admission):
            continue
        for subject in subjects.get(not obj.written, ()):
            if _surrounds(obj, subject):
                yield from _pair(obj, subject)


def _may_surround(obj: ResidentObject, admission: Sequence[Policy]) -> bool:
    parameters = [policy.parameter for policy in admission if policy.parameter and not policy.parameter.namespace]
    if any(parameter.matches(obj) for parameter in parameters):
        return True
    return obj.kind in (*NAMESPACED_KINDS, SERVICE) or (obj.kind, obj.name) == ("ServiceAccount", "default")


def _surrounds(obj: ResidentObject, subject: Resident) -> bool:
    if not isinstance(subject, ResidentPod):
        return obj.limits(subject.kind)
    if obj.kind == SERVICE:
        return subject.finds_services
    if obj.kind in NAMESPACED_KINDS:
        return obj.is_policy or (subject.workload_kind == "StatefulSet" and obj.limits("PersistentVolumeClaim"))
    return True


def _list_loose(layout: StageLayout) -> list[Resident]:
    """Return one pod of each kind of workload, and one object of each namespaced kind, that names no namespace."""
    pods = {pod.workload_kind: pod for pod in reversed(layout.pods) if not pod.written}
    others = {obj.kind: obj for obj in reversed(layout.objects) if not obj.written and obj.is_namespaced}
    return [*pods.values(), *others.values()]


def _find_judged(policy: Policy, subjects: Iterable[Resident]) -> Resident | None:
    return next((subject for subject in subjects if any(map(policy.judges, subject.kinds))), None)


def _find_selected(layout: StageLayout, admission: Sequence[Policy]) -> Candidates:
    """An admission policy or a webhook treats another namespace differently from ``lab``."""
    written = policies.index_labels(layout.objects)
    named = sorted({*written, *(resident.written for resident in (*layout.pods, *layout.objects))} - {""})
    in_lab = policies.get_labels(NAMESPACE, written)
    loose = _list_loose(layout)
    for policy in admission:
        subject = _find_judged(policy, loose)
        if subject is None:
            continue
        for name in (*named, *policy.list_selected_names()):
            is_selected = policy.selects(policies.get_labels(name, written))
            if is_selected != policy.selects(in_lab):
                yield name, f"{policy.title} {'applies to' if is_selected else 'does not apply to'} {subject.title}"
            elif is_selected and any(map(policy.evaluates_label, written.get(name, ()))):
                yield name, f"{policy.title} reads that namespace's labels to validate {subject.title}"
        for name in _list_compared_names(policy, named):
            yield name, f"{policy.title} reads that name to validate {subject.title}"


def _list_compared_names(policy: Policy, named: Sequence[str]) -> list[str]:
    """Return the namespaces that an expression such as ``request.namespace == 'prod'`` may tell from ``lab``.

    Most policies spare ``kube-system``, which is no reason to think that a manifest belongs there.
    """
    text = " ".join(policy.expressions)
    compared = re.findall(rf"""["']({DNS_LABEL})["']""", " ".join(_COMPARES_NAME.findall(text)))
    names = [name for name in compared if name in named or not name.startswith(SYSTEM_PREFIX)]
    has_other_use = re.search(_READS_NAME, _COMPARES_NAME.sub("", text))
    return [*names, *named] if has_other_use else names


def _find_changed_namespaces(layout: StageLayout, admission: Sequence[Policy]) -> Candidates:
    """A Namespace has a Pod Security level, or a step deletes it or changes a label that something reads."""
    pod = next((pod for pod in layout.pods if not pod.written), None)
    if pod is None:
        return
    for name, labels in policies.index_labels(layout.objects).items():
        if any(labels.get(key, "privileged") != "privileged" for key in _SECURITY_LABELS):
            yield name, f"its Pod Security level applies to {pod.title}"
    for name in layout.list_deleted_namespaces():
        yield name, f"the step that deletes it also deletes {pod.title}"
    for name, patch in residents.list_namespace_patches(layout.stage, layout.experiment):
        keys = _list_label_keys(patch)
        is_read = any(policy.reads_label(key) for policy in admission for key in keys)
        if is_read or not keys.isdisjoint(_SECURITY_LABELS):
            yield name, f"the step that changes its labels affects {pod.title}"


def _list_label_keys(patch: object) -> set[str]:
    """Return the strings of a patch of any type, among which are the keys of the labels that it changes."""
    strings = re.findall(r'"([^"]+)"', json.dumps(patch))
    return {text.removeprefix("/metadata/labels/").replace("~1", "/") for text in strings}


def _find_parameters(layout: StageLayout, admission: Sequence[Policy]) -> Candidates:
    """A binding looks for its parameters in one namespace, and they name none."""
    for policy in admission:
        parameter = policy.parameter
        if parameter is None or not parameter.namespace:
            continue
        matching = [obj for obj in layout.objects if parameter.matches(obj)]
        loose = [obj for obj in matching if not obj.written]
        if loose and not any(obj.written == parameter.namespace for obj in matching):
            yield parameter.namespace, f"{policy.title} finds {loose[0].title}"


def _find_patched_account(layout: StageLayout) -> Candidates:
    """A step patches the default ServiceAccount, which every namespace has, and no manifest says which one it means."""
    steps = layout.experiment.steps if layout.stage.name == "steps" else ()
    is_patched = any(step.patch and _DEFAULT_ACCOUNT.fullmatch(str(step.patch.object)) for step in steps)
    if is_patched and not any((obj.kind, obj.name) == ("ServiceAccount", "default") for obj in layout.objects):
        for pod in layout.pods:
            if pod.written:
                yield pod.written, f"the patch of ServiceAccount default affects {pod.title}"
