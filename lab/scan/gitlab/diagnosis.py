"""Diagnose a GitLab Runner by its job pod. Both answers need evidence; everything else is "possibly"."""

from __future__ import annotations

import re
from collections.abc import Sequence
from dataclasses import replace

from lab.core.model import ParseError
from lab.core.texts import printable
from lab.manifest.workloads import Object, get_mapping
from lab.rules.defaults import apply_defaults
from lab.rules.qos import Behaviour, classify
from lab.rules.validation import find_resource_errors
from lab.scan import advice
from lab.scan.cure import PATCH_FLAG
from lab.scan.diagnosis import RUNNER_CONFIG, Diagnosis
from lab.scan.effects import BEST_EFFORT_EFFECTS, list_effects
from lab.scan.facts import VERSIONS
from lab.scan.gitlab.config import Runner
from lab.scan.gitlab.patches import Patch, are_enabled, list_value_sources, read_patches
from lab.scan.gitlab.pod import JobPod, build_job_pod
from lab.scan.gitlab.toml_templates import RENDERED
from lab.scan.producers import RUNNER, Producer, sends_empty_block

_RESOURCE_KEY = re.compile(r"(helper_|service_|pod_)?(cpu|memory)_(request|limit)(_overwrite_max_allowed)?")
_BUG, _FIXED = Behaviour.EMPTY_BLOCK_SHADOWS, Behaviour.FIXED
_MAX_SERVICES = 10
_FIXED_VERSION = "this version sends no empty block"
_CHECK_OWN_SETTINGS = "make sure that the runner's own settings and patches leave no empty or partial `resources`"


def diagnose_runner(runner: Runner, ranges: Sequence[Object], *, all_ranges: bool, clean_jobs: bool) -> Diagnosis:
    """Diagnose a runner on Kubernetes 1.34 to 1.36.

    ``ranges`` are the LimitRanges of its jobs, and ``all_ranges`` means that there are no others. ``clean_jobs`` means
    that job pods were read and none has a block.
    """
    patches, enabled = read_patches(runner.table), are_enabled(runner.table)
    active = patches if enabled else []
    sources = [name for name in (*_list_keys(runner), *runner.variables) if "pod" in name.lower()]
    risks = []
    if deleted := ", ".join(sources + list_value_sources(patches)):
        risks.append(f"delete the pod-level requests and limits from {deleted}")
    others = ", ".join(patch.title for patch in patches if not patch.deletes)
    if others and not enabled:
        risks.append(f"enable the inactive {others}")
    if RENDERED in runner.settings:
        risks.append("delete any pod-level requests and limits that the template adds")
    base = Diagnosis(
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
        fixes=advice.advise_runner(" and ".join(risks)),
        no_help=advice.RUNNER_NON_FIXES,
    )
    if runner.versions and not any(map(sends_empty_block, runner.versions)):
        base = replace(base, fixes=(_CHECK_OWN_SETTINGS,))
    try:
        result = _assess(base, runner, active, ranges, all_ranges)
        if result.affected is None and clean_jobs:
            result = replace(base, affected=False, note="its job pods have no pod-level resources")
        optional = active and PATCH_FLAG not in get_mapping(runner.table, "feature_flags")
        unpatched = _assess(base, runner, [], ranges, all_ranges) if optional else result
        if result.affected is False and unpatched.affected is not False:
            fix = f"set {PATCH_FLAG} = true in [runners.feature_flags], which jobs cannot override"
            result = replace(base, note=f"affected if a job disables {PATCH_FLAG}", fixes=(fix,))
    except ParseError as error:
        result = replace(base, note=f"cannot evaluate a pod_spec patch or LimitRange: {printable(str(error))}")
    if result.affected is False:
        note = result.note
        if runner.release and runner.release.may_set_image and note == _FIXED_VERSION:
            note += ", unless `valuesFrom`, which was not read, sets another image"
        if others and enabled:
            note += f"; also active: {others}"
        return replace(result, note=note, effects=(), fixes=(), no_help=())
    if result.affected is None:
        return replace(result, note=f"{result.note}; to find out, run `lab scan --live` while a job is running")
    return result


def _assess(
    base: Diagnosis, runner: Runner, patches: Sequence[Patch], ranges: Sequence[Object], all_ranges: bool
) -> Diagnosis:
    sends = set(map(sends_empty_block, runner.versions))
    pod = build_job_pod(runner.settings, patches, runner.variables, empty=sends != {False})
    block = pod.spec.get("resources")
    if block is None and sends == {False}:
        return replace(base, affected=False, note=_FIXED_VERSION)
    if pod.block_unknowns:
        return replace(base, note=f"depends on {', '.join(pod.block_unknowns)}, which the scan does not evaluate")
    if block is None:
        return replace(base, affected=False, note="a pod_spec patch deletes the block")
    classes = {behaviour.label: classify(pod.spec, behaviour, ranges) for behaviour in VERSIONS}
    differs, unknowns = classes[_BUG.label] != classes[_FIXED.label], list(pod.container_unknowns)
    if any(block.values()):
        base = replace(
            base,
            classes=classes,
            effects=(),
            fixes=(advice.RUNNER_POD_VALUES,),
            no_help=advice.RUNNER_POD_VALUES_NON_FIXES,
        )
        if differs and not unknowns:
            base = replace(base, effects=list_effects(pod.spec, classes[_BUG.label], classes[_FIXED.label], ranges))
        if unknowns and not {"cpu", "memory"} <= get_mapping(block, "limits").keys():
            return replace(base, note=f"1.37 derives the missing pod-level limits from {', '.join(unknowns)}")
        note = f"job pods have pod-level values and are {classes[_BUG.label]}"
        for services in range(_MAX_SERVICES):
            job = build_job_pod(runner.settings, patches, runner.variables, empty=True, services=services)
            if not (errors := _describe_rejection(job, ranges)):
                continue
            if services:
                return replace(base, affected=differs, note=f"{note}; jobs that add {services} or more services fail")
            warning = f"Kubernetes 1.34 to 1.36 rejects its job pods: {errors}. Correct or remove these values."
            return replace(base, affected=False, classes={}, warning=f"{base.warning} {warning}".strip())
        return replace(base, affected=differs, note=note)
    if sends == {False}:
        base = replace(base, fixes=(advice.RUNNER_OWN_BLOCK,))
    elif build_job_pod(runner.settings, patches, runner.variables, empty=False).spec.get("resources") is not None:
        # The upgrade alone would leave the block that the runner's own patch adds.
        base = replace(base, fixes=(f"{advice.RUNNER_UPGRADE}, and {advice.RUNNER_OWN_BLOCK}", *base.fixes[1:]))
    conditions = [] if len(sends) == 1 else ["GitLab Runner is 18.10.0 or later and below 19.5.0"]
    if not differs:
        unknowns += [key for key in _list_keys(runner) if not key.startswith("pod_")]
        unknowns += [] if all_ranges else ["a LimitRange"]
        unknowns += [] if runner.environment_known or runner.variables else ["the runner's environment"]
        if not unknowns:
            return replace(base, affected=False, note="job pods request nothing, so they are BestEffort anyway")
        conditions.append(f"jobs get requests from {' or '.join(unknowns)}")
    if any(key.startswith("pod_") and "overwrite" in key for key in _list_keys(runner)):
        conditions.append("a job sets no KUBERNETES_POD_* resources")
    if conditions:
        return replace(base, note=f"affected if {', and '.join(conditions)}")
    return replace(base, affected=True)


def _list_keys(runner: Runner) -> list[str]:
    return [key for key, value in runner.settings.items() if value and _RESOURCE_KEY.fullmatch(key)]


def _describe_rejection(pod: JobPod, ranges: Sequence[Object]) -> str:
    errors = find_resource_errors(pod.spec, apply_defaults(pod.spec, _BUG.defaults, ranges), ranges)
    return "" if pod.container_unknowns else printable("; ".join(errors))


def _describe_deletion(sources: list[str], patches: Sequence[Patch]) -> str:
    """Return a warning if a patch deletes pod-level values, otherwise an empty string."""
    last = max((index for index, patch in enumerate(patches) if patch.deletes), default=None)
    if last is None or not (deleted := ", ".join(sources + list_value_sources(patches[:last]))):
        return ""
    return (
        f"{patches[last].title} deletes the pod-level requests and limits from {deleted}. Remove it. If some jobs "
        "have no pod-level values, use GitLab Runner 19.5.0 or later, or `lab cure` on Kubernetes 1.36."
    )
