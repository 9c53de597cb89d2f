"""The verbs of steps. Each is a record: what it does, which settings are wrong, and what it changes."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any

from lab.core.model import LabError, UsageError
from lab.experiment import HELPERS, NAMESPACE, Experiment
from lab.experiment.cases import are_names, as_list, containers_of, held_mib
from lab.experiment.files import problem_with_amounts
from lab.kubernetes.contract import KUBELET_URL, PROJECT_FOLDER
from lab.kubernetes.kubectl import pod_state
from lab.nodes.host import Command, Completed, Deadline, put_texts, wait_until
from lab.rules.quantities import memory_bytes
from lab.stages.context import POD_STOP_S, StageContext
from lab.stages.steps.waits import problem_with

PRESS = "lab-press.service"
ADMISSION_S = 3.0
"""``policySource`` in k8s.io/apiserver compiles anew what has changed once a second."""
SEEN_S = 90.0
READ_SUMMARY = """\
import json, sys
sys.path.insert(0, sys.argv[1])
from labnode import Summary
print(json.dumps(Summary(*sys.argv[2:]).read()))
"""


@dataclass(frozen=True, slots=True, kw_only=True)
class Answer:
    """What the API server said: the exit status of kubectl and its text. 0 and no text where it was not asked."""

    exit: int = 0
    text: str = ""


@dataclass(frozen=True, slots=True, kw_only=True)
class Before:
    """What is known before a step, for its check. ``applied``: what the steps before it have applied."""

    experiment: Experiment
    applied: frozenset[str]


@dataclass(frozen=True, slots=True, kw_only=True)
class Verb:
    """One kind of step.

    ``run(ctx, settings)`` does it, and gives the answer and the context from then on. ``check(settings, before)`` says
    why it cannot be done; empty when it can. ``takes``: the settings that it knows, none for a verb whose settings have
    another form; ``needs``: one that must be there. ``changes_cluster``: API server or kubelet are started anew.
    ``asks``: the API server may refuse it.
    """

    run: Callable[[StageContext, Any], tuple[Answer, StageContext]]
    check: Callable[[Any, Before], str] = lambda settings, before: ""
    takes: tuple[str, ...] = ()
    needs: str = ""
    changes_cluster: bool = False
    asks: bool = False


def _answer(completed: Sequence[Completed]) -> Answer:
    """The first refusal, else the first answer."""
    if not completed:
        return Answer()
    first = next((each for each in completed if each.exit_status != 0), completed[0])
    return Answer(exit=first.exit_status, text=" ".join((first.stdout + first.stderr).split()))


def _absent(names: Iterable[str], experiment: Experiment) -> str:
    known = [name for name in experiment.cases if name not in HELPERS]
    absent = [name for name in names if name not in known]
    return f"there is no pod {', '.join(absent)}; there are {', '.join(known)}" if absent else ""


def _applied(names: Iterable[str], before: Before) -> str:
    present = {*before.applied, *before.experiment.objects("steps")}
    early = [name for name in names if name not in present]
    return _absent(names, before.experiment) or (f"no step before it applies {', '.join(early)}" if early else "")


# --- pods and other objects -------------------------------------------------------------------------------------------


def _apply(ctx: StageContext, names: Any) -> tuple[Answer, StageContext]:
    completed = []
    for name in as_list(names):
        text = ctx.experiment.render(name)
        if ctx.experiment.cases[name]["static"]:
            put_texts(ctx.host, {f"{ctx.experiment.kubelet['staticPodPath']}/{name}.yaml": (text, 0o600)})
        elif name in ctx.experiment.pods:
            completed.append(ctx.kubectl.create(text, check=False))
        else:
            words = ("apply", "--server-side", "--force-conflicts", "-f", "-")
            completed.append(ctx.kubectl.call(*words, stdin=text, check=False))
    _wait_for_admission(ctx, as_list(names))
    return _answer(completed), ctx


def _delete(ctx: StageContext, names: Any) -> tuple[Answer, StageContext]:
    pods = [name for name in as_list(names) if name in ctx.experiment.pods]
    ctx.kubectl.delete(NAMESPACE, pods, deadline=Deadline.after(POD_STOP_S))
    objects = [name for name in as_list(names) if name not in pods]
    words = ("delete", "--ignore-not-found", "-f", "-")
    completed = [ctx.kubectl.call(*words, stdin=ctx.experiment.render(name), check=False) for name in objects]
    _wait_for_admission(ctx, objects)
    return _answer(completed), ctx


def _wait_for_admission(ctx: StageContext, names: Iterable[str]) -> None:
    """Nothing says when a policy is in force or gone: the API server looks for changes once a second."""
    documents = [document for name in names for document in ctx.experiment.cases[name].get("objects", ())]
    if any("dmission" in document["apiVersion"] for document in documents):
        time.sleep(ADMISSION_S)


def _resize(ctx: StageContext, settings: Mapping[str, Any]) -> tuple[Answer, StageContext]:
    pod = ctx.kubectl.get("pod", settings["pod"], "-n", NAMESPACE)
    resources = {key: settings[key] for key in ("requests", "limits") if key in settings}
    container = settings.get("container", pod["spec"]["containers"][0]["name"])
    patch: dict[str, Any] = {"containers": [{"name": container, "resources": resources}]}
    if settings.get("level") == "pod":
        patch = {"resources": resources}
    words = ("patch", "pod", settings["pod"], "-n", NAMESPACE, "--subresource", "resize")
    return _answer([ctx.kubectl.call(*words, "--patch", json.dumps({"spec": patch}), check=False)]), ctx


def _check_apply(names: Any, before: Before) -> str:
    if problem := _absent(as_list(names), before.experiment):
        return problem
    static = [name for name in as_list(names) if before.experiment.cases[name]["static"]]
    if static and "staticPodPath" not in before.experiment.kubelet:
        return f"{static[0]} is static: name a folder of the node for it, [kubelet] staticPodPath"
    return ""


def _check_resize(settings: Mapping[str, Any], before: Before) -> str:
    if problem := _applied([str(settings["pod"])], before):
        return problem
    for kind in ("requests", "limits"):
        if problem := problem_with_amounts(settings.get(kind)):
            return f"{kind}: {problem}"
    containers = containers_of(before.experiment.cases[settings["pod"]])
    if settings.get("container", containers[0]) not in containers:
        return f"there is no container {settings['container']}; there are {', '.join(containers)}"
    return ""


# --- memory of the node -----------------------------------------------------------------------------------------------


def _press(ctx: StageContext, settings: Mapping[str, Any]) -> tuple[Answer, StageContext]:
    _wait_for_figures(ctx)
    target = memory_bytes(settings["available"]) >> 20
    words = [f"url={KUBELET_URL}", f"folder={ctx.cluster.credentials_folder}", f"target_mib={target}"]
    words += [f"floor_mib={target // 2}", "deadline_s=3600", "hold_s=3600"]
    program = f"{PROJECT_FOLDER}/node-scripts/hog.py"
    argv = ("systemd-run", "--quiet", "--collect", f"--unit={PRESS}", "--slice=lab.slice", "python3", program, *words)
    ctx.host.run(Command(argv=argv))
    return Answer(), ctx


def _wait_for_figures(ctx: StageContext) -> None:
    """Until the kubelet knows what the running pods hold: it ranks them by figures that are some seconds old."""
    folder = f"{PROJECT_FOLDER}/node-scripts"
    argv = ("python3", "-c", READ_SUMMARY, folder, KUBELET_URL, ctx.cluster.credentials_folder)

    def probe() -> tuple[bool | None, str]:
        pods = {item["metadata"]["name"]: item for item in ctx.kubectl.get("pods", "-n", NAMESPACE)["items"]}
        held = {name: held_mib(ctx.experiment.cases[name]) for name in ctx.experiment.pods if name in pods}
        figures = json.loads(ctx.host.run(Command(argv=argv, repeatable=True)).stdout).get("pods", {})
        late = {
            name: f"{(figures.get(f'{NAMESPACE}/{name}') or 0) >> 20} of {held_here} MiB"
            for name, held_here in held.items()
            if pod_state(pods[name]) == "Running" and (figures.get(f"{NAMESPACE}/{name}") or 0) >> 20 < held_here
        }
        return (None if late else True), str(late)

    wait_until("the kubelet to see the memory of the pods", probe, Deadline.after(SEEN_S), interval_s=2.0)


def _check_press(settings: Mapping[str, Any], before: Before) -> str:
    del before
    try:
        memory_bytes(settings["available"])
    except LabError as error:
        return str(error)
    return ""


def _release(ctx: StageContext, settings: Any) -> tuple[Answer, StageContext]:
    del settings
    # The kernel may have killed it meanwhile.
    ctx.host.run(Command(argv=("systemctl", "stop", PRESS), timeout_s=60, check=False))
    return Answer(), ctx


# --- the cluster ------------------------------------------------------------------------------------------------------


def _kubelet(ctx: StageContext, settings: Mapping[str, Any]) -> tuple[Answer, StageContext]:
    return Answer(), replace(ctx, cluster=ctx.cluster.swap("kubelet", "", settings))


def _upgrade(ctx: StageContext, versions: Mapping[str, str]) -> tuple[Answer, StageContext]:
    cluster = ctx.cluster
    for component, version in versions.items():
        cluster = cluster.swap(component, version, {})
    return Answer(), replace(ctx, cluster=cluster)


VERBS: Mapping[str, Verb] = {
    "apply": Verb(run=_apply, check=_check_apply, asks=True),
    "delete": Verb(run=_delete, check=lambda names, before: _applied(as_list(names), before)),
    "resize": Verb(
        run=_resize,
        check=_check_resize,
        takes=("pod", "container", "level", "requests", "limits"),
        needs="pod",
        asks=True,
    ),
    "press": Verb(run=_press, check=_check_press, takes=("available",), needs="available"),
    "release": Verb(run=_release),
    "wait": Verb(
        run=lambda ctx, settings: (Answer(), ctx),
        check=lambda wanted, before: problem_with(wanted, before.experiment),
    ),
    "kubelet": Verb(run=_kubelet, changes_cluster=True),
    "upgrade": Verb(run=_upgrade, takes=("apiserver", "kubelet"), changes_cluster=True),
}


def verb_of(step: Mapping[str, Any]) -> str:
    """The one verb of a step that was checked."""
    return next(name for name in VERBS if name in step)


def check(experiment: Experiment, distro: str) -> None:
    """UsageError for a step that cannot be taken: on the node it would only show after minutes."""
    names = [step.get("name") for step in experiment.steps]
    applied: frozenset[str] = frozenset()
    for number, step in enumerate(experiment.steps, start=1):
        verbs = [name for name in VERBS if name in step]
        if len(verbs) != 1 or "name" not in step or names.count(step["name"]) > 1:
            raise UsageError(
                f"step {number} needs a name of its own and one verb of {', '.join(VERBS)}; it has {', '.join(step)}"
            )
        if problem := _problem(step, verbs[0], Before(experiment=experiment, applied=applied), distro):
            raise UsageError(f"step {step['name']!r}: {problem}")
        applied |= {*as_list(step["apply"])} if verbs[0] == "apply" else set()


def _problem(step: Mapping[str, Any], name: str, before: Before, distro: str) -> str:
    verb, settings = VERBS[name], step[name]
    if name in ("apply", "delete") and not are_names(settings):
        return f"{name} takes names of pods and other objects, not {settings!r}"
    if verb.takes and not isinstance(settings, Mapping):
        return f"{name} takes a table with {', '.join(verb.takes)}"
    given = settings if verb.takes else ()
    if unknown := sorted({*step} - {"name", name, "after", "until", "deadline_s"}) + sorted({*given} - {*verb.takes}):
        known = f"; {name} takes {', '.join(verb.takes)}" if verb.takes else ""
        return f"{', '.join(unknown)} is not known here{known}"
    if verb.needs and verb.needs not in given:
        return f"{name} needs {verb.needs}"
    if problem := verb.check(settings, before):
        return problem
    if not isinstance(step.get("deadline_s", 1), (int, float)):
        return f"deadline_s must be a number, not {step['deadline_s']!r}"
    for wanted in [step[key] for key in ("after", "until") if key in step]:
        if problem := problem_with(wanted, before.experiment):
            return problem
    if distro == "k3s" and verb.changes_cluster:
        return "k3s is one process; take --distro upstream on a local node"
    return ""
