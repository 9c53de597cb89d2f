"""What the reports add for the claims of the bundled experiment, which reproduces the article."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from lab.claims.language import Claim, parse_claims
from lab.core.bundled import BUNDLED
from lab.core.texts import read_text

SUBJECT_YAML = "spec:\n  resources: {}"
EMPTY_BLOCK_CLAIM = "class-empty-block"
CPU_CLAIM = "cpu-starved"


def get_subject(claims: Sequence[Claim]) -> str:
    """Return the YAML that the claims are about, or an empty string if they are not those of the article."""
    is_article = any(_is_bundled(claim, EMPTY_BLOCK_CLAIM) for claim in claims)
    return SUBJECT_YAML if is_article else ""


def has_effect_if_missed(claim: Claim) -> bool:
    """Return whether every value that misses the claim's prediction still shows its effect.

    The article's CPU claim predicts a ratio below 10% and is falsified from 50%. In between, the pod is still starved.
    """
    return _is_bundled(claim, CPU_CLAIM)


def _is_bundled(claim: Claim, name: str) -> bool:
    return claim.id == name and claim.digest in _read_bundled_digests()


@cache
def _read_bundled_digests() -> frozenset[str]:
    text = read_text(BUNDLED / "CLAIM.md")
    claims = parse_claims(text, on_error=lambda error: None)
    return frozenset(claim.digest for claim in claims)
