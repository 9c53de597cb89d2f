"""Stage quota: a ResourceQuota that forbids BestEffort pods, asked by server-side dry run and by real creation.

The pods of this stage name a scheduler that does not exist, so that nothing starts on the node.
"""

from __future__ import annotations

import json
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Any

from lab.core.model import ParseError, Raw
from lab.experiment import Experiment
from lab.nodes.host import Deadline, wait_until
from lab.stages.context import StageContext
from lab.stages.contract import (
    BAD,
    FAINT,
    GOOD,
    Columns,
    Labels,
    Stage,
    Value,
    chosen_pods,
    draw_table,
    in_order,
    rendered,
)

NAMESPACE = "lab-quota"
CHANGES = {"namespace": NAMESPACE, "scheduled": False}
REFUSAL_PARTS = ("exceeded quota: no-besteffort, ", "requested: pods=1, ", "limited: pods=0")
WAYS = ("dry_run", "create")

pods = chosen_pods("quota")


def manifests(experiment: Experiment) -> dict[str, str]:
    """The pods, and the quota in its namespace."""
    return rendered(experiment, "quota", *pods(experiment), "quota", "quota-namespace", **CHANGES)


def collect(ctx: StageContext) -> None:
    """Quota first, its status filled, then each pod by dry run and for real."""
    kubectl = ctx.kubectl
    names = pods(ctx.experiment)
    kubectl.apply(ctx.experiment.render("quota-namespace"))
    kubectl.apply(ctx.experiment.render("quota"))
    _wait_filled(ctx)
    ctx.save("quota.json", kubectl.get_text("resourcequota", "no-besteffort", "-n", NAMESPACE))
    for name in names:
        manifest = ctx.experiment.render(name, **CHANGES)
        for way in WAYS:
            done = kubectl.create(manifest, dry_run=way == "dry_run", check=False)
            said = {"exit": done.exit_status, "stdout": done.stdout, "stderr": done.stderr}
            ctx.save(f"answer-{name}-{way}.json", json.dumps(said, sort_keys=True) + "\n")
    ctx.save("quota-after.json", kubectl.get_text("resourcequota", "no-besteffort", "-n", NAMESPACE))
    ctx.save("pods-after.json", kubectl.get_text("pods", "-n", NAMESPACE))
    kubectl.delete(NAMESPACE, names, deadline=Deadline.after(60))


def _wait_filled(ctx: StageContext) -> None:
    """A fresh quota refuses nothing sensible until its controller has filled the status; the account must exist too."""

    def filled() -> tuple[bool | None, str]:
        quota = ctx.kubectl.get("resourcequota", "no-besteffort", "-n", NAMESPACE)
        account = ctx.kubectl.call("get", "serviceaccount", "default", "-n", NAMESPACE, check=False, repeatable=True)
        status = quota.get("status", {})
        ready = "pods" in status.get("used", {}) and account.exit_status == 0
        return (True if ready else None), f"status {status}, account {account.stderr.strip()[-100:]}"

    wait_until("the quota's status to be filled", filled, Deadline.after(60), interval_s=0.5)


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """``admitted`` or ``refused`` (by this quota); None when the server said neither. ``message`` has its words."""

    meaning: str | None
    message: str


@dataclass(frozen=True, slots=True, kw_only=True)
class Asked:
    """What the server said to one pod, and whether the pod was there afterwards."""

    dry_run: Answer
    create: Answer
    stored: bool

    @property
    def answer(self) -> str | None:
        """The answer, when dry run, creation and what is stored agree."""
        agree = self.dry_run.meaning == self.create.meaning and self.stored == (self.create.meaning == "admitted")
        return self.create.meaning if agree else None


@dataclass(frozen=True, slots=True, kw_only=True)
class Answers:
    """Every pod that was asked for, by name."""

    pods: Mapping[str, Asked]


def parse(raw: Raw) -> Answers:
    """The answers; ParseError when the quota is not there, before and after, as they rest on it."""
    try:
        said = {name: json.loads(text) for name, text in raw.items() if name.startswith("answer-")}
        stored = {item["metadata"]["name"] for item in json.loads(raw["pods-after.json"])["items"]}
        quotas = [json.loads(raw[name]) for name in ("quota.json", "quota-after.json")]
        forbidding = [(quota["spec"]["scopes"], quota["status"]["hard"]["pods"]) for quota in quotas]
    except (ValueError, KeyError, TypeError) as error:
        raise ParseError("quota answers", str(error)) from error
    if forbidding != [(["BestEffort"], "0")] * 2:
        raise ParseError("not a quota that forbids BestEffort pods, before and after", str(forbidding))
    names = [name.removeprefix("answer-").rpartition("-")[0] for name in said]
    return Answers(
        pods={
            name: Asked(
                dry_run=answer(said.get(f"answer-{name}-dry_run.json")),
                create=answer(said.get(f"answer-{name}-create.json")),
                stored=name in stored,
            )
            for name in dict.fromkeys([*names, *sorted(stored)])
        }
    )


def answer(said: Mapping[str, Any] | None) -> Answer:
    """What one answer means; an error that is not this quota's refusal is not an answer."""
    if said is None:
        return Answer(meaning=None, message="not asked")
    message = " ".join(str(said["stderr"]).split())
    if said["exit"] == 0:
        return Answer(meaning="admitted", message=str(said["stdout"]).strip())
    is_refusal = said["exit"] == 1 and all(part in message for part in REFUSAL_PARTS)
    return Answer(meaning="refused" if is_refusal else None, message=message)


def view(answers: Answers) -> dict[str, Any]:
    """``pods[name].answer``: ``admitted`` or ``refused`` when dry run, creation and what is stored agree, else None."""
    return {"pods": {name: {"answer": pod.answer} for name, pod in answers.pods.items()}}


def row(answers: Answers, labels: Labels) -> dict[str, str]:
    """One column per pod; both answers where dry run and creation differ."""
    cells = {}
    for name, label in in_order(answers.pods, labels):
        dry, real = (each.meaning or "?" for each in (answers.pods[name].dry_run, answers.pods[name].create))
        cells[label] = real if dry == real else f"{real} (dry run {dry})"
    return cells


def notes(answers: Answers) -> list[str]:
    """The server's own words for each pod that was not admitted."""
    return [f"{name}: {pod.create.message}" for name, pod in answers.pods.items() if pod.create.meaning != "admitted"]


def values(answers: Answers) -> list[Value]:
    """The answer to each pod."""
    return [
        Value(pod=name, quantity="answer of the quota", value=pod.answer, source=f"answer-{name}-create.json:1")
        for name, pod in answers.pods.items()
    ]


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A table of answers."""

    def cell(answers: Answers, name: str) -> tuple[str, str]:
        said = answers.pods[name].answer if name in answers.pods else None
        return said or "-", {"admitted": GOOD, "refused": BAD}.get(said or "", FAINT)

    names = in_order(dict.fromkeys(name for _, answers in columns for name in answers.pods), labels)
    draw_table(axes, columns, names, cell)


STAGE = Stage(
    name="quota",
    title="Admission with a quota that forbids BestEffort",
    version=1,
    scripts=("node_facts.sh",),
    pods=pods,
    manifests=manifests,
    seconds=lambda options: 5.0,
    collect=collect,
    parse=parse,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
