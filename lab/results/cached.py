"""A results store with a cache, for commands that read it repeatedly while other processes add attempts."""

from pathlib import Path

from lab.claims.history import ClaimFile
from lab.experiment.model import Experiment
from lab.results import archive
from lab.results.reading import Reading, read
from lab.results.store import Attempt, Store


class CachedStore(Store):
    """A Store that verifies and parses each attempt only once, since an attempt never changes."""

    def __init__(self, root: Path) -> None:
        super().__init__(root)
        self._attempts: dict[Path, Attempt] = {}
        self._readings: dict[Path, Reading] = {}

    def load(self, folder: Path, packed: archive.Files | None = None) -> Attempt:
        """Return the attempt in ``folder``, loading it only once. Raise ResultsError if it is damaged.

        If the attempt is inside an archive, ``packed`` has the contents of its files.
        """
        if folder not in self._attempts:
            self._attempts[folder] = super().load(folder, packed)
        return self._attempts[folder]

    def read(self, attempt: Attempt, claims: ClaimFile, experiment: Experiment) -> Reading:
        """Return an attempt with its verdicts on the claims in CLAIM.md, computing them only once.

        ``claims`` and ``experiment`` must be the same in every call, because the cache is keyed only by the path.
        """
        if attempt.path not in self._readings:
            self._readings[attempt.path] = read(attempt, claims, experiment)
        return self._readings[attempt.path]
