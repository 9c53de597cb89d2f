"""An experiment: a folder with ``CLAIM.md``, the pods that are looked at in ``manifests/``, and ``results/``.

A pod comes from a table in ``manifests/cases.toml`` or from a plain manifest; then its table says what it does. A
rendered manifest is an input of a stage: its sha256 is part of the stage's stamp.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any

import jinja2
import yaml

from lab.core.bundled import BUNDLED
from lab.core.model import UsageError
from lab.experiment.cases import DEFAULTS, HELPERS, NAMESPACE, POD, are_names, as_list, own_cases, read_tables
from lab.experiment.files import read_folder
from lab.experiment.loads import LOAD, command
from lab.experiment.plain import NODE, object_manifest, pod_manifest
from lab.experiment.program import Program

__all__ = ["HELPERS", "NAMESPACE", "NODE", "POD", "Experiment"]

TEMPLATES = Path(__file__).resolve().parent / "templates"
"""The lab's own templates; an experiment may have others next to its ``cases.toml``."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Experiment:
    """``cases``: name to parameters, the lab's helpers included. ``pods``: names of the experiment's own pods.

    ``stages``: stage to its settings: ``pods`` that it looks at, ``objects`` to apply before them. ``kubelet``:
    settings over the lab's own. ``node``: ``cpus``, ``memory_mib`` and ``swap_mib`` of a local node. ``program``: what
    runs there next to Kubernetes. ``steps``: what happens to the pods over time. ``presets``: versions and gates that
    belong together. ``results``: where its results go.
    """

    folder: Path
    results: Path
    cases: Mapping[str, Mapping[str, Any]]
    pods: tuple[str, ...]
    stages: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    kubelet: Mapping[str, Any] = field(default_factory=dict)
    node: Mapping[str, int] = field(default_factory=dict)
    program: Program | None = None
    presets: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    steps: Sequence[Mapping[str, Any]] = ()
    templates: jinja2.Environment = field(repr=False)

    @classmethod
    def load(cls, folder: Path) -> Experiment:
        """Read ``manifests/`` of an experiment; UsageError names the file that is wrong, and why."""
        manifests = folder / "manifests"
        path = manifests / "cases.toml"
        written = read_folder(manifests)
        if not written.pods and not path.exists():
            raise UsageError(f"{manifests} has no pods: put a manifest there, such as web.yaml")
        data = read_tables(path)
        node = dict(data.get("node", {}))
        program = node.pop("program", None)
        own = own_cases(path, written, data.get("cases", {}))
        helpers = data.get("helpers", {})
        if taken := [name for name in own if name in HELPERS]:
            raise UsageError(f"{manifests}: the lab has a {taken[0]} of its own; choose another name")
        cases = {name: {"name": name, **DEFAULTS, **case} for name, case in {**HELPERS, **helpers, **own}.items()}
        environment = jinja2.Environment(
            loader=jinja2.FileSystemLoader([manifests, TEMPLATES]),
            undefined=jinja2.StrictUndefined,
            keep_trailing_newline=True,
        )
        environment.filters["flow"] = _flow
        experiment = cls(
            folder=folder,
            results=folder / "results",
            cases=cases,
            pods=tuple(name for name in own if cases[name]["template"] == POD),
            stages=data.get("stages", {}),
            kubelet=data.get("kubelet", {}),
            node=node,
            program=None if program is None else Program.find(folder, program),
            presets=data.get("presets", {}),
            steps=tuple(data.get("steps", ())),
            templates=environment,
        )
        for stage, settings in experiment.stages.items():
            for name in [*settings.get("pods", ()), *settings.get("objects", ()), *settings.get("compare", ())]:
                if name not in cases:
                    raise UsageError(f"{path}: stage {stage} names {name!r}, but there is no such case")
        for name in own:
            try:
                experiment.render(name)
            except UsageError as error:
                raise UsageError(f"{path}: {error}") from error
        return experiment

    @classmethod
    def find(cls, given: Path | None) -> Experiment:
        """The experiment in the folder given, else in this folder or one above it, else the one that the lab brings.

        Results of that last one go to this folder.
        """
        if given and not given.is_dir():
            raise UsageError(f"there is no folder {given}")
        for folder in [given] if given else [Path.cwd(), *Path.cwd().parents]:
            if (folder / "CLAIM.md").exists():
                return cls.load(folder)
        if given:
            raise UsageError(
                f"{given} is no experiment: it has no CLAIM.md. `lab new FOLDER` makes one; "
                "`lab try POD.yaml` needs none"
            )
        return replace(cls.load(BUNDLED), results=Path("results"))

    @property
    def is_borrowed(self) -> bool:
        """Whether it is the one that the lab brings, run in a folder that has none."""
        return self.results.parent != self.folder

    def preset(self, name: str) -> Mapping[str, Any]:
        """Versions, gate legs, order and repetitions under one name."""
        if name not in self.presets:
            raise UsageError(f"--preset {name}: this experiment has {', '.join(self.presets) or 'none'}")
        return self.presets[name]

    def render(self, case: str, **changes: Any) -> str:
        """YAML of one case, with parameters changed; UsageError for an unknown case or a parameter left out."""
        if case not in self.cases:
            raise UsageError(f"no manifest case {case!r}; there are: {', '.join(sorted(self.cases))}")
        parameters = {**self.cases[case], **changes}
        if "objects" in parameters:
            return object_manifest(parameters["objects"])
        # A stage that needs a load of its own takes no notice of the experiment's.
        load = changes if any(key in changes for key in LOAD) else parameters
        try:
            parameters["command"] = command(load)
            if "spec" in parameters:
                return pod_manifest(parameters, self.cases)
            text = self.templates.get_template(parameters["template"]).render(parameters)
            yaml.safe_load(text)
        except UsageError as error:
            raise UsageError(f"pod {case}: {error}") from None
        except (jinja2.TemplateError, yaml.YAMLError) as error:
            raise UsageError(f"manifest case {case}: {error}") from error
        return text

    def objects(self, stage: str) -> tuple[str, ...]:
        """What is applied before the pods of a stage: the objects that it names, else all that no step applies."""
        chosen = self.stages.get(stage, {}).get("objects")
        if chosen is not None:
            return tuple(chosen)
        by_steps = [name for step in self.steps if are_names(step.get("apply")) for name in as_list(step["apply"])]
        return tuple(name for name, case in self.cases.items() if "objects" in case and name not in by_steps)

    def label(self, name: str) -> str:
        """What people read for a case."""
        return str(self.cases.get(name, {}).get("label", name))

    @property
    def labels(self) -> dict[str, str]:
        """Every own pod's label by its name, in the order of the experiment."""
        return {name: self.label(name) for name in self.pods}


def _flow(value: Any) -> str:
    """A value as YAML in flow form; UndefinedError for a parameter that nobody gave."""
    return str(value) if isinstance(value, jinja2.Undefined) else json.dumps(value, sort_keys=True)
