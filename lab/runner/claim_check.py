"""Check the claims of an experiment before a node boots."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.history import ClaimFile
from lab.claims.judge import warn_about_restarts
from lab.claims.language import Claim
from lab.claims.names import find_unknown_names
from lab.core.model import UsageError
from lab.experiment import Experiment
from lab.stages import by_name
from lab.stages.common.shapes import describe_view


def find_errors(claims: Sequence[Claim], experiment: Experiment) -> Iterator[str]:
    """Yield every name in a claim that no measurement could provide."""
    for claim in claims:
        if claim.stage in by_name:
            errors = find_unknown_names(claim, describe_view(claim.stage, experiment))
        else:
            errors = [f"unknown stage {claim.stage}; available: {', '.join(by_name)}"]
        yield from (f"CLAIM.md line {claim.line}: claim {claim.id}: {error}" for error in errors)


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
    try:
        has_pods = bool(by_name[claim.stage].pods(experiment))
    except UsageError:
        has_pods = False
    return "" if has_pods else f"CLAIM.md line {claim.line}: claim {claim.id}: stage {claim.stage} has no pods"


def list_warnings(claims: Sequence[Claim], experiment: Experiment) -> list[str]:
    """List the claims that read a value which one of the lab's substitutions decides."""
    never = [
        name
        for name in experiment.pods
        if (spec := experiment.cases[name].spec) and "restartPolicy" not in spec
        if experiment.render_spec(name).get("restartPolicy") == "Never"
    ]
    return [f"claim {claim.id}: {text}" for claim in claims if (text := warn_about_restarts(claim, never))]
