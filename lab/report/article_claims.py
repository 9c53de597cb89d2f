"""What the reports add for the claims of the bundled experiment, which reproduces the article."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from lab.claims.language import Claim, applies
from lab.core.bundled import BUNDLED
from lab.core.model import Cell
from lab.core.texts import read_text
from lab.rules.qos import FIX_GATE

TITLE = "An Empty resources: {} Makes Kubernetes 1.34 to 1.36 Pods BestEffort"
SUBJECT_YAML = "spec:\n  resources: {}"
CAUSE = (
    "The cause: `ComputePodQOS` takes the class from `spec.resources` whenever that field is not nil. An empty `{}` is "
    "not nil, so the containers' requests and limits are never read."
)
FIX_CONDITION = (
    "The fix adds the condition `IsPodLevelResourcesSet`: `spec.resources` decides the class only if it has a request "
    f"or a limit. It needs the feature gate `{FIX_GATE}`, which is on by default from 1.37."
)
EMPTY_BLOCK_CLAIM = "class-empty-block"
FIXED_CLAIM = "class-fixed"
CPU_CLAIM = "cpu-starved"
CPU_FIXED_CLAIM = "cpu-equal"
FIX_CLAIMS = (FIXED_CLAIM, "kernel-fixed", "quota-fixed", CPU_FIXED_CLAIM)
"""The claims whose headlines are about the versions with the fix."""


@dataclass(frozen=True, slots=True)
class Finding:
    """A finding of the article, and the claims that state it. The effect of the first claim shows it."""

    topic: str
    stage: str
    claims: tuple[str, ...]


FINDINGS = (
    Finding("the QoS class", "class", (EMPTY_BLOCK_CLAIM, FIXED_CLAIM, "class-controls")),
    Finding("the kernel's settings", "kernel", ("kernel-empty-block", "kernel-fixed", "kernel-container-limits-stay")),
    Finding("the share of CPU", "cpu", (CPU_CLAIM, CPU_FIXED_CLAIM)),
    Finding("the quota's answer", "quota", ("quota-empty-block", "quota-fixed", "quota-controls")),
    Finding("the eviction order", "eviction", ("eviction-order", "eviction-not-by-class", "eviction-no-kernel-kill")),
)


def list_claims(finding: Finding) -> list[Claim]:
    """Return the bundled claims that state a finding."""
    return [claim for claim in _read_bundled_claims() if claim.id in finding.claims]


def has_bug(cell: Cell) -> bool:
    """Return whether an empty pod-level block is predicted to decide the QoS class in this cell."""
    return _applies(EMPTY_BLOCK_CLAIM, cell)


def has_fix(cell: Cell) -> bool:
    """Return whether the cell has pod-level resources and the fix. One without that feature has no bug either."""
    return _applies(FIXED_CLAIM, cell)


def _applies(name: str, cell: Cell) -> bool:
    return any(claim.id == name and applies(claim, cell) for claim in _read_bundled_claims())


def is_bundled_text(claims_text: str) -> bool:
    """Return whether this is the text of the bundled CLAIM.md."""
    return claims_text == read_text(BUNDLED / "CLAIM.md")


def get_subject(claims: Sequence[Claim]) -> str:
    """Return the YAML that the claims are about, or an empty string if they are not those of the article."""
    is_article = any(_is_bundled(claim, EMPTY_BLOCK_CLAIM) for claim in claims)
    return SUBJECT_YAML if is_article else ""


def title_effects(claims: Sequence[Claim], *, has_block: bool) -> str:
    """Return the header above the labels of the effects. ``has_block`` says that each stage had the empty block."""
    topics = [finding.claims[0] for finding in FINDINGS]
    has_other_effects = any(claim.effect and claim.id not in topics for claim in claims)
    is_about_block = has_block and get_subject(claims) and not has_other_effects
    return "A pod with `resources: {}`" if is_about_block else "What happens"


def is_article(claims: Sequence[Claim]) -> bool:
    """Return whether any of the claims states a finding of the article. A run of one stage has only some of them."""
    return any(map(is_released, claims))


def is_released(claim: Claim) -> bool:
    """Return whether this is one of the article's claims, with the expressions that the lab has released."""
    return _is_bundled(claim, claim.id)


def is_cpu_claim(claim: Claim) -> bool:
    """Return whether this is one of the two claims that state the article's finding on CPU."""
    return _is_bundled(claim, CPU_CLAIM) or _is_bundled(claim, CPU_FIXED_CLAIM)


def has_effect_if_missed(claim: Claim) -> bool:
    """Return whether every value that misses the claim's prediction still shows its effect.

    The article's CPU claim predicts a ratio below 10% and is falsified from 50%. In between, the pod is still starved.
    """
    return _is_bundled(claim, CPU_CLAIM)


def _is_bundled(claim: Claim, name: str) -> bool:
    return claim.id == name and any(claim.digest == bundled.digest for bundled in _read_bundled_claims())


@cache
def _read_bundled_claims() -> tuple[Claim, ...]:
    """Return the claims as they were released, because the bundled CLAIM.md of a clone is the user's to edit."""
    text = read_text(Path(__file__).with_name("article_claims.toml"))
    return tuple(Claim(id=name, title=name, line=0, **table) for name, table in tomllib.loads(text).items())
