"""What the reports add for the claims of the bundled experiment, which reproduces the article."""

from __future__ import annotations

from collections.abc import Sequence
from functools import cache

from lab.claims.language import Claim, parse_claims
from lab.core.bundled import BUNDLED
from lab.core.texts import read_text

EMPTY_BLOCK = "spec:\n  resources: {}"
EMPTY_BLOCK_CLAIM = "class-empty-block"
CPU_CLAIM = "cpu-starved"
SAME_MISS = "The article missed the same prediction: it measured 10.6% to 14.3%."


def get_subject(claims: Sequence[Claim]) -> str:
    """Return the YAML that the claims are about, or an empty string if they are not those of the article."""
    is_article = any(_is_bundled(claim, EMPTY_BLOCK_CLAIM) for claim in claims)
    return EMPTY_BLOCK if is_article else ""


def describe_same_miss(claim: Claim) -> str:
    """Say that the article missed this prediction too, or return an empty string."""
    return SAME_MISS if _is_bundled(claim, CPU_CLAIM) else ""


def _is_bundled(claim: Claim, name: str) -> bool:
    return claim.id == name and claim.digest in _read_bundled_digests()


@cache
def _read_bundled_digests() -> frozenset[str]:
    text = read_text(BUNDLED / "CLAIM.md")
    claims = parse_claims(text, on_error=lambda error: None)
    return frozenset(claim.digest for claim in claims)
