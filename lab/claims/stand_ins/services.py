"""Find the ``exec`` steps that may have used a Service which is incomplete in the lab, or the API server.

A Service is incomplete if the node runs no kube-proxy and CoreDNS, or if it selects a workload of which the lab runs
only the first replica. For example, ``wget http://shop`` fails here once that pod is unready, but not in a cluster.
"""

import re
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written, WrittenService
from lab.core.formatting import join_with_and
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import (
    KEEP_A_CLUSTER,
    MISSING_HOSTS,
    ONLY_YOUR_CLUSTER,
    USE_REAL_IMAGES,
    Decision,
)
from lab.experiment.substitution.real_rows import NO_SERVICES
from lab.manifest.workloads import get_mapping
from lab.parsers import host_names
from lab.stages.common.pod_use import Addition

_NO_API = Decision(values=values.COMMAND, action="keeps {pods} from the API server", remedy=KEEP_A_CLUSTER)


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each ``exec`` in a pod whose result may be different with whole Services."""
    for moment in moments:
        client = get_mapping(moment.step, "exec").get("pod")
        if client not in written.pods or client not in moment.state.pods:
            continue
        container, command = moment.read_command()
        text = f"{command}\n{moment.state.command_output}"
        has_failed = moment.state.pods[client].has_failed_command
        for cause in () if has_failed else _list_hidden_failures(written, moment, client):
            yield moment.doubt(replace(cause, values=values.PRINTED), [client])
        if has_failed and (host_names.API_SERVER.search(text) or host_names.API_VARIABLE.search(command)):
            yield moment.doubt(_NO_API, [client])
        for service in written.services or ():
            decision = _describe_gap(service, written, moment, client) if service.exists_at(moment.name) else None
            if decision is None:
                continue
            is_local = service.namespace == written.pods[client].namespace
            place = (service.name, service.namespace)
            # A plan can expect that the command fails if nothing serves the Service.
            if has_failed or (moment.state.pods[client].phase is None and not service.is_served):
                is_configured = has_failed and f"{client}/{container}" in service.clients
                if is_configured or host_names.names_service(text, *place, is_local=is_local):
                    yield moment.doubt(decision, [client])
            elif service.is_headless:
                members = host_names.find_service_hosts(command, *place, is_local=is_local)
                if any(map(_includes_further_replicas, members)):
                    yield moment.doubt(decision, [client])


def _includes_further_replicas(member: str) -> bool:
    """Return whether even a successful command can differ, because it names a pod that the lab does not run.

    The name of a headless Service resolves to all of its pods. ``db-1`` and ``db-$i`` can be further replicas.
    """
    return not member or bool(re.search(r"-(\$|[1-9]\d*$)", member))


def _list_hidden_failures(written: Written, moment: Moment, client: str) -> Iterator[Decision]:
    """Yield what may have made a part of a successful command fail, as in ``wget http://shop; echo status=$?``."""
    container, command = moment.read_command()
    namespace = written.pods[client].namespace
    if host_names.API_SERVER.search(command) or host_names.API_VARIABLE.search(command):
        yield _NO_API
    missing = moment.edited[client].effects.get("hosts") if client in moment.edited else None
    for host in missing.names if missing and missing.reaches(container) else ():
        if host_names.names_service(command, host, namespace, is_local=True):
            yield MISSING_HOSTS
    for service in written.services or ():
        is_local = service.namespace == namespace
        is_named = host_names.names_service(command, service.name, service.namespace, is_local=is_local)
        decision = _describe_gap(service, written, moment, client) if service.exists_at(moment.name) else None
        if is_named and decision and _may_have_failed(service, written, moment, client):
            yield decision


def _may_have_failed(service: WrittenService, written: Written, moment: Moment, client: str) -> bool:
    """Return whether a Service does not run, or has lacked the only one of a workload's replicas during a step."""
    involved = [moment.edited[name] for name in (client, *service.pods) if name in moment.edited]
    if not service.is_served or any(NO_SERVICES.id in pod.effects for pod in involved):
        return True
    pods = [moment.state.pods.get(name) for name in _list_replicated(service, written, moment)]
    return any(pod is None or pod.has_ended or pod.was_unready for pod in pods)


def _list_replicated(service: WrittenService, written: Written, moment: Moment) -> list[str]:
    started = [name for name in service.pods if name in moment.turns and name in written.pods]
    return [name for name in started if written.pods[name].replicas > 1]


def _describe_gap(service: WrittenService, written: Written, moment: Moment, client: str) -> Decision | None:
    """Return what a Service lacks at a moment, with the remedy, or None if it is as in a cluster."""
    replicated = _list_replicated(service, written, moment)
    involved = [moment.edited[name] for name in (client, *service.pods) if name in moment.edited]
    action = f"does not run the Service {service.name} for {{pods}}"
    if any(NO_SERVICES.id in pod.effects for pod in involved):
        remedy = ONLY_YOUR_CLUSTER
    elif replicated:
        action = f"runs only one pod of {join_with_and(replicated)} behind the Service {service.name}"
        remedy = KEEP_A_CLUSTER if all(pod.fits_kept_cluster for pod in involved) else ONLY_YOUR_CLUSTER
    elif not service.is_served:
        remedy = USE_REAL_IMAGES
    else:
        return None
    return Decision(values=values.COMMAND, action=action, remedy=remedy)
