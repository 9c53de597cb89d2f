"""Classify the default controllers of kube-controller-manager, of which the lab runs few.

An entry is either the function that finds what the controller's absence decides, or the reason why it decides nothing.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence

from lab.claims.stand_ins import (
    budgets,
    mounts,
    namespaces,
    replica_usage,
    room,
    services,
    shared_volumes,
    volume_claims,
    workloads,
)
from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, Decision
from lab.kubernetes.upstream import upstream_config
from lab.stages.common.pod_use import Addition

type Rule = Callable[[Written, Sequence[Moment]], Iterator[Addition]]

_EMPTY_TOKEN = Decision(
    values=values.OUTCOME | values.COMMAND,
    action="runs no controller that would put a token into the Secret of {pods}",
    remedy=KEEP_A_CLUSTER,
)
_TAINTED_DEVICE = Decision(
    values=values.OUTCOME | values.EXISTENCE | values.ROOM,
    action="runs no controller that would evict {pods} from a tainted device",
    remedy=KEEP_A_CLUSTER,
)


def _list_token_users(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    yield Addition(decision=_EMPTY_TOKEN, pods=[name for name, pod in written.pods.items() if pod.reads_token_secret])


def _list_device_users(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    for moment in moments:
        if any(rule.exists_at(moment.name) for rule in written.device_taints):
            pods = [name for name, pod in moment.state.pods.items() if pod.spec.get("resourceClaims")]
            yield moment.doubt(_TAINTED_DEVICE, pods)


def _list_replica_effects(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    yield from room.list_additions(written, moments)
    yield from replica_usage.list_additions(written, moments)


_RUNS = "the lab runs it"
_FOR_STORAGE = "it acts only on bound volumes, which a substitution removes or replaces, and declares that"
_FOR_CERTIFICATES = "it serves clients of the certificates API, which no measured pod can be"
_NO_POD = "no value of a pod depends on the objects that it changes"

CONTROLLERS: Mapping[str, Rule | str] = {
    **dict.fromkeys(upstream_config.CONTROLLERS, _RUNS),
    "certificatesigningrequest-approving-controller": _FOR_CERTIFICATES,
    "certificatesigningrequest-cleaner-controller": _FOR_CERTIFICATES,
    "certificatesigningrequest-signing-controller": _FOR_CERTIFICATES,
    "clusterrole-aggregation-controller": "the lab runs it wherever the API server enforces RBAC for users",
    "cronjob-controller": workloads.list_additions,
    "daemonset-controller": workloads.list_additions,
    "deployment-controller": workloads.list_additions,
    "device-taint-eviction-controller": _list_device_users,
    "disruption-controller": budgets.list_additions,
    "endpoints-controller": services.list_additions,
    "endpointslice-controller": services.list_additions,
    "endpointslice-mirroring-controller": services.list_additions,
    "ephemeral-volume-controller": volume_claims.list_additions,
    "garbage-collector-controller": "no pod of the lab has an owner, and a step deletes the pod itself",
    # Its minReplicas count as replicas. It adds more only for metrics, which need an add-on.
    "horizontal-pod-autoscaler-controller": _list_replica_effects,
    "job-controller": workloads.list_additions,
    "kube-apiserver-serving-clustertrustbundle-publisher-controller": _FOR_CERTIFICATES,
    "legacy-serviceaccount-token-cleaner-controller": "it acts only on tokens that were not used for a year",
    "node-ipam-controller": "the lab gives its node a range of addresses itself",
    "persistentvolume-attach-detach-controller": shared_volumes.list_additions,
    "persistentvolume-binder-controller": mounts.list_additions,
    "persistentvolume-expander-controller": _FOR_STORAGE,
    "persistentvolume-protection-controller": _FOR_STORAGE,
    "persistentvolumeclaim-protection-controller": namespaces.list_additions,
    "podcertificaterequest-cleaner-controller": _NO_POD,
    "podgroup-protection-controller": _NO_POD,
    "replicaset-controller": workloads.list_additions,
    "replicationcontroller-controller": workloads.list_additions,
    "resourcepoolstatusrequest-controller": _NO_POD,
    "service-cidr-controller": _NO_POD,
    "serviceaccount-token-controller": _list_token_users,
    "statefulset-controller": workloads.list_additions,
    "storage-version-migrator-controller": _NO_POD,
    "storageversion-garbage-collector-controller": _NO_POD,
    "ttl-after-finished-controller": workloads.list_additions,
    "ttl-controller": "it lets the kubelet cache objects for longer only in a cluster of over 100 nodes",
    "validatingadmissionpolicy-status-controller": _NO_POD,
    "volumeattributesclass-protection-controller": _FOR_STORAGE,
}
