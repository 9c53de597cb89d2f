"""What the reports add for the claims of the bundled experiment, which reproduces the article."""

import tomllib
from collections.abc import Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from lab.claims.history import list_released
from lab.claims.language import Claim, applies
from lab.core.bundled import BUNDLED
from lab.core.formatting import join_with_and
from lab.core.model import Cell, sha256_json
from lab.core.texts import read_text
from lab.experiment.cases import HELPERS
from lab.results.earlier.revisions import find_unstamped_settings
from lab.results.store import Attempt

TITLE = "An Empty resources: {} Makes Kubernetes 1.34 to 1.36 Pods BestEffort"
HEADING = "Does an empty `resources: {}` make a pod BestEffort?"
"""The heading of the bundled CLAIM.md, which a user who asks another question in a clone may leave as it is."""
SUBJECT_YAML = "spec:\n  resources: {}"
EFFECTS_TITLE = "A pod with `resources: {}`"
EMPTY_BLOCK_CLAIM = "class-empty-block"
FIXED_CLAIM = "class-fixed"
CPU_CLAIM = "cpu-starved"
POD_DIGESTS = {
    "class": "9fcbbf82fa3b2c90",
    "kernel": "9fcbbf82fa3b2c90",
    "quota": "4cba4f07b27f4f96",
    "cpu": "3f571d3948f896c7",
    "eviction": "ad6a4e49f24317df",
    "eviction-priority": "c619139c9fd30832",
}
"""What :func:`hash_pods` returns for the bundled pods as released, because the manifests of a clone can be edited."""
DIGEST_CHARS = 16


@dataclass(frozen=True, slots=True)
class Finding:
    """A finding of the article, and the claims that state it. The effect of the first claim shows it."""

    topic: str
    stage: str
    claims: tuple[str, ...]


FINDINGS = (
    Finding("the QoS class", "class", (EMPTY_BLOCK_CLAIM, FIXED_CLAIM, "class-controls")),
    Finding("the kernel's settings", "kernel", ("kernel-empty-block", "kernel-fixed", "kernel-container-limits-stay")),
    Finding("the share of CPU", "cpu", (CPU_CLAIM, "cpu-equal")),
    Finding("the quota's answer", "quota", ("quota-empty-block", "quota-fixed", "quota-controls")),
    Finding("the eviction order", "eviction", ("eviction-order", "eviction-not-by-class", "eviction-no-kernel-kill")),
)


def hash_pods(attempt: Attempt) -> str:
    """Hash the pods and the quota of an attempt, and which of them is the control of the CPU stage."""
    stamped = {**attempt.stamp.inputs, **find_unstamped_settings(attempt)}
    inputs = {"control": stamped.get("stages/cpu.compare")}
    for name, digest in stamped.items():
        kind, _, case = name.partition("/")
        if kind == "manifest" and (case == "quota" or case not in HELPERS):
            inputs[name] = digest
    return sha256_json(inputs)[:DIGEST_CHARS]


def ran_article_pods(attempt: Attempt) -> bool:
    """Return whether an attempt ran exactly the article's pods, whatever the manifests say today."""
    return hash_pods(attempt) == POD_DIGESTS.get(attempt.stage)


def lacks_pods_for(claims: Sequence[Claim], attempt: Attempt) -> bool:
    """Return whether an attempt ran other pods than the bundled ones among these claims describe."""
    has_bundled_claim = any(claim.stage == attempt.stage and claim.digest in list_released() for claim in claims)
    return has_bundled_claim and not ran_article_pods(attempt)


def describe_other_pods(stages: Sequence[str]) -> str:
    """Return the sentence that replaces the bundled headlines of these stages, or an empty string for no stage."""
    if not stages:
        return ""
    names = join_with_and([f"`{stage}`" for stage in stages])
    subject = "it is" if len(stages) == 1 else "they are"
    return f"{names} ran other pods, so {subject} not compared with the article."


def list_claims(finding: Finding) -> list[Claim]:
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
    return claims_text == read_text(BUNDLED / "CLAIM.md")


def has_main_claim(claims: Sequence[Claim]) -> bool:
    """Return whether the claims include the article's first one, that the empty block makes a pod BestEffort."""
    return any(_is_bundled(claim, EMPTY_BLOCK_CLAIM) for claim in claims)


def title_effects(claims: Sequence[Claim], *, has_block: bool) -> str:
    """Return the header above the labels of the effects. ``has_block`` says that no stage ran other pods."""
    topics = [finding.claims[0] for finding in FINDINGS]
    has_other_effects = any(claim.effect and claim.id not in topics for claim in claims)
    is_about_block = has_block and has_main_claim(claims) and not has_other_effects
    return EFFECTS_TITLE if is_about_block else "What happens"


def is_article(claims: Sequence[Claim]) -> bool:
    """Return whether any of the claims states a finding of the article. A run of one stage has only some of them."""
    return any(map(is_released, claims))


def is_released(claim: Claim) -> bool:
    """Return whether this is one of the article's claims, with the expressions that the lab has released."""
    return _is_bundled(claim, claim.id)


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
