"""Stage steps: what happens to pods over time. After each step everything is looked at again.

A step has a name and one verb: apply, delete, resize, press, release, kubelet, upgrade, wait. What the API server
answers is part of the result, and a refusal is an answer; so is what hangs for a reason that the kubelet gives. After
any other missed deadline that step and all later ones are unknown.
"""

from __future__ import annotations

import json
from collections.abc import Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict
from typing import Any

from lab.core.model import CommandError, WaitTimeout
from lab.experiment import NAMESPACE, Experiment
from lab.experiment.cases import as_list
from lab.nodes.host import Command
from lab.observe.kubelet_log import MARKS
from lab.observe.pods import lab_pods
from lab.stages.context import StageContext
from lab.stages.contract import BAD, FAINT, GOOD, Columns, Labels, Stage, Value, draw_table, rendered
from lab.stages.kernel import more_files, save_more_files
from lab.stages.steps.actions import VERBS, verb_of
from lab.stages.steps.observation import Look, StepSeen, StepsSeen, parse
from lab.stages.steps.waits import DEADLINE_S, SETTLED, Before, is_explained, wait_for

AVAILABLE = Command(argv=("grep", "MemAvailable", "/proc/meminfo"), repeatable=True)

# --- collecting -------------------------------------------------------------------------------------------------------


def collect(ctx: StageContext) -> None:
    """One step after the other, each with everything that is known afterwards."""
    steps = [dict(step) for step in ctx.experiment.steps]
    ctx.save("plan.json", json.dumps({"steps": steps}) + "\n")
    ctx.kubectl.apply(ctx.experiment.render("namespace"))
    # What an earlier stage left running would be in the way of the first step.
    ctx.delete_pods([item["metadata"]["name"] for item in ctx.kubectl.get("pods", "-n", NAMESPACE)["items"]])
    ctx.cluster.restore_kubelet()
    ctx.apply_objects("steps")
    for number, step in enumerate(steps, start=1):
        ctx.status(f"{number} of {len(steps)}, {step['name']}", (number - 1) / len(steps))
        ctx = _take(ctx, number, step)


def _take(ctx: StageContext, number: int, step: Mapping[str, Any]) -> StageContext:
    """One step, and a look at everything, also when its deadline was missed.

    What hangs for a reason that the kubelet gives is an answer. Any other missed deadline ends the steps: nobody knows
    whether the machine was only slow, or whether what the next steps rest on has come about.
    """
    verb, deadline_s = verb_of(step), float(step.get("deadline_s", DEADLINE_S))
    wanted = step["wait"] if verb == "wait" else step.get("until", SETTLED)
    before, is_taken = Before.now(ctx), False
    try:
        if "after" in step:
            wait_for(ctx, step["name"], step["after"], before, deadline_s)
            before = Before.now(ctx)
        answer, ctx = VERBS[verb].run(ctx, step[verb])
        ctx.save(f"{number}-answer.json", json.dumps(asdict(answer)) + "\n")
        is_taken = True
        if answer.exit != 0:
            ctx.progress(f"refused: {answer.text}")
        else:
            wait_for(ctx, step["name"], wanted, before, deadline_s)
    except WaitTimeout as error:
        if is_taken and wanted == SETTLED and is_explained(ctx):
            ctx.progress(f"it hangs: {error}")
            ctx.save(f"{number}-hangs.txt", f"{error}\n")
        else:
            ctx.save(f"{number}-problem.txt", f"{error}\n")
            with suppress(CommandError):
                _look(ctx, number, verb, before.cursor)
            raise
    _look(ctx, number, verb, before.cursor)
    return ctx


def _look(ctx: StageContext, number: int, verb: str, cursor: str) -> None:
    # First of all: what is evicted gives its memory back.
    ctx.save(f"{number}-available.txt", ctx.host.run(AVAILABLE).stdout)
    text = ctx.kubectl.get_text("pods", "-A")
    ctx.save(f"{number}-pods.json", text)
    ctx.save(f"{number}-node.json", ctx.node_object())
    words = [f"{name}={pod.uid}" for name, pod in lab_pods(text).items()]
    ctx.save(f"{number}-cgroups.jsonl", ctx.script("pod_cgroups.py", *words, repeatable=True).stdout)
    save_more_files(ctx, "steps", f"{number}-files.txt")
    lines = ctx.journal(cursor, unit=ctx.cluster.kubelet_unit).splitlines(keepends=True)
    ctx.save(f"{number}-evictions.log", "".join(line for line in lines if any(mark in line for mark in MARKS)))
    ctx.save(f"{number}-kernel.log", ctx.journal(cursor, unit=None))
    if VERBS[verb].changes_cluster:
        for name, said in ctx.cluster.texts.items():
            ctx.save(f"{number}-{name}", said)


# --- showing ----------------------------------------------------------------------------------------------------------


def view(seen: StepsSeen) -> dict[str, Any]:
    """``steps[NAME].answer``, ``.message``, ``.killed``, ``.evicted``, ``.node.CONDITION``, ``.pods[POD].phase``."""
    return {"steps": {name: step.view() for name, step in seen.steps.items()}}


def row(seen: StepsSeen, labels: Labels) -> dict[str, str]:
    """One column per step: the answer, and the pods' classes where they are known."""
    return {name: _text(step, labels) for name, step in seen.steps.items()}


def _text(step: StepSeen, labels: Labels) -> str:
    def names(pods: Iterable[str]) -> str:
        return ", ".join(labels.get(name, name) for name in pods)

    parts = [step.problem, step.hangs, f"refused: {step.message}" if step.answer == "refused" else ""]
    if step.look is not None:
        for name, pod in step.look.pods.items():
            parts.append(", ".join(filter(None, [f"{labels.get(name, name)} {pod.state}", pod.limits])))
        parts += [f"killed: {', '.join(_victims(step.look, labels))}" if step.look.killed else ""]
        parts += [f"evicted: {names(each.pod for each in step.look.evictions)}" if step.look.evictions else ""]
    return "; ".join(part for part in parts if part)


def _victims(look: Look, labels: Labels) -> list[str]:
    """Whom the kernel killed: the pod, and of a pod with several containers which one."""
    found = []
    for name, container in zip(look.killed, look.killed_containers, strict=True):
        several = name in look.pods and len(look.pods[name].listed.containers) > 1
        found.append(labels.get(name, name) + (f" ({container.rpartition('/')[2]})" if several else ""))
    return found


def notes(seen: StepsSeen) -> list[str]:
    """The server's words for every step that it refused, deadlines that were missed, and what the kubelet evicted."""
    found = []
    for name, step in seen.steps.items():
        reasons = [step.problem, step.hangs, step.message if step.answer == "refused" else ""]
        evictions = (step.look.evictions if step.look else None) or ()
        reasons += [f"{each.pod} evicted: {each.message.strip()}" for each in evictions]
        found += [f"{name}: {reason}" for reason in reasons if reason]
    return found


def values(seen: StepsSeen) -> list[Value]:
    """Answer of each step, and class, weight, phase and restarts of each pod after it; the repetition is the step."""
    found: list[Value] = []
    for name, step in seen.steps.items():

        def add(pod: str, quantity: str, value: Any, source: str, name: str = name, number: int = step.number) -> None:
            found.append(Value(pod=pod, quantity=f"{name}: {quantity}", value=value, repetition=number, source=source))

        add("", "answer", step.answer, f"{step.number}-answer.json:1")
        if step.look is None or step.problem:
            continue
        place_of = step.look.source
        for pod, after in step.look.pods.items():
            seen_pod, listed = after.seen, after.listed
            cgroup, first = place_of(seen_pod.files.source), seen_pod.first
            add(pod, "class", listed.status_class, place_of(listed.source("status", "qosClass")))
            add(pod, "class of the cgroup", seen_pod.cgroup_class, cgroup)
            add(pod, "pod cpu.weight", seen_pod.files.cpu_weight, cgroup)
            add(pod, "oom_score_adj", first and first.oom_score_adj, place_of(first.oom_source if first else ""))
            add(pod, "phase", listed.phase, place_of(listed.source("status", "phase")))
            add(pod, "restarts", listed.restarts, place_of(listed.source("status", "containerStatuses")))
        for number, eviction in enumerate(step.look.evictions or (), start=1):
            add(eviction.pod, "evicted as number", number, eviction.source)
    return found


def draw(axes: Any, columns: Columns, labels: Labels) -> None:
    """A table of what can turn out in two ways: answers to pods and resizes, and whom kernel and kubelet ended."""
    steps: dict[str, StepSeen] = {name: step for _, seen in columns for name, step in seen.steps.items()}
    shown = [name for name, step in steps.items() if VERBS[step.verb].asks or (step.look and step.look.killed)]

    def cell(seen: StepsSeen, name: str) -> tuple[str, str]:
        step = seen.steps.get(name)
        if step is None or step.answer is None:
            return "-", FAINT
        if step.look and not step.problem and step.look.killed:
            return "killed: " + ", ".join(_victims(step.look, labels)), BAD
        return step.answer, GOOD if step.answer == "accepted" else BAD

    draw_table(axes, columns, [(name, name) for name in shown], cell)


def pods(experiment: Experiment) -> tuple[str, ...]:
    """All pods, when the experiment has steps."""
    return experiment.pods if experiment.steps else ()


def manifests(experiment: Experiment) -> dict[str, str]:
    """Every pod, the objects that steps apply, and the steps themselves."""
    named = [name for step in experiment.steps for name in as_list(step.get("apply", ()))]
    objects = [name for name in dict.fromkeys(named) if "objects" in experiment.cases[name]]
    return {
        **rendered(experiment, "steps", *pods(experiment), *objects, "namespace"),
        "steps": json.dumps(list(experiment.steps)),
        **more_files(experiment, "steps"),
    }


STAGE = Stage(
    name="steps",
    title="Steps: what happens to the pods over time",
    version=1,
    scripts=("labnode.py", "pod_cgroups.py", "hog.py", "oci_image.py", "node_facts.sh"),
    pods=pods,
    manifests=manifests,
    seconds=lambda options: 120.0,
    collect=collect,
    parse=parse,
    view=view,
    row=row,
    notes=notes,
    values=values,
    draw=draw,
)
