"""The pod or other object that a change is about, and where its manifest is."""

import os
import re
from collections.abc import Callable, Sequence
from contextlib import suppress
from dataclasses import dataclass, field
from functools import cached_property
from pathlib import Path

from lab.core.model import JSON, UsageError
from lab.core.texts import read_text
from lab.experiment import dry_runs
from lab.experiment.model import Experiment
from lab.manifest.read import KeyPath
from lab.results.identity.stored import list_changes
from lab.results.reading import Reading


@dataclass(frozen=True, slots=True, kw_only=True)
class Subject:
    """``manifest`` is what was sent, if that is known. ``locate`` returns the line of one of its fields."""

    name: str
    noun: str = "pod"
    file: str = ""
    line: int | None = None
    caveat: str = ""
    """What an entry about its rejection has to add."""
    key: str = ""
    """Tells it from others with the same name and place, as in the output of helm."""
    manifest: JSON | None = field(default=None, compare=False, repr=False)
    locate: Callable[[KeyPath], int | None] | None = field(default=None, compare=False, repr=False)
    trace: Callable[[KeyPath], str] = field(default=lambda keys: "", compare=False, repr=False)
    """Returns the place in a patch or a values file that has the value of a field, if there is one."""

    def find_line(self, keys: KeyPath) -> int | None:
        line = self.locate(keys) if keys and self.locate else None
        return line or self.line

    def cite(self, keys: KeyPath = ()) -> str:
        """Return its name and place, as in ``web (web.yaml:12)``."""
        if not self.file:
            return self.name
        line = self.find_line(keys)
        place = f"{self.file}:{line}" if line else self.file
        if source := self.trace(keys):
            place += f", value in {source}"
        return f"{self.name} ({place})"


NODE = Subject(name="the node", noun="node")


class ExperimentSubjects:
    """Finds the pods of some attempts of one stage in the files of an experiment.

    A pod whose manifest was edited after an attempt has only its name. Paths are relative to ``root``.
    """

    def __init__(self, experiment: Experiment, attempts: Sequence[Reading], root: Path) -> None:
        self._experiment = experiment
        self._attempts = attempts
        self._root = root
        self._found: dict[str, Subject] = {}

    def find(self, pod: str) -> Subject:
        """Return the pod with this name, or the node if that is empty."""
        if pod not in self._found:
            self._found[pod] = self._look_up(pod) if pod else NODE
        return self._found[pod]

    @cached_property
    def _edited(self) -> set[str]:
        return {name for attempt in self._attempts for name in list_changes(attempt, self._experiment)}

    def _look_up(self, pod: str) -> Subject:
        # The experiment of an old attempt may no longer render.
        with suppress(UsageError):
            if any(attempt.stage == dry_runs.STAGE_NAME for attempt in self._attempts):
                return self._look_up_dry_run(pod)
            for name in self._experiment.pods:
                if pod in (name, self._experiment.name_pod(name)) and f"manifest/{name}" not in self._edited:
                    return self._look_up_case(name)
        return Subject(name=pod)

    def _look_up_dry_run(self, pod: str) -> Subject:
        item = dry_runs.read_items(self._experiment).get(pod)
        if item is None or f"manifest/[stages.{dry_runs.STAGE_NAME}]" in self._edited:
            return Subject(name=pod)
        return Subject(name=pod, file=self._shorten(item.file), line=item.first_line, manifest=item.value)

    def _look_up_case(self, name: str) -> Subject:
        case = self._experiment.cases[name]
        file, line = case.location or self._locate_table(name)
        spec = case.spec or self._experiment.render_spec(name)
        return Subject(name=name, file=self._shorten(file), line=line, manifest={"spec": spec})

    def _locate_table(self, name: str) -> tuple[str, int | None]:
        """Return where ``cases.toml`` defines a pod that has no manifest. tomllib knows no lines."""
        file = self._experiment.folder / "manifests/cases.toml"
        header = re.compile(rf"""\s*(\[cases\.)?["']?{re.escape(name)}["']?\s*(\]|=\s*\{{)""")
        lines = read_text(file).splitlines()
        return str(file), next((number for number, text in enumerate(lines, start=1) if header.match(text)), None)

    def _shorten(self, file: str) -> str:
        return Path(os.path.relpath(file, self._root)).as_posix()
