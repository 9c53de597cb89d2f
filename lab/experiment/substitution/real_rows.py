"""The rows of the substitution table that apply only to pods with their own images."""

import re
from collections.abc import Callable

from lab.core.model import JSON
from lab.experiment.substitution import decisions
from lab.experiment.substitution.draft import Draft, Substitution
from lab.experiment.substitution.edited import IMAGE
from lab.experiment.substitution.needs import find_hosts, find_references
from lab.manifest.controllers import starts_empty
from lab.manifest.workloads import get_mapping, list_mappings

_VARIABLE = re.compile(r"\$\(([^()]+)\)")
_DURATION = re.compile(r"\+?(\d+\.?\d*|\.\d+)(e[+-]?\d+)?[smhd]?|inf(inity)?", re.IGNORECASE)


def _edit_pull_policy(draft: Draft) -> None:
    for container in draft.containers:
        container["imagePullPolicy"] = "Never"
    for volume in draft.spec.get("volumes", ()):
        if "image" in volume:
            volume["image"]["pullPolicy"] = "Never"


def _edit_args(draft: Draft) -> None:
    """The entry point of the lab's image is sleep, while the public busybox image has none."""
    for container in draft.containers:
        if container.get("image") == IMAGE and not container.get("command") and not _has_only_durations(container):
            container["command"] = container.pop("args")


def _has_only_durations(container: JSON) -> bool:
    """Return whether sleep accepts all ``args``. A variable without a literal value counts as a number."""
    values = {item.get("name"): str(item["value"]) for item in list_mappings(container, "env") if "value" in item}
    args = [_VARIABLE.sub(lambda match: values.get(match[1], "0"), arg) for arg in container.get("args", ())]
    return all(map(_DURATION.fullmatch, args))


def _list_api_account(draft: Draft) -> list[str]:
    """A pod that names a ServiceAccount and mounts its token may well call the API server."""
    written = draft.case.spec or {}
    name = written.get("serviceAccountName") or written.get("serviceAccount") or "default"
    if name == "default":
        return []
    account = draft.objects.get(("ServiceAccount", name), {})
    is_mounted = (account | draft.spec).get("automountServiceAccountToken") is not False
    return [f"ServiceAccount {name}"] if is_mounted else []


def _replace_volumes(draft: Draft, is_selected: Callable[[JSON], bool]) -> list[str]:
    names = []
    for index, volume in enumerate(draft.spec.get("volumes", ())):
        if is_selected(volume):
            names.append(str(volume["name"]))
            draft.spec["volumes"][index] = {"name": volume["name"], "emptyDir": {}}
            if any(get_mapping(volume, source).get("readOnly") for source in volume):
                _mount_read_only(draft, volume["name"])
    return names


def _mount_read_only(draft: Draft, volume_name: str) -> None:
    """An emptyDir has no ``readOnly`` field, so its mounts get that of the volume that it replaces."""
    for container in draft.containers:
        for mount in container.get("volumeMounts", ()):
            if mount["name"] == volume_name:
                mount["readOnly"] = True


def _edit_new_volumes(draft: Draft) -> list[str]:
    def is_new(volume: JSON) -> bool:
        if "ephemeral" in volume:
            return starts_empty(get_mapping(volume["ephemeral"], "volumeClaimTemplate"))
        return volume["name"] in draft.case.new_volumes

    return _replace_volumes(draft, is_new)


def _edit_storage(draft: Draft) -> list[str]:
    # hostPath stays, so that the pod is refused.
    local = {"name", "emptyDir", "downwardAPI", "configMap", "secret", "projected", "image", "hostPath"}
    return _replace_volumes(draft, lambda volume: bool(volume.keys() - local))


def _edit_missing_objects(draft: Draft) -> list[str]:
    missing = []
    for kind, name, reference in find_references(draft.spec):
        if not reference.get("optional") and not draft.exists(kind, name):
            reference["optional"] = True
            missing.append(f"{kind} {name}")
    return missing


def _list_hosts(draft: Draft) -> list[str]:
    hosts = set()
    for container in draft.containers:
        hosts.update(_list_missing_hosts(draft, container))
    return sorted(hosts)


def _list_missing_hosts(draft: Draft, container: JSON) -> list[str]:
    config_maps = []
    for kind, name, _ in find_references([container, draft.list_volumes(container)]):
        if kind == "ConfigMap":
            config_maps.append(draft.objects.get((kind, name), {}))
    provided = list(draft.hosts)
    for alias in draft.spec.get("hostAliases", ()):
        provided += alias.get("hostnames", ())
    return find_hosts([container], config_maps, provided)


NEEDS = (
    Substitution(
        id="new-volumes",
        name="new volumes",
        reason="replaced by an emptyDir, which also starts empty",
        decides=decisions.NEW_VOLUMES,
        edits=("spec.volumes",),
        edit=_edit_new_volumes,
        real_images=True,
    ),
    Substitution(
        id="persistent-volumes",
        name="persistent volumes",
        reason="replaced by an emptyDir, because the lab has no storage",
        decides=decisions.STORAGE,
        removes=("container.volumeDevices",),
        edits=("spec.volumes", "container.volumeMounts"),
        edit=_edit_storage,
        real_images=True,
    ),
    Substitution(
        id="missing-objects",
        name="missing objects",
        reason="not in the input; the pod runs without their variables and files",
        decides=decisions.MISSING_OBJECTS,
        edits=("spec.volumes", "container.env", "container.envFrom"),
        edit=_edit_missing_objects,
        real_images=True,
    ),
    Substitution(
        id="hosts",
        name="Services and DNS",
        reason="no Service and pod in the input provide these hosts as written, so the pod may not reach them",
        decides=decisions.HOSTS,
        edit=_list_hosts,
        concerns=lambda draft, container: bool(_list_missing_hosts(draft, container)),
        real_images=True,
    ),
)
"""What a program may fail without."""

NO_SERVICES = Substitution(
    id="no-services",
    name="Services and DNS",
    reason="the node could not run kube-proxy and CoreDNS, so the Services of the input do not work",
    decides=decisions.NO_CLUSTER_DNS,
)
"""Applies to every pod if the node turns out to lack them."""

VOLUME_PERIOD = "3s"
VOLUME_STATS = Substitution(
    id="volume-stats",
    name="volume statistics",
    reason="this kubelet measures volumes every few seconds, while a stock one can miss a peak of up to two minutes",
    decides=decisions.EARLY_EVICTION,
    routine=True,
)
"""Applies to every pod of a stage that has its ID as a parameter. The kubelet then has :data:`VOLUME_PERIOD`."""

API_ACCESS = Substitution(
    id="api-access",
    name="API server",
    reason="the pod has a token, but pods with real images cannot connect to the API server",
    decides=decisions.NO_API_ACCESS,
    edit=_list_api_account,
    real_images=True,
)

BUSYBOX_ARGS = Substitution(
    id="busybox-args",
    name="args as command",
    reason=f"{IMAGE} runs args without a command, as the public busybox image does",
    decides=decisions.NOTHING,
    edits=("container.command", "container.args"),
    edit=_edit_args,
    real_images=True,
)

REAL_ROWS = (
    Substitution(
        id="image-pull",
        name="image pull",
        reason="imagePullPolicy is Never, because the lab imports the images",
        decides=decisions.NOTHING,
        removes=("spec.imagePullSecrets",),
        edits=("container.imagePullPolicy", "spec.volumes"),
        edit=_edit_pull_policy,
        routine=True,
        real_images=True,
    ),
    BUSYBOX_ARGS,
    API_ACCESS,
    *NEEDS,
)


RETIRED_ROWS = (
    Substitution(
        id="api-token",
        name="API token",
        reason="none unless the pod asks for one",
        decides=decisions.TOKEN,
        routine=True,
        real_images=True,
    ),
    Substitution(
        id="image-volumes",
        name="image volumes",
        reason="replaced by an emptyDir",
        decides=decisions.STORAGE,
        real_images=True,
    ),
)
"""Only attempts of releases up to 0.5.0 have these rows."""
