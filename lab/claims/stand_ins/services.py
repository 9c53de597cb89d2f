"""Find the ``exec`` steps that may have used a Service which is incomplete in the lab, or the API server.

A Service is incomplete if the node runs no kube-proxy and CoreDNS, or if it selects a workload of which the lab runs
only the first replica. For example, ``wget http://shop`` fails here once that pod is unready, but not in a cluster.
"""

import re
from collections.abc import Iterator, Sequence

from lab.claims.stand_ins.demands import Moment
from lab.claims.stand_ins.written import Written, WrittenService
from lab.core.formatting import join_with_and
from lab.experiment.schema import to_tuple
from lab.experiment.substitution import values
from lab.experiment.substitution.decisions import KEEP_A_CLUSTER, ONLY_YOUR_CLUSTER, USE_REAL_IMAGES, Decision
from lab.experiment.substitution.real_rows import NO_SERVICES
from lab.manifest.workloads import get_mapping, list_containers, list_mappings
from lab.parsers import host_names
from lab.stages.common.pod_use import Addition

_NO_API = Decision(values=values.COMMAND, action="keeps {pods} from the API server", remedy=KEEP_A_CLUSTER)


def list_additions(written: Written, moments: Sequence[Moment]) -> Iterator[Addition]:
    """Yield a doubt for each ``exec`` in a pod whose result may be different with whole Services."""
    for moment in moments:
        client = get_mapping(moment.step, "exec").get("pod")
        if client not in written.pods or client not in moment.state.pods:
            continue
        container, command = _read_command(moment, client)
        text = f"{command}\n{moment.state.command_output}"
        has_failed = moment.state.pods[client].has_failed_command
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


def _read_command(moment: Moment, client: str) -> tuple[str, str]:
    """Return the container of an ``exec``, and its command with the values that the manifest gives to its variables."""
    action = moment.step["exec"]
    containers = list_containers(moment.state.pods[client].spec, init_last=True)
    container = next((item for item in containers if action.get("container") in (None, item.get("name"))), {})
    variables = {item.get("name"): str(item["value"]) for item in list_mappings(container, "env") if "value" in item}
    command = " ".join(to_tuple(action["command"]))
    expanded = re.sub(r"\$\{?(\w+)\}?", lambda match: variables.get(match[1], match[0]), command)
    return str(container.get("name")), expanded


def _describe_gap(service: WrittenService, written: Written, moment: Moment, client: str) -> Decision | None:
    """Return what a Service lacks at a moment, with the remedy, or None if it is as in a cluster."""
    started = [name for name in service.pods if name in moment.turns and name in written.pods]
    replicated = [name for name in started if written.pods[name].replicas > 1]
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
