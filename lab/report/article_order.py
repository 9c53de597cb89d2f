"""Keep reports true if the claims that list the article's eviction order meet other pods.

For example, ``evict-emp`` is evicted first once it uses 400 MiB, with or without its empty ``resources: {}``. The
bundled CLAIM.md compares the order with a fixed list, and so would call the pod's place "changed". Users have copies of
that file, so its expressions are recognised here, whatever the id and the label of their claim.
"""

import ast
from collections.abc import Sequence

from lab.claims.expressions import compile_expression
from lab.claims.language import Claim
from lab.core.model import Verdict, sha256_json
from lab.parsers.pods import parse_lab_pods
from lab.results.reading import Reading
from lab.stages.eviction.observation import Evictions

ORDERS = {
    "eviction": ["be", "ctl", "gua-ctl", "emp", "gua-emp"],
    "eviction-priority": ["be", "low", "ctl", "gua-ctl", "emp", "gua-emp"],
}
"""The eviction order of the bundled pods, by stage."""
POD_DIGESTS = {"eviction": "d85389cd965aa90b", "eviction-priority": "d1e8fa08c87a5b9b"}
"""The start of the hash of those pods' manifests. In a clone, the user edits the bundled files themselves."""
RELEASED_EFFECT = "'unchanged' if all([order == {order} for order in orders]) else 'changed'"
"""The effect of the bundled claim. Whoever renames or removes a pod has to edit its list, so any list is recognised."""
UNCHANGED = "unchanged"
CANNOT_TELL = "cannot tell"


def reword_effect(claim: Claim, attempt: Reading) -> str:
    """Return what replaces the bundled effect for other pods than the article's, or else an empty string.

    The empty block has not changed a pod's place if the order is that of usage minus request, because that ranking does
    not read the QoS class.
    """
    evictions = attempt.observation
    if not isinstance(evictions, Evictions) or not _has_released_effect(claim) or _has_article_pods(attempt):
        return ""
    follows_usage = "kubelet_source" in (evictions.models or ())
    return UNCHANGED if follows_usage and _has_evicted_empty_block(attempt, evictions) else CANNOT_TELL


def lists_article_order(claim: Claim) -> bool:
    """Return whether a claim is falsified by every eviction order but that of the bundled pods."""
    if claim.stage not in ORDERS:
        return False
    return _is_same(claim.falsify, f"any([order != {ORDERS[claim.stage]} for order in orders])")


def explain_falsified(claim: Claim, attempts: Sequence[Reading]) -> str:
    """Return what follows the verdict if other pods have falsified the article's order, or else an empty string."""
    if not lists_article_order(claim):
        return ""
    for attempt in attempts:
        verdicts = {judgement.claim: judgement.verdict for judgement in attempt.judgements}
        if verdicts.get(claim.id) is Verdict.FALSIFIED and not _has_article_pods(attempt):
            return f"This claim lists the article's order, which other pods need not follow: {advise_edit(claim)}."
    return ""


def advise_edit(claim: Claim) -> str:
    """Return a clause that says where to write another eviction order."""
    return f"write yours in `predict` (CLAIM.md line {claim.predict_line}) and in `falsify`"


def _has_released_effect(claim: Claim) -> bool:
    """Return whether a claim's effect calls one listed eviction order "unchanged", and every other one "changed"."""
    if claim.effect is None:
        return False
    show = claim.effect.show
    lists = [ast.unparse(node) for node in ast.walk(compile_expression(show)) if isinstance(node, ast.List)]
    return len(lists) == 1 and _is_same(show, RELEASED_EFFECT.format(order=lists[0]))


def _is_same(expression: str, released: str) -> bool:
    """Compare two expressions without their spaces and their style of quotes."""
    return ast.dump(compile_expression(expression)) == ast.dump(compile_expression(released))


def _has_article_pods(attempt: Reading) -> bool:
    """Return whether an attempt has measured the article's eviction pods, whatever the files say today."""
    names = attempt.observation.pods if isinstance(attempt.observation, Evictions) else ()
    manifests = {name: attempt.stamp.inputs.get(f"manifest/{name}") for name in names}
    return sha256_json(manifests).startswith(POD_DIGESTS[attempt.stage])


def _has_evicted_empty_block(attempt: Reading, evictions: Evictions) -> bool:
    """Return whether the API server has stored ``resources: {}`` for a pod that the kubelet then evicted."""
    stored = parse_lab_pods(attempt.raw()["1-pods-before.json"])
    order = evictions.repetitions[0].order or ()
    evicted = [name for name, short_name in evictions.pods.items() if short_name in order]
    return any(stored[name].spec.get("resources") == {} for name in evicted)
