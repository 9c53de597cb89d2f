"""What a stage is: one question to a node, in one file, as a record of functions.

``collect(ctx)`` is the only part that does I/O: it saves every text that a node gives through ``ctx.save`` before
anything reads it. All the rest gets no context, so it cannot do I/O, and a stored attempt can be judged again for ever.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Generic

from typing_extensions import TypeVar

from lab.core.model import Raw, Stamp, sha256_text
from lab.experiment import Experiment

if TYPE_CHECKING:
    from matplotlib.axes import Axes

    from lab.stages.context import StageContext

Seen = TypeVar("Seen", default=Any)
"""What a stage's ``parse`` returns: a frozen dataclass of its own."""
Labels = Mapping[str, str]
"""What people read for a pod, in the order in which pods are shown."""
Columns = Sequence[tuple[str, Any]]
"""What is shown side by side: the label of a cell, and what was observed there."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Value:
    """One thing that was measured, or None where it was not.

    ``pod`` is empty for a fact of the whole node. ``source`` is the raw text and line that it was read from, as
    ``cgroups.jsonl:12``.
    """

    pod: str
    quantity: str
    value: float | int | str | None
    unit: str = ""
    repetition: int = 1
    source: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Stage(Generic[Seen]):
    """One measurement, and everything about it.

    ``version`` changes when ``collect`` does: it is part of the stamp.
    ``scripts`` are node programs (``node-scripts/``). ``params(options)`` gives the sampling parameters (JSON values;
    part of the stamp), ``seconds(options)`` the expected time. ``quiet``: nothing else may run on this machine.

    ``pods(experiment)`` are the names of the pods that it looks at; none: the experiment has nothing for this stage.
    ``manifests(experiment)`` is all that it applies, by name; it is part of the stamp.

    ``parse(raw)`` takes pods from the raw texts, never from today's experiment. It raises ParseError when a text that
    is there has the wrong form, and stores None where a value was not measured. ``view(observation)`` gives the names
    that claims may use; None means not measured. ``row``, ``notes``, ``values`` and ``draw`` are for people and never
    raise.
    """

    name: str
    title: str
    version: int
    scripts: tuple[str, ...]
    pods: Callable[[Experiment], tuple[str, ...]]
    manifests: Callable[[Experiment], dict[str, str]]
    collect: Callable[[StageContext], None]
    parse: Callable[[Raw], Seen]
    view: Callable[[Seen], dict[str, Any]]
    row: Callable[[Seen, Labels], dict[str, str]]
    notes: Callable[[Seen], list[str]]
    values: Callable[[Seen], list[Value]]
    draw: Callable[[Axes, Columns, Labels], None]
    seconds: Callable[[Mapping[str, Any]], float]
    params: Callable[[Mapping[str, Any]], dict[str, Any]] = lambda options: {}
    quiet: bool = False

    def stamp(
        self,
        experiment: Experiment,
        scripts: Mapping[str, str],
        options: Mapping[str, Any],
        instead: Mapping[str, Sequence[str]] | None = None,
    ) -> Stamp:
        """Everything that decides what is collected: manifests, programs, parameters, settings of the kubelet.

        ``scripts``: texts of the node programs by name. ``instead``: those that do the work of others on such nodes.
        """
        names = [name for named in self.scripts for name in (instead or {}).get(named, (named,))]
        inputs: dict[str, Any] = {"stage": self.name, "collect_version": self.version}
        inputs |= {f"manifest/{name}": sha256_text(text) for name, text in self.manifests(experiment).items()}
        inputs |= {f"script/{name}": sha256_text(scripts[name]) for name in names}
        inputs |= {f"param/{name}": value for name, value in self.params(options).items()}
        inputs |= {f"kubelet/{name}": value for name, value in experiment.kubelet.items()}
        if program := experiment.program:
            inputs[f"program/{program.name}"] = program.digest()
        return Stamp(inputs=inputs)


def chosen_pods(stage: str) -> Callable[[Experiment], tuple[str, ...]]:
    """The pods that the experiment names for a stage, or all of them."""
    return lambda experiment: tuple(experiment.stages.get(stage, {}).get("pods", experiment.pods))


def rendered(experiment: Experiment, stage: str, *names: str, **changes: Any) -> dict[str, str]:
    """The manifests of these cases, and of the objects that the experiment wants before them."""
    return {name: experiment.render(name, **changes) for name in (*experiment.objects(stage), *names)}


def in_order(pods: Mapping[str, Any], labels: Labels) -> list[tuple[str, str]]:
    """Name and label of the pods of an observation, as the experiment orders them; unknown ones last."""
    names = [*(name for name in labels if name in pods), *(name for name in pods if name not in labels)]
    return [(name, labels.get(name, name)) for name in names]


def shown_names(columns: Columns, labels: Labels) -> list[tuple[str, str]]:
    """:func:`in_order` over the pods of several observations."""
    return in_order(dict.fromkeys(name for _, seen in columns for name in seen.pods), labels)


def draw_table(
    axes: Axes,
    columns: Columns,
    rows: Sequence[tuple[str, str]],
    cell: Callable[[Any, str], tuple[str, str]],
) -> None:
    """Coloured cells: a column for each cell of the run, a row for each pod. ``cell`` gives text and colour."""
    from matplotlib.patches import Rectangle

    axes.set(xlim=(0, len(columns)), ylim=(len(rows), 0))
    axes.set_xticks([index + 0.5 for index in range(len(columns))], [label for label, _ in columns])
    axes.set_yticks([index + 0.5 for index in range(len(rows))], [label for _, label in rows])
    axes.tick_params(length=0, labeltop=True, labelbottom=False)
    axes.spines[:].set_visible(False)
    for across, (_, observation) in enumerate(columns):
        for down, (name, _) in enumerate(rows):
            text, colour = cell(observation, name)
            axes.add_patch(Rectangle((across + 0.03, down + 0.08), 0.94, 0.84, facecolor=colour, alpha=0.25, lw=0))
            axes.text(across + 0.5, down + 0.5, text, ha="center", va="center")


BAD, GOOD, PLAIN, FAINT = "C1", "C0", "C2", "C7"
"""Colours of pictures, by their place in matplotlib's cycle, so that whoever shows them chooses the palette."""
