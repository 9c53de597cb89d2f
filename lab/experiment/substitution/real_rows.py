"""The rows of the substitution table that apply only to pods with their own images."""

from __future__ import annotations

from lab.experiment.substitution import decisions
from lab.experiment.substitution.draft import Draft, Substitution
from lab.experiment.substitution.needs import find_hosts, find_references


def _edit_pull_policy(draft: Draft) -> None:
    for container in draft.containers:
        container["imagePullPolicy"] = "Never"


def _edit_token(draft: Draft) -> None:
    draft.spec.setdefault("automountServiceAccountToken", False)


def _edit_storage(draft: Draft) -> list[str]:
    # hostPath stays, so that the pod is refused.
    local = {"name", "emptyDir", "downwardAPI", "configMap", "secret", "projected", "hostPath"}
    names = []
    for index, volume in enumerate(draft.spec.get("volumes", ())):
        if volume.keys() - local:
            names.append(str(volume["name"]))
            draft.spec["volumes"][index] = {"name": volume["name"], "emptyDir": {}}
    return names


def _edit_missing_objects(draft: Draft) -> list[str]:
    missing = []
    for kind, name, reference in find_references(draft.spec):
        if not reference.get("optional") and not draft.exists(kind, name):
            reference["optional"] = True
            missing.append(f"{kind} {name}")
    return missing


def _list_hosts(draft: Draft) -> list[str]:
    config_maps = []
    for kind, name, _ in find_references(draft.spec):
        if kind == "ConfigMap":
            config_maps.append(draft.objects.get((kind, name), {}))
    provided = list(draft.hosts)
    for alias in draft.spec.get("hostAliases", ()):
        provided += alias.get("hostnames", ())
    return [host for host in find_hosts(draft.containers, config_maps) if host not in provided]


NEEDS = (
    Substitution(
        name="persistent volumes",
        reason="replaced by an emptyDir, because the lab has no storage",
        decides=decisions.STORAGE,
        removes=("container.volumeDevices",),
        edits=("spec.volumes",),
        edit=_edit_storage,
        real_images=True,
    ),
    Substitution(
        name="missing objects",
        reason="not in the input; the pod runs without their variables and files",
        decides=decisions.MISSING_OBJECTS,
        edits=("spec.volumes", "container.env", "container.envFrom"),
        edit=_edit_missing_objects,
        real_images=True,
    ),
    Substitution(
        name="Services and DNS",
        reason="no Service and pod in the input provide these hosts, so the pod cannot reach them",
        decides=decisions.HOSTS,
        edit=_list_hosts,
        real_images=True,
    ),
)
"""What a program may fail without."""

NO_SERVICES = Substitution(
    name="Services and DNS",
    reason="the node could not run kube-proxy and CoreDNS, so the Services of the input do not work",
    decides=decisions.HOSTS,
)
"""Applies to every pod if the node turns out to lack them."""

REAL_ROWS = (
    Substitution(
        name="image pull",
        reason="imagePullPolicy is Never, because the lab imports the images",
        decides=decisions.NOTHING,
        removes=("spec.imagePullSecrets",),
        edits=("container.imagePullPolicy",),
        edit=_edit_pull_policy,
        routine=True,
        real_images=True,
    ),
    Substitution(
        name="API token",
        reason="none unless the pod asks for one",
        decides=decisions.TOKEN,
        edits=("spec.automountServiceAccountToken",),
        edit=_edit_token,
        routine=True,
        real_images=True,
    ),
    *NEEDS,
)
