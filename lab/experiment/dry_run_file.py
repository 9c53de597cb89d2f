"""The file of pods that the dry-run stage submits, as it was when the experiment was loaded."""

from collections.abc import Mapping
from dataclasses import dataclass
from functools import cached_property
from pathlib import Path

from lab.core.model import UsageError
from lab.core.presence import is_file
from lab.core.texts import read_text
from lab.manifest.read import Item, Problem, SourceText, read
from lab.manifest.workloads import get_mapping

KEY = "stages.dry-run.manifest"


@dataclass(frozen=True, kw_only=True)
class DryRunFile:
    """The text of the file, or the ``error`` of reading it. A mistake in the file stops only the dry-run stage."""

    path: Path
    text: str = ""
    error: str = ""

    @classmethod
    def load(cls, path: Path) -> DryRunFile:
        """Read the file now, so that saving it does not change a run that has started."""
        try:
            if not is_file(path):
                raise UsageError(f"{KEY}: {path} is not a file; its path starts at the folder that has CLAIM.md")
            return cls(path=path, text=read_text(path))
        except (UsageError, OSError) as error:
            return cls(path=path, error=str(error))

    @cached_property
    def pods(self) -> Mapping[str, Item]:
        """The pods by name. Raises UsageError if the file has anything else."""
        if self.error:
            raise UsageError(self.error)
        pods: dict[str, Item] = {}
        for item in read(SourceText(self.text, strict=True), str(self.path)):
            if isinstance(item, Problem):
                raise UsageError(str(item))
            place = f"{self.path}:{item.first_line or 1}"
            name = get_mapping(item.value, "metadata").get("name")
            if (item.kind or item.value.get("kind")) != "Pod":
                raise UsageError(f"{place}: the dry-run stage submits only Pods; move other objects to manifests/")
            if not isinstance(name, str) or name in pods:
                raise UsageError(f"{place}: give this pod a metadata.name of its own")
            pods[name] = item
        if not pods:
            raise UsageError(f"{self.path} has no pods")
        return pods
