"""Diagnose a GitLab Runner by its job pod. Both answers need evidence; everything else is "possibly"."""

import re
from collections.abc import Sequence
from dataclasses import replace

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.workloads import Object, get_mapping
from lab.rules.defaults import apply_defaults
from lab.rules.qos import Behaviour, classify
from labtools.admission.resource_errors import find_resource_errors
from labtools.scan import advice
from labtools.scan.cure import PATCH_FLAG
from labtools.scan.diagnosis import RUNNER_CONFIG, ScanDiagnosis
from labtools.scan.effects import BEST_EFFORT_EFFECTS, list_effects
from labtools.scan.facts import VERSIONS
from labtools.scan.gitlab.config import Runner
from labtools.scan.gitlab.patches import PodSpecPatch, are_enabled, list_value_sources, read_patches
from labtools.scan.gitlab.pod import JobPod, build_job_pod
from labtools.scan.gitlab.toml_templates import RENDERED
from labtools.scan.producers import RUNNER, Producer, sends_empty_block

_RESOURCE_KEY = re.compile(r"(helper_|service_|pod_)?(cpu|memory)_(request|limit)(_overwrite_max_allowed)?")
_BUG = Behaviour.EMPTY_BLOCK_SHADOWS
_FIXED = Behaviour.FIXED
_MAX_SERVICES = 10
_FIXED_VERSION = "this version sends no empty block"
_CHECK_OWN_SETTINGS = "make sure that the runner's own settings and patches leave no empty or partial `resources`"


def diagnose_runner(runner: Runner, ranges: Sequence[Object], *, all_ranges: bool, clean_jobs: bool) -> ScanDiagnosis:
    """Diagnose a runner on Kubernetes 1.34 to 1.36.

    ``ranges`` are the LimitRanges of its jobs, and ``all_ranges`` means that there are no others. ``clean_jobs`` means
    that job pods were read and none has a block.
    """
    patches = read_patches(runner.table)
    active = patches if are_enabled(runner.table) else []
    base = _build_base(runner, patches, active)
    try:
        result = _assess(base, runner, active, ranges, all_ranges)
        if result.affected is None and clean_jobs:
            result = replace(base, affected=False, note="its job pods have no pod-level resources")
        if active and PATCH_FLAG not in get_mapping(runner.table, "feature_flags"):
            unpatched = _assess(base, runner, [], ranges, all_ranges)
            if result.affected is False and unpatched.affected is not False:
                fix = f"set {PATCH_FLAG} = true in [runners.feature_flags], which jobs cannot override"
                result = replace(base, note=f"affected if a job disables {PATCH_FLAG}", fixes=(fix,))
    except ParseError as error:
        result = replace(base, note=f"cannot evaluate a pod_spec patch or LimitRange: {printable(str(error))}")
    if result.affected is False:
        note = result.note
        if runner.release and runner.release.may_set_image and note == _FIXED_VERSION:
            note += ", unless `valuesFrom`, which was not read, sets another image"
        if others := _name_other_patches(active):
            note += f"; also active: {others}"
        return replace(result, note=note, effects=(), fixes=(), no_help=())
    if result.affected is None:
        return replace(result, note=f"{result.note}; to find out, run `lab scan --live` while a job is running")
    return result


def _build_base(runner: Runner, patches: Sequence[PodSpecPatch], active: Sequence[PodSpecPatch]) -> ScanDiagnosis:
    """Return the diagnosis of a runner that is possibly affected, which the assessment refines."""
    names = [*_list_keys(runner), *runner.variables]
    sources = [name for name in names if "pod" in name.lower()]
    if _is_fixed_version(runner):
        fixes: tuple[str, ...] = (_CHECK_OWN_SETTINGS,)
    else:
        fixes = advice.advise_runner(_describe_cure_risk(runner, sources, patches))
    return ScanDiagnosis(
        file=runner.file,
        line=runner.line,
        kind="runner",
        namespace=runner.namespace,
        path="runners.kubernetes",
        name=printable(runner.name) or None,
        inside=runner.inside,
        reason=RUNNER_CONFIG,
        affected=None,
        classes={},
        producer=Producer(RUNNER, " or ".join(runner.versions)),
        warning=_describe_deletion(sources, active),
        effects=BEST_EFFORT_EFFECTS,
        fixes=fixes,
        no_help=advice.RUNNER_NON_FIXES,
    )


def _describe_cure_risk(runner: Runner, sources: list[str], patches: Sequence[PodSpecPatch]) -> str:
    """Return the harm that the patch of `lab cure` would do. ``sources`` set pod-level values."""
    risks = []
    if deleted := ", ".join(sources + list_value_sources(patches)):
        risks.append(f"delete the pod-level requests and limits from {deleted}")
    others = _name_other_patches(patches)
    if others and not are_enabled(runner.table):
        risks.append(f"enable the inactive {others}")
    if RENDERED in runner.settings:
        risks.append("delete any pod-level requests and limits that the template adds")
    return " and ".join(risks)


def _name_other_patches(patches: Sequence[PodSpecPatch]) -> str:
    return ", ".join(patch.title for patch in patches if not patch.deletes)


def _assess(
    base: ScanDiagnosis, runner: Runner, patches: Sequence[PodSpecPatch], ranges: Sequence[Object], all_ranges: bool
) -> ScanDiagnosis:
    is_fixed = _is_fixed_version(runner)
    pod = build_job_pod(runner.settings, patches, runner.variables, empty=not is_fixed)
    block = pod.spec.get("resources")
    if block is None and is_fixed:
        return replace(base, affected=False, note=_FIXED_VERSION)
    if pod.block_unknowns:
        return replace(base, note=f"depends on {', '.join(pod.block_unknowns)}, which the scan does not evaluate")
    if block is None:
        return replace(base, affected=False, note="a pod_spec patch deletes the block")
    classes = {behaviour.label: classify(pod.spec, behaviour, ranges) for behaviour in VERSIONS}
    if any(block.values()):
        return _assess_pod_values(replace(base, classes=classes), runner, patches, ranges, pod)

    base = replace(base, fixes=_advise_empty_block(runner, patches, base.fixes))
    conditions = []
    if not _is_version_decisive(runner):
        conditions.append("GitLab Runner is 18.10.0 or later and below 19.5.0")
    if classes[_BUG.label] == classes[_FIXED.label]:
        sources = _list_request_sources(runner, pod, all_ranges)
        if not sources:
            return replace(base, affected=False, note="job pods request nothing, so they are BestEffort anyway")
        conditions.append(f"jobs get requests from {' or '.join(sources)}")
    if any(key.startswith("pod_") and "overwrite" in key for key in _list_keys(runner)):
        conditions.append("a job sets no KUBERNETES_POD_* resources")
    if conditions:
        return replace(base, note=f"affected if {', and '.join(conditions)}")
    return replace(base, affected=True)


def _assess_pod_values(
    base: ScanDiagnosis, runner: Runner, patches: Sequence[PodSpecPatch], ranges: Sequence[Object], pod: JobPod
) -> ScanDiagnosis:
    """Assess a runner whose job pod has pod-level values. ``base`` has the classes of that pod."""
    actual = base.classes[_BUG.label]
    right = base.classes[_FIXED.label]
    differs = actual != right
    unknowns = pod.container_unknowns
    effects: tuple[str, ...] = ()
    if differs and not unknowns:
        effects = list_effects(pod.spec, actual, right, ranges)
    base = replace(
        base,
        effects=effects,
        fixes=(advice.RUNNER_POD_VALUES,),
        no_help=advice.RUNNER_POD_VALUES_NON_FIXES,
    )
    limits = get_mapping(pod.spec["resources"], "limits")
    if unknowns and not ("cpu" in limits and "memory" in limits):
        return replace(base, note=f"1.37 derives the missing pod-level limits from {', '.join(unknowns)}")
    note = f"job pods have pod-level values and are {actual}"
    for services in range(_MAX_SERVICES):
        job = build_job_pod(runner.settings, patches, runner.variables, empty=True, services=services)
        errors = _describe_rejection(job, ranges)
        if not errors:
            continue
        if services:
            return replace(base, affected=differs, note=f"{note}; jobs that add {services} or more services fail")
        warning = f"Kubernetes 1.34 to 1.36 rejects its job pods: {errors}. Correct or remove these values."
        return replace(base, affected=False, classes={}, warning=f"{base.warning} {warning}".strip())
    return replace(base, affected=differs, note=note)


def _is_fixed_version(runner: Runner) -> bool:
    return bool(runner.versions) and not any(map(sends_empty_block, runner.versions))


def _is_version_decisive(runner: Runner) -> bool:
    """Return whether a version is known, and all known ones agree on sending the empty block."""
    answers = {sends_empty_block(version) for version in runner.versions}
    return len(answers) == 1


def _advise_empty_block(runner: Runner, patches: Sequence[PodSpecPatch], fixes: tuple[str, ...]) -> tuple[str, ...]:
    """Adjust the fixes if the runner's own patch adds the empty block."""
    if _is_fixed_version(runner):
        return (advice.RUNNER_OWN_BLOCK,)
    upgraded = build_job_pod(runner.settings, patches, runner.variables, empty=False)
    if upgraded.spec.get("resources") is None:
        return fixes
    # The upgrade alone would leave the block.
    return (f"{advice.RUNNER_UPGRADE}, and {advice.RUNNER_OWN_BLOCK}", *fixes[1:])


def _list_request_sources(runner: Runner, pod: JobPod, all_ranges: bool) -> list[str]:
    """List what may still give requests to the containers of a job."""
    sources = list(pod.container_unknowns)
    sources += [key for key in _list_keys(runner) if not key.startswith("pod_")]
    if not all_ranges:
        sources.append("a LimitRange")
    if not (runner.environment_known or runner.variables):
        sources.append("the runner's environment")
    return sources


def _list_keys(runner: Runner) -> list[str]:
    return [key for key, value in runner.settings.items() if value and _RESOURCE_KEY.fullmatch(key)]


def _describe_rejection(pod: JobPod, ranges: Sequence[Object]) -> str:
    defaulted = apply_defaults(pod.spec, _BUG.defaults, ranges)
    errors = find_resource_errors(pod.spec, defaulted, _BUG, ranges)
    return "" if pod.container_unknowns else printable("; ".join(errors))


def _describe_deletion(sources: list[str], patches: Sequence[PodSpecPatch]) -> str:
    """Return a warning if a patch deletes pod-level values, otherwise an empty string."""
    deleting = [index for index, patch in enumerate(patches) if patch.deletes]
    if not deleting:
        return ""
    last = deleting[-1]
    deleted = ", ".join(sources + list_value_sources(patches[:last]))
    if not deleted:
        return ""
    return (
        f"{patches[last].title} deletes the pod-level requests and limits from {deleted}. Remove it. If some jobs "
        "have no pod-level values, use GitLab Runner 19.5.0 or later, or `lab cure` on Kubernetes 1.36."
    )
