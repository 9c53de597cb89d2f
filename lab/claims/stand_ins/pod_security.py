"""Find the warnings of Pod Security that are about the lab's ``hostNetwork``, and not about the user's pods."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written
from lab.experiment.substitution.decisions import HOST_NETWORK
from lab.stages.common.pod_use import Addition

_HOST_NAMESPACES = ("hostNetwork", "hostPID", "hostIPC")
_ONLY_HOST_NAMESPACES = re.compile(r"Warning: (\S+)( \(and \d+ other pods?\))?: host namespaces(?= Warning: |$)")
"""One warning covers all pods with the same violations. A step stores all warnings on one line."""
_WARNING = replace(HOST_NETWORK, values=frozenset({"step.message"}))


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each step that labels a Namespace, if a pod is listed only for what the lab has added."""
    namespaces = {name: pod.namespace for name, pod in written.pods.items()}
    for moment in moments:
        for first, has_others in _ONLY_HOST_NAMESPACES.findall(moment.state.message):
            neighbours = [name for name in moment.state.pods if namespaces.get(name) == namespaces.get(first)]
            listed = {name: moment.edited.get(name) for name in (neighbours if has_others else [first])}
            changed = [
                name
                for name, pod in listed.items()
                if pod and HOST_NETWORK.applies(pod) and not any(map(pod.original.get, _HOST_NAMESPACES))
            ]
            yield moment.doubt(_WARNING, changed)
