"""What the harness calls: see :mod:`lab.runner.preparation`."""

from collections.abc import Callable, Mapping
from contextlib import suppress
from pathlib import Path

from lab.core.model import mask_secrets
from lab.experiment import isolation
from lab.experiment.model import Experiment
from lab.preparation.images import admission_policy
from lab.preparation.images.cache import ImageCache
from lab.preparation.images.node import NodeImages
from lab.preparation.images.reference import Reference
from lab.preparation.images.sources import list_sources
from lab.preparation.masks.masked_output import build_masker, mask_text
from lab.preparation.submission.gate import AdmissionGate


class UserPods:
    """Prepares the pods of a user's manifests."""

    validate = staticmethod(isolation.validate)
    open_gate = staticmethod(AdmissionGate)
    isolate = staticmethod(admission_policy.enforce)
    mask = staticmethod(mask_text)

    def __init__(self, cache: Path, progress: Callable[[str], None]) -> None:
        self.images = ImageCache(cache.absolute(), progress)

    def needs_registry(self, experiment: Experiment) -> bool:
        """Return whether an image has no archive."""
        return None in list_sources(experiment).values()

    def fetch_images(self, experiment: Experiment, further: Mapping[str, Path]) -> NodeImages:
        """Return the experiment's own images, and ``further`` ones."""
        sources = list_sources(experiment) | {Reference.parse(name): path for name, path in further.items()}
        return NodeImages(self.images.fetch(sources) if sources else [])

    def mask_file(self, experiment: Experiment, name: str, text: str) -> str:
        """Mask the experiment's Secrets and the lab's own tokens."""
        masker = build_masker(experiment)
        if name.endswith(".json"):
            # Only the document shows where a message that the kubelet has cut begins. An error can take its place.
            with suppress(ValueError):
                text = masker.mask_json(text, "message")
        return masker.mask(mask_secrets(text), may_be_cut=True)
