"""Find out whether the load on a container ran to its end. Before that, its peak is only a lower bound."""

from __future__ import annotations

from collections.abc import Set

from lab.rules.expected import REGULAR_CONTAINER
from lab.tools.tryout.limits.trials import Target, is_meant_to_complete
from lab.tools.tryout.rounds import Round


def list_unfinished(watch: Round, target: Target, jobs: Set[str]) -> list[Target]:
    """Return the containers that should complete, have not, and can make work for a target, including itself.

    ``jobs`` are the pods that their controller expects to complete. Another pod that is never restarted may be a
    server, so a container of it that listens is no load. Pods find each other only through Services.

    For example, a bare pod with ``restartPolicy: Never`` has a server on port 80 and a client that still runs. The
    client is an unfinished load, so neither container gets a limit. The server alone would not hold anything up.
    """
    reachable = watch.pods if watch.pods[target.pod].has_services else [target.pod]
    unfinished = []
    for pod in reachable:
        if pod not in jobs and not is_meant_to_complete(watch, pod):
            continue
        servers = () if pod in jobs else watch.list_listening(pod)
        for name, container in watch.pods[pod].containers.items():
            if container.kind == REGULAR_CONTAINER and not container.has_succeeded and name not in servers:
                unfinished.append(Target(pod, name))
    return unfinished
