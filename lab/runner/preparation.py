"""The interface through which the runner prepares a user's own pods: their images, isolation and Secrets.

:mod:`lab.preparation` implements it. The pods of the bundled ``resources: {}`` experiment need none of this.
"""

from __future__ import annotations

from collections.abc import Mapping
from pathlib import Path
from typing import Protocol

from lab.experiment.model import Experiment
from lab.kubernetes.client.kubectl import Kubectl
from lab.nodes.host import Host
from lab.stages.common.collecting.context import PodGate
from lab.stages.common.pod_use import StagePods


class Images(Protocol):
    """Container images that are on this machine."""

    @property
    def digests(self) -> Mapping[str, str]:
        """The digest of each image, by its reference."""

    @property
    def files(self) -> Mapping[str, Path]:
        """The local files to copy to a node so that it can import the images, by their path on the node."""

    def measure_bytes(self) -> int:
        """Return the total size of the images' layers, in bytes."""

    def import_on(self, host: Host) -> None:
        """Import the images into the container runtime of a node to which ``files`` have been copied."""


class Preparation(Protocol):
    """The extra work that a user's own pods need, beyond creating them.

    An implementation fetches their container images, isolates them from the node, masks Secret values in output, and
    submits the unmodified pods to the API server's admission.
    """

    def validate(self, experiment: Experiment) -> None:
        """Raise UsageError if the experiment uses real images, and a pod or object is unsuitable for that.

        An example is a pod that cannot be isolated from the node.
        """

    def needs_registry(self, experiment: Experiment) -> bool:
        """Return whether an image of the experiment must come from a registry, because no local archive is given."""

    def fetch_images(self, experiment: Experiment, further: Mapping[str, Path]) -> Images:
        """Return the experiment's own images, and ``further`` ones. Only the first call reads their sources."""

    def open_gate(self, stage: StagePods, experiment: Experiment, records: dict[str, str]) -> PodGate:
        """Return the PodGate, the admission check that each pod of a stage passes before it is created.

        ``records`` holds the admission results so far, and is shared by all stages that run on one node.
        """

    def isolate(self, kubectl: Kubectl) -> None:
        """Make a cluster that is kept after the run reject objects that would give pods access to the node."""

    def mask(self, experiment: Experiment, text: str) -> str:
        """Mask the experiment's Secrets in a message."""

    def mask_file(self, experiment: Experiment, name: str, text: str) -> str:
        """Return the text of a bug report's file with the experiment's Secret values masked, even truncated ones."""
