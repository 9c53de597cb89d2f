"""Classify the settings that the lab gives its kubelet.

An entry is either the function that finds what the setting decides, or the reason why it decides nothing.
"""

from collections.abc import Iterator, Mapping, Sequence

from lab.claims.stand_ins import room, services
from lab.claims.stand_ins.controllers import Rule
from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import Decision
from lab.experiment.substitution.pod_state import PodState
from lab.kubernetes.contract import PRESSURE_TRANSITION_S, advise_disk_thresholds
from lab.manifest.workloads import get_mapping, list_mappings
from lab.stages.common.pod_use import Addition

DEFAULT_TRANSITION_S = 300
_TRANSITION = "evictionPressureTransitionPeriod"
_MEMORY_TAINT = "node.kubernetes.io/memory-pressure"
_NODE = [""]
"""The pods of an addition that decides a value of the node."""


def _list_unwritten(setting: str, written: Written, moments: Sequence[Moment]) -> Iterator[Moment]:
    """Yield the moments until the user's own value of a setting takes effect."""
    for moment in moments:
        if written.kubelet is None or setting in (*written.kubelet, *get_mapping(moment.step, "kubelet")):
            return
        yield moment


def _check_transition_period(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield the conditions that a default kubelet would still report, and the pods that they would keep out."""
    last_seen_s: dict[str, float] = {}
    placed: set[str] = set()
    kept_out: set[str] = set()
    for moment in _list_unwritten(_TRANSITION, written, moments):
        state = moment.state
        last_seen_s |= state.pressure_seen_s
        if _restarts_kubelet(moment):
            last_seen_s = {name: last_seen_s[name] for name in last_seen_s.keys() & state.conditions}
        recent = {name for name, seen_s in last_seen_s.items() if state.time_s - seen_s < DEFAULT_TRANSITION_S}
        ended = recent - state.conditions
        on_node = {name for name, pod in state.pods.items() if pod.is_on_node}
        arrived = on_node - placed
        placed = {name for name in on_node if not state.pods[name].is_stopping}
        kept_out = kept_out if recent else set()
        kept_out |= {name for name in arrived for condition in ended if _is_kept_out(state.pods[name], condition)}
        yield moment.doubt(_shorten_transition(values.name_values("step", *ended)), _NODE if ended else ())
        yield moment.doubt(_shorten_transition(values.OUTCOME | values.COMMAND | {"step.rejected"}), kept_out)


def _restarts_kubelet(moment: Moment) -> bool:
    step = moment.step
    return "kubelet" in step or step.get("restart") == "kubelet" or "kubelet" in get_mapping(step, "upgrade")


def _is_kept_out(pod: PodState, condition: str) -> bool:
    """The kubelet heeds a toleration only under memory pressure."""
    tolerations = list_mappings(pod.spec, "tolerations")
    effective = [toleration for toleration in tolerations if toleration.get("effect") in (None, "", "NoSchedule")]
    is_tolerated = any(toleration.get("key") in (None, "", _MEMORY_TAINT) for toleration in effective)
    return not (condition == "MemoryPressure" and is_tolerated)


def _shorten_transition(decided: frozenset[str]) -> Decision:
    return Decision(
        values=decided,
        action=f"ends a pressure condition after {PRESSURE_TRANSITION_S} s instead of five minutes",
        remedy=f'write {_TRANSITION} = "5m" under [kubelet], or "{PRESSURE_TRANSITION_S}s" to assume that',
    )


def _check_hard_thresholds(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield what the article's threshold of memory decides, and all survival once the disk has been too full."""
    full_disk = Decision(
        values=values.SURVIVAL | values.EVICTIONS | {"step.DiskPressure"},
        action="lets the disk get fuller than a default kubelet does",
        remedy=advise_disk_thresholds(has_article_threshold=written.has_article_threshold),
    )
    has_article_threshold = written.has_article_threshold
    for moment in moments:
        has_article_threshold = has_article_threshold and "evictionHard" not in get_mapping(moment.step, "kubelet")
        if has_article_threshold:
            yield room.check_threshold(moment)
    was_short = False
    for moment in _list_unwritten("evictionHard", written, moments):
        was_short = was_short or moment.state.is_short_of_disk
        if was_short:
            yield moment.doubt(full_disk, [name for name, pod in moment.state.pods.items() if pod.is_on_node] or _NODE)


_ACCESS = "it concerns only the clients of the kubelet's API"
_AS_KUBEADM = "the value is of the kind that kubeadm sets"

SETTINGS: Mapping[str, Rule | str] = {
    "address": _ACCESS,
    "authentication": _ACCESS,
    "authorization": _ACCESS,
    "cgroupDriver": _AS_KUBEADM,
    "clusterDNS": services.list_additions,
    "clusterDomain": _AS_KUBEADM,
    "containerRuntimeEndpoint": "the value is the default",
    "evictionHard": _check_hard_thresholds,
    _TRANSITION: _check_transition_period,
    "failSwapOn": "it matters only on a node with swap, for which the experiment has asked",
    "logging": "it changes only the kubelet's log",
    "nodeStatusUpdateFrequency": "a condition appears at most 5 s sooner, and the kubelet looks only every 10 s",
    "tlsCertFile": _ACCESS,
    "tlsPrivateKeyFile": _ACCESS,
}
