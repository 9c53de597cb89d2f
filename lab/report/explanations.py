"""Say in two or three sentences how the result of each of the five stages follows from its values.

The sentences are about one attempt, preferably one with the article's bug. Each is left out unless its own values
support it. They call a pod as the table below them does.
"""

import itertools
import statistics
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from typing import Any

from lab.core.formatting import MIB, count, format_mib, format_number, join_with_and
from lab.kubernetes.node_facts import parse_node_facts
from lab.parsers.node import NodeSnapshot
from lab.report import article_claims as article
from lab.report.versions import name_in_sentence
from lab.results.reading import Reading
from lab.results.tables import StageTable
from lab.rules import cgroups, ranking
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.qos import classify
from lab.rules.ranking import RankedPod
from lab.stages.common.values.tables import Labels
from lab.stages.cpu.observation import Shares, group_cores, is_complete, list_valid
from lab.stages.cpu.prediction import Prediction, list_rival_weights, predict
from lab.stages.eviction.observation import Evictions
from lab.stages.eviction.repetition import compute_request_bytes
from lab.stages.quota import DEFAULT_SPEC, QuotaAnswers

READS_STORED_CLASS = 29
"""The first minor version whose ``GetPodQOS`` returns ``status.qosClass``. Earlier kubelets compute the class."""


def explain_stage(table: StageTable, labels: Labels) -> list[str]:
    """Return the sentences about a stage's table, which may be none."""
    attempts = [attempt for attempt in table.attempts if attempt.shown.view is not None and not attempt.problem]
    if not attempts or table.stage not in _EXPLAINERS:
        return []
    attempt = min(attempts, key=lambda attempt: not article.has_bug(attempt.cell))
    sentences = list(_EXPLAINERS[table.stage](attempt.shown.observation, attempt.shown, labels))
    if sentences:
        first = sentences[0]
        sentences[0] = f"On {name_in_sentence(attempt.cell)}, {first[0].lower()}{first[1:]}"
    return sentences


def _name_pods(names: Iterable[str], labels: Labels) -> str:
    """Return, for example, ``the pods "no requests" and `web` ``: each by its label, or else by its name."""
    texts = [f"`{name}`" if labels.get(name, name) == name else f'"{labels[name]}"' for name in names]
    return f"the {'pod' if len(texts) == 1 else 'pods'} {join_with_and(texts)}"


def _explain_class(node: NodeSnapshot, attempt: Reading, labels: Labels) -> Iterator[str]:
    specs = {name: pod.listed.spec for name, pod in node.pods.items() if pod.listed}
    classes = {name: node.pods[name].status_class for name in specs}
    with_block = [name for name, spec in specs.items() if spec.get("resources") == {}]
    names = [name for name in with_block or specs if classify(specs[name], node.behaviour) == classes[name]]
    if not names:
        return
    name = names[-1] if with_block else names[0]
    stored = f"The API server stored {classes[name]} for {_name_pods([name], labels)}"
    without_block = classify({key: value for key, value in specs[name].items() if value != {}}, node.behaviour)
    is_changed = without_block != classes[name]
    if is_changed:
        yield f"{stored}, which would be {without_block} without its empty block."
    elif with_block:
        yield f"{stored}, as it would without the empty block."
    else:
        yield f"{stored}."
    if node.pods[name].cgroup_class == classes[name] and attempt.cell.minor >= READS_STORED_CLASS:
        cgroup = f"`{node.pods[name].slice}.slice`"
        yield f"The kubelet read that class from the pod's status, and put the pod's cgroup in {cgroup}."
        if is_changed:
            yield "It does not compute the class again, so an upgraded kubelet repairs no running pod."


def _explain_kernel(node: NodeSnapshot, attempt: Reading, labels: Labels) -> Iterator[str]:
    memory_bytes = parse_node_facts(attempt.raw()["node-facts.txt"]).memory_kib * 1024
    examples: dict[str, tuple[int, str, int]] = {}
    for name, pod in node.pods.items():
        if pod.listed and pod.cgroup_class and len(pod.containers) == 1 and not pod.listed.spec.get("resources"):
            request = compute_request_bytes(pod.listed.spec)
            score = pod.containers[0].oom_score_adj
            if score == cgroups.compute_oom_score_adj(pod.cgroup_class, request, memory_bytes):
                example = (request, name, score)
                earlier = examples.get(pod.cgroup_class, example)
                examples[pod.cgroup_class] = max(earlier, example, key=lambda entry: entry[0])
    if BURSTABLE in examples:
        request, name, score = examples[BURSTABLE]
        if score == 1000 - 1000 * request // memory_bytes:
            yield (
                f"The `oom_score_adj` of a Burstable container is 1000 - 1000 x its request / the node's memory: "
                f"{_name_pods([name], labels)} requests {format_mib(request)} of {memory_bytes // MIB} MiB, "
                f"which gives {score} after rounding up."
            )
    for qos, place in ((GUARANTEED, "last"), (BEST_EFFORT, "first")):
        if qos in examples:
            request, name, score = examples[qos]
            yield (
                f"A {qos} container gets {score} whatever it requests, which puts {_name_pods([name], labels)}, with "
                f"a request of {format_mib(request)}, among the {place} that the kernel kills."
            )


def _explain_quota(answers: QuotaAnswers, attempt: Reading, labels: Labels) -> Iterator[str]:
    quotas = [name for name, spec in answers.quotas.items() if spec == DEFAULT_SPEC]
    if not quotas:
        return
    yield f"The quota `{quotas[0]}` allows no pod of the class BestEffort, and counts no other pod."
    refused = [name for name, pod in answers.pods.items() if pod.answer == "refused" and pod.create.quota == quotas[0]]
    if refused:
        yield f"The API server therefore refused {_name_pods(refused, labels)}, before any scheduling."


def _explain_cpu(shares: Shares, attempt: Reading, labels: Labels) -> Iterator[str]:
    # The table of several neighbours has the prediction for each.
    if not is_complete(shares) or shares.further:
        return
    for name in dict.fromkeys([shares.compare[0], shares.compare[-1]]):
        prediction = predict(shares, name)
        if prediction is None:
            continue
        usage = list_valid(shares, name)[0].usage
        own_weight, rival_weight = (_name_weight(*weight) for weight in list_rival_weights(usage))
        qos = f"was {usage.target_class}"
        if usage.target_class == usage.neighbour_class:
            qos = "had the neighbour's class"
        result = _explain_prediction(prediction, shares.cpus)
        received = statistics.median(group_cores(shares)[name])
        sentence = f"{_name_pods([name], labels)} {qos}, so {own_weight} competed with {rival_weight}: {result}"
        yield f"{sentence[0].upper()}{sentence[1:]}, and it received {format_number(received, decimals=3)}."


def _name_weight(cgroup: str, weight: str | None) -> str:
    owners = {"target-pod": "its", "neighbour-pod": "the neighbour's"}
    owner = owners.get(cgroup, f"the {cgroup} slice's")
    return f"{owner} weight of {weight}"


def _explain_prediction(prediction: Prediction, cpus: int) -> str:
    """Return a clause with the predicted cores, and what bounds them."""
    share = f"{format_number(prediction.by_weight, decimals=3)} of {count(cpus, 'core')}"
    available = max(prediction.by_weight, prediction.left_by_neighbour)
    if prediction.cores == prediction.by_weight:
        return f"the weights alone give it {share}"
    if available == prediction.by_weight:
        offer = f"the weights would allow it {share}"
    else:
        offer = f"the weights would give it {share}, and the neighbour leaves it {format_number(available)}"
    if prediction.cores == available:
        return offer
    if prediction.limit < prediction.processes:
        return f"{offer}, but its CPU limit is {format_number(prediction.limit, digits=6)}"
    subject = "its one busy process" if prediction.processes == 1 else f"its {prediction.processes} busy processes"
    return f"{offer}, but {subject} can use only {prediction.processes}"


def _explain_eviction(evictions: Evictions, attempt: Reading, labels: Labels) -> Iterator[str]:
    orders = set(evictions.orders or ())
    if len(orders) != 1 or not evictions.models:
        return
    (order,) = orders
    by_name = {pod.name: pod for pod in evictions.repetitions[0].pods}
    pods = [by_name[name] for name in order]
    cases = {short: name for name, short in evictions.pods.items()}

    def name_pods(chosen: Sequence[RankedPod]) -> str:
        return _name_pods([cases[pod.name] for pod in chosen], labels)

    follows_usage = "kubelet_source" in evictions.models
    if follows_usage and len({pod.priority for pod in pods}) == 1 and len(pods) > 1:
        first, last = (f"{round(pod.above_request_bytes / MIB):+d} MiB" for pod in (pods[0], pods[-1]))
        yield f"The kubelet evicted the pods in the order of their usage minus their request, from {first} to {last}."
    tiers = {name: number for number, tier in enumerate(ranking.rank_by_class(pods)) for name in tier}
    # For each pod that outlasted one of a better class, the first such pod.
    late: dict[str, RankedPod] = {}
    for earlier, later in itertools.combinations(pods, 2):
        if tiers[later.name] < tiers[earlier.name]:
            late.setdefault(later.name, earlier)
    demoted = [pod for pod in pods if pod.name in late and pod.qos == BEST_EFFORT and pod.memory_request_bytes]
    if demoted and follows_usage:
        yield (
            f"The empty block made {name_pods(demoted)} BestEffort. A ranking by QoS class would evict every such pod "
            f"before {name_pods([late[demoted[0].name]])}, but the kubelet did not."
        )
        yield "That is the surprise: the class changed, and the order did not."
    elif late:
        name, earlier = next(iter(late.items()))
        yield f"A ranking by QoS class would have evicted {name_pods([by_name[name]])} before {name_pods([earlier])}."
    elif len(set(tiers.values())) > 1:
        yield f"The order {'also ' if follows_usage else ''}fits a ranking by QoS class."


_EXPLAINERS: Mapping[str, Callable[[Any, Reading, Labels], Iterator[str]]] = {
    "class": _explain_class,
    "kernel": _explain_kernel,
    "quota": _explain_quota,
    "cpu": _explain_cpu,
    "eviction": _explain_eviction,
}
