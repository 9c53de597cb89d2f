"""Find the steps in which Pod Security's warning about existing pods may be another for the pods as they were written.

The API server judges the pods that run. Those have the lab's ``hostNetwork``, and lack host paths and host ports.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.core.model import JSON
from lab.experiment.substitution.decisions import HOST_NETWORK, KEEP_A_CLUSTER, Decision
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.stages.common.pod_use import Addition

_HOST_NAMESPACES = ("hostNetwork", "hostPID", "hostIPC")
_HEADING = 'Warning: existing pods in namespace "{}" violate the new PodSecurity enforce level "{}:latest"'
_WARNED_NAMESPACE = re.compile(r'existing pods in namespace "([^"]+)" violate [^"]+"(\w+)')
_LABELLED_NAMESPACE = re.compile(r"(?:namespaces?|ns)/(\S+) .*pod-security\.\S+enforce\b.*?(baseline|restricted)", re.S)
_VIOLATIONS = re.compile(r"Warning: (\S+)( \(and \d+ other pods?\))?: (.+?)(?= Warning: |$)")
"""One warning covers all pods with the same violations. A step stores all warnings on one line."""
_MESSAGE = frozenset({"step.message"})
_ADDED = replace(HOST_NETWORK, values=_MESSAGE)
_REMOVED = Decision(values=_MESSAGE, action="removes the host paths or host ports of {pods}", remedy=KEEP_A_CLUSTER)


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each step that labels a Namespace, if the lab has changed what a pod in it violates."""
    for moment in moments:
        patch = get_mapping(moment.step, "patch")
        labelled = _LABELLED_NAMESPACE.match(f"{patch.get('object')} {patch.get('body')}")
        enforced = _WARNED_NAMESPACE.search(moment.state.message) or labelled
        if enforced and not moment.state.is_refused:
            namespace, level = enforced.groups()
            residents = [name for name, pod in written.pods.items() if pod.namespace == namespace]
            existing = [name for name in residents if name in moment.state.pods and name in moment.edited]
            yield from _doubt_added(moment, existing)
            yield from _doubt_removed(moment, existing, _HEADING.format(namespace, level))


def _doubt_added(moment: Moment, existing: Sequence[str]) -> Iterator[Addition]:
    pods = {name: moment.edited[name] for name in existing}
    changed = [name for name, pod in pods.items() if HOST_NETWORK.applies(pod)]
    changed = [name for name in changed if not any(map(pods[name].original.get, _HOST_NAMESPACES))]
    for match in _VIOLATIONS.finditer(moment.state.message):
        first, has_others, violations = match.groups()
        listed = [name for name in changed if has_others or name == first]
        if violations == "host namespaces":
            yield moment.doubt(_ADDED, listed)
        elif "host namespaces" in violations:
            own_violations = re.sub("host namespaces, |, host namespaces", "", match[0])
            yield _doubt_difference(moment, _ADDED, listed, moment.state.message.replace(match[0], own_violations))


def _doubt_removed(moment: Moment, existing: Sequence[str], heading: str) -> Iterator[Addition]:
    for name in existing:
        pod = moment.edited[name]
        if removed := sorted(_list_host_access(pod.original) - _list_host_access(pod.substituted)):
            warning = f"{heading} Warning: {name}: {', '.join(removed)}"
            yield _doubt_difference(moment, _REMOVED, [name], f"{moment.state.message} {warning}")


def _list_host_access(spec: JSON) -> set[str]:
    """Return Pod Security's names for a pod's host paths and host ports, at both levels."""
    names = set()
    if any("hostPath" in volume for volume in list_mappings(spec, "volumes")):
        names |= {"hostPath volumes", "restricted volume types"}
    if any(port.get("hostPort") for container in list_containers(spec) for port in list_mappings(container, "ports")):
        names.add("hostPort")
    return names


def _doubt_difference(moment: Moment, decision: Decision, pods: Sequence[str], other_message: str) -> Addition:
    """A claim keeps its verdict if it only looks for a text that both messages have, or that both lack."""
    message = moment.state.message
    return replace(moment.doubt(decision, pods), spares=lambda text: (text in message) == (text in other_message))
