"""What the components themselves reported: their feature gates, and the kubelet's ranking for eviction."""

from lab.core.formatting import group_pairs
from lab.kubernetes.node_facts import parse_feature_gates
from lab.parsers.kubelet_log import RANKING
from lab.report.versions import name_in_sentence
from lab.results.reading import Reading
from lab.results.tables import StageTable
from lab.rules.qos import CLASS_GATES
from lab.stages.common.values.tables import UNKNOWN, Entry, Table
from lab.stages.eviction.observation import Evictions

COMPONENTS = {"apiserver": "API server", "kubelet": "kubelet"}
GATES_CAPTION = "The feature gates that decide the class, from the `kubernetes_feature_enabled` metric"


def build_gates_table(attempt: Reading) -> Table:
    """Return the state of the feature gates that decide the QoS class, as each component reported it."""
    raw = attempt.raw()
    entries = []
    for component, title in COMPONENTS.items():
        reported = parse_feature_gates(raw.get(f"gates-{component}.txt", ""))
        for gate, first_minor in CLASS_GATES.items():
            if gate in reported:
                state = "on" if reported[gate] else "off"
            elif attempt.cell.minor < first_minor:
                state = "no such gate"
            else:
                state = UNKNOWN
            entries.append(Entry((gate, title), state))
    caption = (
        f"{GATES_CAPTION}. In k3s, both components are one process" if attempt.cell.distro == "k3s" else GATES_CAPTION
    )
    return Table(("Feature gate", "Reported by"), entries, "explanation", caption=caption)


def quote_rankings(comparison: StageTable) -> list[tuple[str, str]]:
    """Return a caption and a line of the kubelet's log for each order in which it first ranked the stage's pods."""
    rankings = []
    for attempt in comparison.attempts:
        if isinstance(attempt.shown.observation, Evictions):
            for entry in attempt.shown.observation.repetitions:
                if entry.first_ranking is not None:
                    rankings.append((entry.first_ranking, (attempt, entry.repetition)))
    quotations = []
    for repetitions in group_pairs(rankings).values():
        attempt, number = repetitions[0]
        line = _find_first_ranking(attempt.shown, number)
        if not line:
            continue
        caption = f"The kubelet's first ranking on {name_in_sentence(attempt.cell)}, from its log."
        if len(rankings) > 1:
            share = f"{len(repetitions)} of {len(rankings)} repetitions"
            caption += f" The stage's pods had this order in {share} with a complete ranking, on all measured versions."
        quotations.append((caption, line))
    return quotations


def _find_first_ranking(attempt: Reading, repetition: int) -> str:
    """Return the line without the prefix of the journal, or an empty string."""
    log = attempt.raw().get(f"{repetition}-kubelet.log", "")
    for line in log.splitlines():
        if RANKING in line:
            _, _, message = line.partition(": ")
            return message
    return ""
