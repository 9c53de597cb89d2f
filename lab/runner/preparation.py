"""The interface through which the runner prepares a user's own pods: their images, isolation and Secrets.

:mod:`lab.preparation` implements it. The pods of the bundled ``resources: {}`` experiment need none of this.
"""

from collections.abc import Mapping
from pathlib import Path
from typing import Protocol

from lab.experiment.model import Experiment
from lab.kubernetes.client.kubectl import Kubectl
from lab.nodes.host import Host
from lab.stages.common.collecting.context import PodGate


class Images(Protocol):
    @property
    def digests(self) -> Mapping[str, str]:
        """The digest of each image, by its reference."""

    @property
    def archives(self) -> Mapping[str, tuple[int, int]]:
        """The size and modification time of each archive, by the reference of its image."""

    @property
    def files(self) -> Mapping[str, Path]:
        """The local files to copy to a node so that it can import the images, by their path on the node."""

    def measure_bytes(self) -> int:
        """Return the total size of the images' layers, in bytes."""

    def import_on(self, host: Host) -> None:
        """Import the images into the container runtime of a node to which ``files`` have been copied."""


class Preparation(Protocol):
    """The extra work that a user's own pods need, beyond creating them.

    An implementation fetches the pods' container images, and masks Secret values in output. With ``--real-images``, it
    refuses pods that ask for access to the node, such as a hostPath volume. Because the lab edits pods before running
    them, it also checks in a dry run that the API server admits each unedited pod.
    """

    def validate(self, experiment: Experiment) -> None:
        """Raise UsageError if the experiment runs the pods' real images (``--real-images``) but cannot do so safely.

        Code from a real image must not get access to the node, so a pod that requires such access may be refused.
        """

    def needs_registry(self, experiment: Experiment) -> bool:
        """Return whether an image of the experiment must come from a registry, because no local archive is given."""

    def fetch_images(self, experiment: Experiment, further: Mapping[str, Path]) -> Images:
        """Return the experiment's container images, plus the images in ``further``, a map from name to archive.

        Only the first call reads the registries and archives.
        """

    def open_gate(self, records: dict[str, str]) -> PodGate:
        """Return a PodGate, which checks that the API server admits each pod of a stage before the pod is created.

        ``records`` holds the admission results so far, and is shared by all stages that run on one node.
        """

    def isolate(self, kubectl: Kubectl) -> None:
        """Configure a cluster that stays running (``--keep``) to reject objects that give access to the node.

        Examples are privileged pods and hostPath PersistentVolumes. Objects that would make the API server or the node
        connect elsewhere are rejected too.
        """

    def mask(self, experiment: Experiment, text: str) -> str:
        """Mask the experiment's Secrets in a message."""

    def mask_file(self, experiment: Experiment, name: str, text: str) -> str:
        """Return ``text``, the content of the file ``name`` in a bug report, with the experiment's Secrets masked.

        A Secret value is masked even if it has been cut off.
        """
