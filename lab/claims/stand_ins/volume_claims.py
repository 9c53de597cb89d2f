"""Find the pods whose PersistentVolumeClaims would exceed a quota. The lab creates none for a pod or a StatefulSet."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from fractions import Fraction

from lab.claims.stand_ins.demands import TRY_ALL_REPLICAS, Demand, Moment, find_crowded
from lab.claims.stand_ins.written import Written, WrittenObject, WrittenPod
from lab.core.formatting import join_with_and
from lab.core.model import JSON, ParseError
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.manifest.workloads import get_mapping
from lab.rules.defaults import parse_resource_list
from lab.rules.usage import Usage
from lab.stages.common.pod_use import Addition


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the missing claims decide. Those of a StatefulSet outlast it, unless its policy deletes them."""
    owners: dict[str, WrittenPod] = {}
    for moment in moments:
        owners = {name: pod for name, pod in owners.items() if _retains_claims(pod)}
        owners |= {name: pod for name, pod in written.pods.items() if pod.claims and name in moment.state.pods}
        for quota in written.quotas:
            if quota.exists_at(moment.name):
                in_namespace = {name: pod for name, pod in owners.items() if pod.namespace == quota.namespace}
                yield from _check_quota(quota, in_namespace, written.claims, moment)


def _retains_claims(pod: WrittenPod) -> bool:
    policy = get_mapping(pod.specs.get("StatefulSet", {}), "persistentVolumeClaimRetentionPolicy")
    return "StatefulSet" in pod.kinds and policy.get("whenDeleted") != "Delete"


def _check_quota(
    quota: WrittenObject, owners: dict[str, WrittenPod], claims: Iterable[WrittenObject], moment: Moment
) -> Iterator[Addition]:
    """The API server itself counts the ``claims`` that have manifests of their own."""
    if not owners:
        return
    demands = [
        Demand(name=name, turn=(moment.turns.get(name, 0),), usage=_compute_usage(pod.claims), replicas=pod.replicas)
        for name, pod in owners.items()
    ]
    for claim in claims:
        if claim.namespace == quota.namespace and claim.exists_at(moment.name):
            turn = moment.turns.get(claim.case, -1)
            demands.append(Demand(name=claim.case, turn=(turn,), usage=_compute_usage([claim.spec])))
    hard = moment.read_limits(quota)
    action = f"does not count the volume claims of {join_with_and(list(owners))} against the quota {quota.name}"
    decision = Decision(values=values.OF_POD, action=action, remedy=TRY_ALL_REPLICAS)
    yield from moment.doubt_admission(decision, find_crowded(demands, hard))
    yield moment.doubt(decision, find_crowded(demands, hard, only_first=True))


def _compute_usage(specs: Iterable[JSON]) -> Usage:
    """Source: ``Usage`` in pkg/quota/v1/evaluator/core/persistent_volume_claims.go."""
    usage: Usage = defaultdict(Fraction)
    for spec in specs:
        # The API server will name a malformed field.
        with suppress(ParseError):
            size = parse_resource_list(get_mapping(spec, "resources"), "requests").get("storage", Fraction())
            usage["count/persistentvolumeclaims"] += 1
            for prefix in ("", f"{spec.get('storageClassName')}.storageclass.storage.k8s.io/"):
                usage[f"{prefix}persistentvolumeclaims"] += 1
                usage[f"{prefix}requests.storage"] += size
    return usage
