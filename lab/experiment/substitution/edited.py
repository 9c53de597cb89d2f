"""A pod before and after the substitutions, either as it is planned or as the API server returned it."""

import re
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field, replace

from lab.core.model import JSON
from lab.experiment.loads import build_command
from lab.experiment.schema import Load
from lab.experiment.substitution.pod_state import PodState
from lab.manifest.workloads import Object, get_mapping, list_containers, list_mappings

IMAGE = "lab.local/busybox:1"
_PLACEHOLDER = re.compile(r".|any|app|image|none|placeholder|unused")
"""The names of images that stand for none. With a tag, as in ``app:dev``, such a name is that of a real image."""
_RESERVED_REGISTRY = re.compile(r"([^/]+\.)?(example(\.com|\.net|\.org)?|invalid)(:\d+)?/")
"""The domains that RFC 2606 reserves for examples."""
_NODE_VOLUMES = frozenset({"name", "emptyDir", "downwardAPI", "configMap", "secret", "projected", "image", "hostPath"})
_BEYOND_THE_NODE = frozenset({"runtime-class", "runtime-handler", "security-profiles", "devices", "device-quota"})
"""The substitutions that stand for something which no node of the lab has."""


@dataclass(frozen=True, slots=True, kw_only=True)
class SubstitutionEffect:
    """What a row did to a pod: the fields, volumes or hosts that it reports, and the containers that notice."""

    names: tuple[str, ...]
    containers: tuple[str, ...] | None
    """None if the attempt did not record them, so that it may be any."""

    def reaches(self, container: str) -> bool:
        """Return whether the container may notice the change."""
        return self.containers is None or container in self.containers


@dataclass(frozen=True, slots=True, kw_only=True)
class EditedPod:
    """The spec of the dry run, the spec that runs, and the effect of each applied row by its ID.

    The API server has added its defaults to a stored spec, but not to a planned one.
    """

    original: JSON
    substituted: JSON
    effects: Mapping[str, SubstitutionEffect]
    loaded: Collection[str] = ()
    """The containers for which cases.toml has a load, even one that does nothing, such as ``busy = 0``."""
    state: PodState = field(default_factory=PodState)

    @property
    def container_names(self) -> list[str]:
        return [str(container.get("name")) for container in self.containers]

    def runs_to_completion(self, name: str) -> bool:
        """Return whether a container is meant to exit, as an init container and that of a Job are."""
        for container in list_mappings(self.original, "initContainers"):
            if container.get("name") == name:
                return container.get("restartPolicy") != "Always"
        return self.original.get("restartPolicy") in ("Never", "OnFailure")

    def list_predecessors(self, name: str) -> list[str]:
        """Return the containers that can delay the start of this one: earlier init containers and postStart hooks."""
        init_containers = list_mappings(self.original, "initContainers")
        names: list[str] = []
        for container in list_containers(self.original):
            if container.get("name") == name:
                return names
            if container in init_containers or get_mapping(container, "lifecycle").get("postStart"):
                names.append(str(container.get("name")))
        return []

    @property
    def containers(self) -> Sequence[Object]:
        """The containers and init containers as they were written."""
        return list_containers(self.original, init_last=True)

    @property
    def has_load(self) -> bool:
        """Whether the experiment gives any container a load."""
        if any(name in self.loaded for name in self.container_names):
            return True
        idle = build_command(Load())
        for container in list_mappings(self.substituted, "containers"):
            if container.get("command") != idle:
                return True
        for container in list_mappings(self.substituted, "initContainers"):
            command = container.get("command", ())
            if command == idle:
                continue
            # An init container that is not a sidecar exits at once, unless its load has lives_s.
            if container.get("restartPolicy") or "sleep " in " ".join(command):
                return True
        return False

    @property
    def runs_own_program(self) -> bool:
        """Whether its containers run their own images and commands, and not the lab's."""
        return "image-and-command" not in self.effects

    @property
    def fits_kept_cluster(self) -> bool:
        """Whether it runs as written on a node from ``--keep``, which has only runc, and no storage or devices."""
        volumes = list_mappings(self.original, "volumes")
        needs_storage = any(volume.keys() - _NODE_VOLUMES for volume in volumes)
        return not needs_storage and _BEYOND_THE_NODE.isdisjoint(self.effects)

    @property
    def has_real_image(self) -> bool:
        """Whether a container names an image that is neither the lab's nor a placeholder."""
        return any(_is_real_image(str(container.get("image"))) for container in self.containers)

    @property
    def has_program(self) -> bool:
        """Whether the manifest says what a container runs."""
        return self.has_real_image or self.sets("command") or self.sets("args")

    def sets(self, *path: str) -> bool:
        """Return whether a container of the original has a field, such as ``lifecycle``, ``preStop``."""
        for container in self.containers:
            value: object = container
            for key in path:
                value = value.get(key) if isinstance(value, dict) else None
            if value:
                return True
        return False

    def select_container(self, name: str) -> EditedPod:
        return replace(self, original=_keep(self.original, name), substituted=_keep(self.substituted, name))


def _is_real_image(image: str) -> bool:
    return image != IMAGE and not _PLACEHOLDER.fullmatch(image) and not _RESERVED_REGISTRY.match(image)


def _keep(spec: JSON, name: str) -> JSON:
    result = dict(spec)
    for key in ("containers", "initContainers"):
        result[key] = [container for container in list_mappings(spec, key) if container.get("name") == name]
    return result
