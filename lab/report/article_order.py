"""Keep reports true if the claims that list the article's eviction order meet other pods.

For example, ``evict-emp`` is evicted first once it uses 400 MiB, with or without its empty ``resources: {}``. The
bundled CLAIM.md compares the order with a fixed list, and so would call the pod's place "changed". Users have copies of
that file, so its expressions are recognised here, whatever the id and the label of their claim.
"""

import ast
import re

from lab.claims.language import Claim
from lab.report.article_claims import ran_article_pods
from lab.results.reading import Reading
from lab.stages.eviction.observation import Evictions

ORDERS = {
    "eviction": ["be", "ctl", "gua-ctl", "emp", "gua-emp"],
    "eviction-priority": ["be", "low", "ctl", "gua-ctl", "emp", "gua-emp"],
}
"""The eviction order of the bundled pods, by stage."""
_RELEASED_EFFECT = re.compile(r"'unchanged' if all\(\[order == \[[^]]*] for order in orders]\) else 'changed'")
"""The effect of the bundled claim. Whoever renames or removes a pod has to edit its list, so any list is recognised."""


def reword_effect(claim: Claim, attempt: Reading) -> str:
    """Return what replaces the bundled effect for other pods than the article's, or else an empty string.

    The empty block has not changed a pod's place if the order is that of usage minus request, because that ranking does
    not read the QoS class.
    """
    evictions = attempt.observation
    if not isinstance(evictions, Evictions) or claim.effect is None or ran_article_pods(attempt):
        return ""
    if not _RELEASED_EFFECT.fullmatch(_normalize(claim.effect.show)):
        return ""
    return "unchanged" if "kubelet_source" in (evictions.models or ()) else "cannot tell"


def lists_article_order(claim: Claim) -> bool:
    """Return whether a claim is falsified by every eviction order but that of the bundled pods."""
    return _normalize(claim.falsify) == f"any([order != {ORDERS.get(claim.stage)} for order in orders])"


def advise_edit(claim: Claim) -> str:
    """Return a clause that says where to write another eviction order."""
    return f"write yours in `predict` (CLAIM.md line {claim.predict_line}) and in `falsify`"


def _normalize(expression: str) -> str:
    return ast.unparse(ast.parse(expression, mode="eval"))
