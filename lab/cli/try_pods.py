"""`lab try`: what does a version of Kubernetes do to *my* pod? And `lab new`: an experiment to begin with."""

from __future__ import annotations

import json
import os
import shlex
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import TYPE_CHECKING, Annotated

import typer

from lab.cli import console
from lab.cli.setup import cache_folder, make_cells, make_lab, room_for_nodes
from lab.cli.why import show_tree
from lab.core.model import EXIT_NODE, EXIT_OK, EXIT_UNKNOWN, NodeError, UsageError, heaviest_code
from lab.core.signals import interrupt_on_signal
from lab.core.texts import printable

if TYPE_CHECKING:
    from lab.explain.tree import PodTree
    from lab.manifest.workloads import Trial
    from lab.results.reading import Reading


USED_MIB = 1000
"""What a node really takes of this machine's memory while its pods sleep."""


def try_pod(
    manifest: Annotated[
        str, typer.Argument(help="A manifest with pods or pod templates, a folder, or - for standard input.")
    ],
    versions: Annotated[str, typer.Option("--versions", help="v1.36.5,v1.37.1 (default: the last two known).")] = "",
    gate: Annotated[
        list[str] | None, typer.Option("--gate", help="NAME=false; NAME=false@kubelet or @apiserver for one.")
    ] = None,
    cpu: Annotated[bool, typer.Option("--cpu", help="Also what it gets next to a busy neighbour.")] = False,
    live: Annotated[
        bool, typer.Option("--live", help="Ask your own cluster for the class; nothing is created.")
    ] = False,
    namespace: Annotated[str | None, typer.Option("--namespace", "-n", help="For --live.")] = None,
    context: Annotated[str | None, typer.Option("--context", help="For --live.")] = None,
    kubeconfig: Annotated[str | None, typer.Option("--kubeconfig", help="For --live.")] = None,
    results: Annotated[Path | None, typer.Option("--results", help="Keep what was measured in this folder.")] = None,
    artifacts: Annotated[
        Path | None, typer.Option("--artifacts", envvar="LAB_ARTIFACTS", help="Folder with binaries.")
    ] = None,
) -> int:
    """Run your pods on real nodes of several versions, and show their cgroups side by side.

    LimitRanges and ResourceQuotas in the same file count. Values that `lab why` would not have given are marked.
    Exit code: 0 answered, also by a refusal, 2 bad input, 3 a pod did not run, 5 a node failed.
    """
    from lab.manifest.workloads import pods_at
    from lab.rules.validation import miswritten

    cluster_flags = {"--namespace": namespace, "--context": context, "--kubeconfig": kubeconfig}
    node_flags = {"--versions": versions, "--gate": gate, "--cpu": cpu, "--results": results}
    node_flags["--artifacts"] = artifacts is not None and artifacts != Path(os.environ.get("LAB_ARTIFACTS", ""))
    if unused := ", ".join(flag for flag, value in (node_flags if live else cluster_flags).items() if value):
        raise UsageError(
            f"--live asks your cluster and starts no node: remove {unused}"
            if live
            else f"only --live uses your cluster: add it, or remove {unused}"
        )
    trials = pods_at(manifest)
    if live:
        return _ask_cluster(trials, [f"{flag}={value}" for flag, value in cluster_flags.items() if value])
    # No node has to boot for these.
    for trial in trials:
        if refused := "; ".join(miswritten(trial.spec)):
            console.show(f"{printable(trial.title)}\nRefused: {printable(refused)}.", "red")
    trials = [each for each in trials if not any(miswritten(each.spec))]
    if not trials:
        return EXIT_OK
    with tempfile.TemporaryDirectory(prefix="lab-try-") as folder:
        readings, code = _measure(trials, Path(folder), versions, gate or (), cpu, results, artifacts)
        if gate:
            console.show(f"With {', '.join(gate)}:")
        codes = [code, *(_show(trial, readings["kernel"]) for trial in trials)]
        memory = float(readings["kernel"][0].environment.must_agree["memory_class"].split()[0]) / 1024
        console.show(
            f"\noom_score_adj is for a node with {memory:.1f} GiB: `lab why --node-memory` has it for yours.", "dim"
        )
        if cpu:
            codes.append(_show_cpu(trials, readings["cpu"]))
    return heaviest_code(codes)


def _measure(
    trials: Sequence[Trial],
    folder: Path,
    versions: str,
    gates: Sequence[str],
    cpu: bool,
    results: Path | None,
    artifacts: Path | None,
) -> tuple[dict[str, list[Reading]], int]:
    """Every pod on a node of each version: what was read by stage, in the order of the versions; and an exit code.

    A version whose node failed costs the others nothing.
    """
    import yaml

    from lab.experiment import Experiment
    from lab.kubernetes import releases
    from lab.manifest.workloads import node_size
    from lab.nodes.contract import NodeOptions
    from lab.nodes.local import kernel
    from lab.nodes.local.provider import USER_MODE, choose_engine
    from lab.results.reading import read_all
    from lab.runner import run as lifecycle
    from lab.stages import by_name
    from lab.stages.adhoc import stage_of
    from lab.stages.cpu.check import cpus_needed

    (folder / "manifests").mkdir()
    (folder / "manifests" / "pods.yaml").write_text(yaml.safe_dump_all(each.on_node() for each in trials))
    experiment = Experiment.load(folder)
    cells = make_cells("upstream", versions or ",".join(releases.KNOWN["upstream"][-2:]), gates, ())
    is_program = choose_engine(cache_folder()) == USER_MODE
    least = max(cpus_needed(experiment).values()) if cpu else 1
    cpus, memory_mib = node_size(trials, kernel.most_cpus() if is_program else None, least)
    lab = make_lab(experiment, "local", NodeOptions(vcpus=cpus, memory_mib=memory_mib), results or folder, artifacts)
    lab.provider.check()
    plan = lifecycle.Plan(
        run_id=lifecycle.new_run_id(),
        cells=cells,
        stages=(stage_of(trials), *([by_name["cpu"]] if cpu else [])),
        options={"quick": True, "reps": 1, "order": "alternate"},
        seed=0,
        parallel=room_for_nodes(USED_MIB, len(cells)),
    )
    with interrupt_on_signal():
        code = lifecycle.run(plan, lab)
    found = read_all((each for each in lab.store.attempts(quick=True) if each.run_id == plan.run_id), lab.claims)
    found.sort(key=lambda each: cells.index(each.cell))
    for each in found:
        if each.observation is None:
            console.complain(f"{each.cell.label}: {each.stage}: {each.problem}")
    answered = [each for each in found if each.observation is not None]
    if not any(each.stage == "kernel" for each in answered):
        raise NodeError("no version could be tried; see above")
    if len(answered) < len(cells) * len(plan.stages):
        code = heaviest_code([code, EXIT_NODE])
    return {stage.name: [each for each in answered if each.stage == stage.name] for stage in plan.stages}, code


def _show(trial: Trial, readings: Sequence[Reading]) -> int:
    """The pod's cgroups as a tree, a column for each version that runs it; what the others say of it. An exit code."""
    from lab.explain import tree
    from lab.stages.adhoc import REFUSED, trouble_in

    console.show(f"\n{printable(trial.title)}", "bold")
    trouble = [trouble_in(each.raw()).get(trial.name, "") for each in readings]
    for text in dict.fromkeys(filter(None, trouble)):
        who = " and ".join(each.cell.version for each, said in zip(readings, trouble, strict=True) if said == text)
        console.show(f"{who}: {printable(text)}", "red")
    running = [each for each, said in zip(readings, trouble, strict=True) if not said]
    if running:
        names = [each.cell.version for each in running]
        trees = [tree.seen(each.observation.pods[trial.name]) for each in running if each.observation]
        differing, unexpected = show_tree(names, trees, expected=[_computed(trial, each) for each in running])
        if len(names) > 1:
            same = f"The same on {' and '.join(names)}."
            console.show(
                f"{differing} value{'s differ' if differing > 1 else ' differs'}." if differing else same, "bold"
            )
        if unexpected:
            console.show("`lab why` is wrong where it is named: please report it with your manifest.", "red")
    if trial.left_out:
        console.show(f"Left out, as it does not change these numbers: {printable(', '.join(trial.left_out))}.", "dim")
    return EXIT_UNKNOWN if any(said and not said.startswith(REFUSED) for said in trouble) else EXIT_OK


def _computed(trial: Trial, reading: Reading) -> PodTree:
    """What `lab why` gives for this very node, with its gates, its runc and its memory."""
    from lab.explain.why import answer
    from lab.kubernetes.node_facts import feature_gates, parse_node_facts
    from lab.observe.node import node_rules
    from lab.rules.qos import behaviour_of

    raw, cell = reading.raw(), reading.cell
    node = node_rules(parse_node_facts(raw["node-facts.txt"]), feature_gates(raw["gates-kubelet.txt"]))
    behaviour = behaviour_of(cell.minor, feature_gates(raw["gates-apiserver.txt"]))
    return answer(trial, cell.minor, behaviour, node).tree


def _show_cpu(trials: Sequence[Trial], attempts: Sequence[Reading]) -> int:
    views = [(attempt.view or {}).get("pods", {}) for attempt in attempts]
    cores = {each.name: [view.get(each.name, {}).get("cores") for view in views] for each in trials}
    rows = [
        [printable(each.title), *("not measured" if seen is None else f"{seen:.2f} cores" for seen in cores[each.name])]
        for each in trials
    ]
    console.show_table(["CPU next to a busy neighbour", *(each.cell.version for each in attempts)], rows)
    return EXIT_UNKNOWN if any(None in seen for seen in cores.values()) else EXIT_OK


def _ask_cluster(trials: Sequence[Trial], flags: Sequence[str]) -> int:
    """The class that the user's own API server gives, by a server-side dry run: nothing is created.

    The answer holds the pod as it would be stored, with what the cluster's own webhooks and LimitRanges add.
    """
    from lab.explain.why import stored_reason
    from lab.manifest.workloads import sentence
    from lab.nodes.host import NOT_FOUND, Command, LocalHost

    rows = []
    for trial in trials:
        argv = ("kubectl", *flags, "--request-timeout=30s", "create", "--dry-run=server", "-o", "json", "-f", "-")
        manifest = trial.manifest()
        if any(flag.startswith("--namespace") for flag in flags):
            # kubectl refuses an object that names another one.
            manifest["metadata"].pop("namespace", None)
        done = LocalHost().run(Command(argv=argv, stdin=json.dumps(manifest), timeout_s=60, check=False))
        if done.exit_status == NOT_FOUND:
            raise UsageError("--live asks your cluster through kubectl, which is not on PATH")
        if done.exit_status == 0:
            pod = json.loads(done.stdout)
            qos = str(pod["status"]["qosClass"])
            rows.append([printable(trial.title), qos, printable(stored_reason(pod["spec"], qos))])
        elif done.stderr.startswith(("Error from server", "The Pod")):
            rows.append([printable(trial.title), "refused", printable(sentence(done.stderr))])
        else:
            said = done.stderr.strip().rpartition("\n")[2].partition("; if you choose")[0]
            raise NodeError(f"no cluster answers: {said or f'kubectl ended with {done.exit_status}'}")
    console.show_table(["pod", "QoS class on your cluster", "because"], rows)
    if any(trial.around for trial in trials):
        console.show("Your cluster's own LimitRanges and ResourceQuotas count, not those of the file.", "dim")
    return EXIT_OK


NEW_CLAIMS = """\
# What is claimed, and what would disprove it

```yaml
id: web-is-burstable
stage: class
title: A pod that requests less than its limits is Burstable
when: "True"
predict: pods['web'].status_class == 'Burstable'
falsify: pods['web'].status_class != 'Burstable'
```

<!-- What else can be asked of a pod: with `stage: kernel` also pods['web'].pod.cpu_weight, .pod.memory_max,
.containers['app'].cpu_max and .oom_score_adj. `lab why` says what to expect; docs/experiments.md has all names. -->
"""
NEW_ATTRIBUTES = """\
# Stored results are compared with their hashes: git on Windows must not change their line ends.
results/** -text
"""
NEW_POD = """\
apiVersion: v1
kind: Pod
metadata:
  name: web
spec:
  containers:
    - name: app
      image: any
      resources:
        requests: {cpu: 100m, memory: 64Mi}
        limits: {cpu: 500m, memory: 128Mi}
"""


def new(folder: Annotated[Path, typer.Argument(help="A new folder, or one without an experiment.")]) -> None:
    """Make an experiment of your own: a claim and a pod, which run as they are."""
    for path in (folder / "CLAIM.md", folder / "manifests"):
        if os.path.lexists(path):
            raise UsageError(f"{path} already exists: name a new folder")
    try:
        (folder / "manifests").mkdir(parents=True)
    except OSError as error:
        raise UsageError(f"cannot create an experiment in {folder}: {error.strerror}; name another folder") from None
    for name, text in {"CLAIM.md": NEW_CLAIMS, "manifests/web.yaml": NEW_POD, ".gitattributes": NEW_ATTRIBUTES}.items():
        try:
            with (folder / name).open("x", encoding="utf-8") as file:
                file.write(text)
        except FileExistsError:
            console.show_line(f"{folder / name} already exists and was not changed. Add these lines to it:\n{text}")
    console.show(f"{folder}/CLAIM.md says what you expect, {folder}/manifests/web.yaml is the pod.")
    command = shlex.join(["lab", "run", str(folder), "--quick", "--versions", "1.36,1.37"])
    console.show(f"Try it: {command}. Commit CLAIM.md before a run that counts.")
