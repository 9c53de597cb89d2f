"""Say in two or three sentences how the result of each of the five stages follows from its values.

The sentences are about one attempt, preferably one with the article's bug. Each is left out unless its own values
support it.
"""

from __future__ import annotations

import statistics
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from lab.core.formatting import MIB, format_mib
from lab.kubernetes.node_facts import parse_node_facts
from lab.observe.node import NodeSnapshot
from lab.report import article_claims as article
from lab.report.versions import join_with_and, name_in_sentence
from lab.results.reading import Reading
from lab.results.tables import StageTable
from lab.rules import cgroups, ranking
from lab.rules.cgroups import BEST_EFFORT, BURSTABLE, GUARANTEED
from lab.rules.qos import classify
from lab.stages.cpu.observation import Shares, group_cores, is_complete, select_valid
from lab.stages.cpu.report import compute_fair_share
from lab.stages.eviction.observation import Evictions
from lab.stages.eviction.repetition import compute_request_bytes
from lab.stages.quota import DEFAULT_SPEC, QuotaAnswers

CLASS_REASONS = {
    GUARANTEED: "its requests of CPU and memory equal its limits",
    BURSTABLE: "it has requests, but not equal limits of both CPU and memory",
    BEST_EFFORT: "it has no request or limit of CPU or memory",
}


def explain_stage(table: StageTable) -> list[str]:
    """Return the sentences about a stage's table, which may be none."""
    attempts = [attempt for attempt in table.attempts if attempt.view is not None and not attempt.problem]
    if not attempts or table.stage not in _EXPLAINERS:
        return []
    attempt = min(attempts, key=lambda attempt: not article.has_bug(attempt.cell))
    sentences = list(_EXPLAINERS[table.stage](attempt.observation, attempt))
    if sentences:
        first = sentences[0]
        sentences[0] = f"On {name_in_sentence(attempt.cell)}, {first[0].lower()}{first[1:]}"
    return sentences


def _explain_class(node: NodeSnapshot, attempt: Reading) -> Iterator[str]:
    specs = {name: pod.listed.spec for name, pod in node.pods.items() if pod.listed}
    classes = {name: node.pods[name].status_class for name in specs}
    with_block = [name for name, spec in specs.items() if spec.get("resources") == {}]
    names = [name for name in with_block or specs if classify(specs[name], node.behaviour) == classes[name]]
    if not names:
        return
    name = names[-1]
    written = {key: value for key, value in specs[name].items() if value != {}}
    expected = classify(written, node.behaviour)
    if with_block:
        yield f"Without its empty block, `{name}` would be {expected}, because {CLASS_REASONS[expected]}."
        action = "ignored" if classes[name] == expected else "read only"
        yield f"The API server {action} that block, and stored {classes[name]}."
    else:
        yield f"The API server stored {expected} for `{name}`, because {CLASS_REASONS[expected]}."
    if node.pods[name].cgroup_class == classes[name]:
        yield f"The kubelet came to the same class, and put the pod's cgroup in `{node.pods[name].slice}.slice`."


def _explain_kernel(node: NodeSnapshot, attempt: Reading) -> Iterator[str]:
    memory_bytes = parse_node_facts(attempt.raw()["node-facts.txt"]).memory_kib * 1024
    examples: dict[str, tuple[int, str, int]] = {}
    for name, pod in node.pods.items():
        if pod.listed and pod.cgroup_class and len(pod.containers) == 1 and not pod.listed.spec.get("resources"):
            request = compute_request_bytes(pod.listed.spec)
            score = pod.containers[0].oom_score_adj
            if score == cgroups.compute_oom_score_adj(pod.cgroup_class, request, memory_bytes):
                example = (request, name, score)
                examples[pod.cgroup_class] = max(examples.get(pod.cgroup_class, example), example)
    if BURSTABLE in examples:
        request, name, score = examples[BURSTABLE]
        if score == 1000 - 1000 * request // memory_bytes:
            yield (
                f"The `oom_score_adj` of a Burstable container is 1000 - 1000 x its request / the node's memory: "
                f"`{name}` requests {format_mib(request)} of {memory_bytes // MIB} MiB, "
                f"which gives {score} after rounding up."
            )
    for qos, place in ((GUARANTEED, "last"), (BEST_EFFORT, "first")):
        if qos in examples:
            request, name, score = examples[qos]
            yield (
                f"A {qos} container gets {score} whatever it requests, which puts `{name}`, with "
                f"{format_mib(request)}, among the {place} that the kernel kills."
            )


def _explain_quota(answers: QuotaAnswers, attempt: Reading) -> Iterator[str]:
    quotas = [name for name, spec in answers.quotas.items() if spec == DEFAULT_SPEC]
    if not quotas:
        return
    yield f"The quota `{quotas[0]}` allows no pod of the class BestEffort, and counts no other pod."
    refused = [
        f"`{name}`" for name, pod in answers.pods.items() if pod.answer == "refused" and pod.create.quota == quotas[0]
    ]
    if refused:
        yield f"The API server counted {join_with_and(refused)} against it, which happens before scheduling."


def _explain_cpu(shares: Shares, attempt: Reading) -> Iterator[str]:
    if not is_complete(shares):
        return
    for name in dict.fromkeys([shares.compare[0], shares.compare[-1]]):
        usage = next(window.usage for window in select_valid(shares) if window and window.pod == name)
        fair_share = compute_fair_share(shares, name)
        if fair_share is None:
            continue
        own_class = str(usage.target_class)
        other_class = str(usage.neighbour_class)
        if own_class == other_class:
            subject = f"`{name}` had the neighbour's class, so its weight of {usage.weights['target-pod']}"
            rival = f"the neighbour's {usage.weights['neighbour-pod']}"
        else:
            subject = f"`{name}` was {own_class}, so {_name_weight(own_class, 'target-pod', usage.weights)}"
            rival = _name_weight(other_class, "neighbour-pod", usage.weights)
        received = statistics.median(group_cores(shares)[name])
        yield (
            f"{subject} competed with {rival}: the weights alone give it {fair_share:.3f} of {shares.cpus} cores, "
            f"and it received {received:.3f}."
        )


def _name_weight(qos: str, pod: str, weights: Mapping[str, str | None]) -> str:
    """A Guaranteed pod has no slice of its own, and competes with those of the other classes."""
    if qos == GUARANTEED:
        return f"the Guaranteed pod's weight of {weights[pod]}"
    return f"the {qos.lower()} slice's weight of {weights[qos.lower()]}"


def _explain_eviction(evictions: Evictions, attempt: Reading) -> Iterator[str]:
    orders = set(evictions.orders or ())
    if len(orders) != 1 or not evictions.models:
        return
    (order,) = orders
    by_name = {pod.name: pod for pod in evictions.repetitions[0].pods}
    pods = [by_name[name] for name in order]
    names = {short: f"`{name}`" for name, short in evictions.pods.items()}
    has_one_priority = len({pod.priority for pod in pods}) == 1
    if "kubelet_source" in evictions.models and has_one_priority:
        first, last = (f"{round(pod.above_request_bytes / MIB):+d} MiB" for pod in (pods[0], pods[-1]))
        yield (
            f"The kubelet evicted {', '.join(names[name] for name in order)}, in the order of their usage minus their "
            f"request, from {first} to {last}."
        )
    tiers = ranking.rank_by_class(pods)
    if len(tiers) > 1:
        texts = [join_with_and([names[name] for name in order if name in tier]) for tier in tiers]
        fit = "also fits" if "class_tiers" in evictions.models else "does not fit"
        yield f"A ranking by QoS class would take {'; then '.join(texts)}. The measured order {fit} that."


_EXPLAINERS: Mapping[str, Callable[[Any, Reading], Iterator[str]]] = {
    "class": _explain_class,
    "kernel": _explain_kernel,
    "quota": _explain_quota,
    "cpu": _explain_cpu,
    "eviction": _explain_eviction,
}
