"""Check the claims of an experiment before a node boots."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.caveats import write_warning
from lab.claims.history import ClaimFile
from lab.claims.language import Claim
from lab.claims.names import find_unknown_names
from lab.claims.shapes import describe_view
from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.stages import by_name


def find_errors(claims: Sequence[Claim], experiment: Experiment) -> Iterator[str]:
    """Yield every name in a claim that no measurement could provide."""
    for claim in claims:
        if claim.stage in by_name:
            errors = find_unknown_names(claim, describe_view(claim.stage, experiment))
        else:
            errors = [f"unknown stage {claim.stage}; available: {', '.join(by_name)}"]
        for error in errors:
            yield f"CLAIM.md line {claim.line}: claim {claim.id}: {error}"


def drop_retired(file: ClaimFile, experiment: Experiment) -> ClaimFile:
    """Ignore, with a warning, the claims outside ``yaml`` blocks that do not fit the experiment."""
    retired = set()
    warnings = list(file.warnings)
    for claim in file.list_loose_claims():
        if error := _explain_misfit(claim, experiment):
            retired.add(claim.id)
            warnings.append(f"{error}. This claim is ignored, because it is not in a top-level ```yaml block")
    claims = tuple(claim for claim in file.claims if claim.id not in retired)
    return replace(file, claims=claims, warnings=tuple(warnings))


def _explain_misfit(claim: Claim, experiment: Experiment) -> str:
    if error := next(find_errors([claim], experiment), ""):
        return error
    if _list_pods(claim.stage, experiment):
        return ""
    return f"CLAIM.md line {claim.line}: claim {claim.id}: stage {claim.stage} has no pods"


def list_warnings(claims: Sequence[Claim], experiment: Experiment) -> list[str]:
    """List the claims that read a value which one of the lab's substitutions decides."""
    pods = {}
    for name in experiment.pods:
        if pod := experiment.substitute(name):
            pods[name] = pod.to_edited()
    warnings = []
    for claim in claims:
        measured = {name: pods[name] for name in _list_pods(claim.stage, experiment) if name in pods}
        if not measured:
            continue
        if text := write_warning(claim, by_name[claim.stage], measured, experiment.step_tables):
            warnings.append(f"claim {claim.id}: {text}")
    return warnings


def _list_pods(stage: str, experiment: Experiment) -> tuple[str, ...]:
    """Return the pods of a stage, or none if the experiment cannot run it."""
    if stage not in by_name:
        return ()
    try:
        return by_name[stage].pods(experiment)
    except UsageError:
        return ()
