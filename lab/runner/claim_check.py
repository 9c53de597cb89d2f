"""Check the claims of an experiment before a node boots."""

from __future__ import annotations

from collections.abc import Iterator, Sequence

from lab.claims.judge import warn_about_restarts
from lab.claims.language import Claim
from lab.claims.names import find_unknown_names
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


def list_warnings(claims: Sequence[Claim], experiment: Experiment) -> list[str]:
    """List the claims that read a value which one of the lab's substitutions decides."""
    never = [
        name
        for name in experiment.pods
        if (spec := experiment.cases[name].spec) and "restartPolicy" not in spec
        if experiment.render_spec(name).get("restartPolicy") == "Never"
    ]
    return [f"claim {claim.id}: {text}" for claim in claims if (text := warn_about_restarts(claim, never))]
