"""Keep reports true if the claims on the article's CPU finding meet other pods.

Their headlines compare a pod that has an empty ``resources: {}`` with the same pod without it. Once the second pod
requests 100m instead of 500m, for example, the measured ratio no longer says that.
"""

from lab.claims.language import Claim
from lab.manifest.workloads import get_mapping, list_containers
from lab.report import article_claims as article
from lab.results.reading import Reading
from lab.stages.cpu.observation import Shares, is_complete, list_valid


def lacks_control(claim: Claim, attempt: Reading) -> bool:
    """Return whether a claim compares one pod with and without the block, but the attempt has measured other pods."""
    shares = attempt.observation
    if not article.is_cpu_claim(claim) or not isinstance(shares, Shares) or not is_complete(shares):
        return False
    return not has_block_in_last_pod(shares) or not has_equal_demands(shares)


def has_block_in_last_pod(shares: Shares) -> bool:
    """Return whether the last of the compared pods has ``resources: {}``, and the first has no such field."""
    first, last = (shares.specs[shares.compare[index]] for index in (0, -1))
    return "resources" not in first and last.get("resources") == {}


def has_equal_demands(shares: Shares) -> bool:
    """Return whether the first and the last compared pod have the same CPU requests, limits and busy processes."""
    return _describe_demand(shares, shares.compare[0]) == _describe_demand(shares, shares.compare[-1])


def _describe_demand(shares: Shares, name: str) -> list[object]:
    demand: list[object] = [list_valid(shares, name)[0].usage.demand.target]
    for container in list_containers(shares.specs[name]):
        resources = get_mapping(container, "resources")
        demand += [get_mapping(resources, key).get("cpu") for key in ("requests", "limits")]
    return demand
