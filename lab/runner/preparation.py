"""The one hook through which the harness prepares a user's pods. The article's pods need nothing of it."""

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
        """The files that a node needs for them, by their path there."""

    def measure_bytes(self) -> int:
        """Return the size of their layers."""

    def import_on(self, host: Host) -> None:
        """Unpack them on a node that has their files."""


class Preparation(Protocol):
    """Real images and their isolation, masked Secrets, and the admission of pods as they were written."""

    def validate(self, experiment: Experiment) -> None:
        """Raise UsageError if the pods cannot be isolated."""

    def needs_registry(self, experiment: Experiment) -> bool:
        """Return whether an image has no archive."""

    def fetch_images(self, experiment: Experiment, further: Mapping[str, Path]) -> Images:
        """Return the experiment's own images, and ``further`` ones. Only the first call reads their sources."""

    def open_gate(self, stage: StagePods, experiment: Experiment, records: dict[str, str]) -> PodGate:
        """Return the gate for the pods of one attempt. The attempts on one node share ``records``."""

    def isolate(self, kubectl: Kubectl) -> None:
        """Make a kept cluster refuse the objects that would undo the isolation."""

    def mask(self, experiment: Experiment, text: str) -> str:
        """Mask the experiment's Secrets in a message."""

    def mask_file(self, experiment: Experiment, name: str, text: str) -> str:
        """Mask them in a file of a bug report, whose lines may have been cut."""
