"""The tables and notes of the cpu stage."""

import statistics
from collections.abc import Iterator, Sequence
from dataclasses import replace

from lab.core.formatting import count, format_number
from lab.rules import cgroups
from lab.stages.common.other_work.contention import summarize_load
from lab.stages.common.values.tables import (
    CPU_RATIO,
    HUNDREDTHS,
    PERCENTAGE,
    THOUSANDTHS,
    UNKNOWN,
    WHOLE,
    Entry,
    Labels,
    Measurement,
    Notation,
    Table,
    TableSubject,
    Tone,
    format_range,
)
from lab.stages.cpu import steal
from lab.stages.cpu.observation import (
    Shares,
    compute_ratio,
    group_cores,
    is_complete,
    list_valid,
    read_request,
    select_valid,
)
from lab.stages.cpu.prediction import LEAST_NOISE, RELATIVE_NOISE, has_limited_neighbour, predict
from lab.stages.cpu.window import MIN_BUSY, WindowUsage
from lab.stages.qos_class import choose_tone

WEIGHTS_CAPTION = (
    "The weights while each pod ran next to the neighbour. "
    "The kernel divides the CPU between the QoS slices and the Guaranteed pods first, and then within a slice"
)
RECEIVED_CAPTION = "The received CPU is the median of a version's repetitions"
PREDICTED_CAPTION = (
    "The prediction is the pod's share by cpu.weight or, if that is more, all that the neighbour cannot use, "
    "but at most its limit and one core for each busy process. There is none beside a neighbour with a CPU limit"
)


def tables(shares: Shares, labels: Labels) -> list[Table]:
    """Return four tables: requested and received CPU, ``cpu.weight`` values, exact figures, and diagnostics."""
    if not shares.further:
        return _list_tables(shares, labels)
    joined = []
    for parts in zip(*(_list_tables(part, labels) for part in shares.rounds), strict=True):
        entries = []
        for part, table in zip(shares.rounds, parts, strict=True):
            neighbour = labels.get(part.neighbour, part.neighbour)
            entries += [replace(entry, row=(neighbour, *entry.row)) for entry in table.entries]
        joined.append(replace(parts[0], index=("Neighbour", *parts[0].index), entries=entries))
    return joined


def _list_tables(shares: Shares, labels: Labels) -> list[Table]:
    return [
        _compare_with_requests(shares, labels),
        _list_weights(shares, labels),
        _list_exact_shares(shares, labels),
        Table.from_diagnostics(_summarize_windows(shares)),
    ]


def _compare_with_requests(shares: Shares, labels: Labels) -> Table:
    entries = []
    has_result = is_complete(shares)
    has_predictions = shares.is_one_of_several
    for name, cores in group_cores(shares).items():
        row = (labels.get(name, name),)
        request = read_request(shares, name)
        received = _measure_share(statistics.median(cores), THOUSANDTHS, "cores") if has_result else None
        entries += [
            Entry(row, _format_request(request), "Requested"),
            Entry(row, _format_prediction(shares, name, " cores"), "Predicted", is_default=not has_predictions),
            Entry.from_measurement(row, received, "Received", _choose_tone(shares, name), _name_cores(name)),
        ]
    if len(shares.compare) > 1:
        last = shares.compare[-1]
        position = "second" if len(shares.compare) == 2 else "last"
        row = (f"{position} pod relative to the first",)
        ratio = compute_ratio(shares)
        relative = None if ratio is None else _measure_share(ratio, PERCENTAGE)
        entries += [
            Entry(row, "", "Requested"),
            Entry(row, "", "Predicted", is_default=True),
            Entry.from_measurement(row, relative, "Received", _choose_tone(shares, last), _name_ratio(last)),
        ]
    caption = f"{PREDICTED_CAPTION}. {RECEIVED_CAPTION}" if has_predictions else RECEIVED_CAPTION
    return Table(("Pod",), entries, caption=caption)


def _format_prediction(shares: Shares, pod: str, unit: str = "") -> str:
    if has_limited_neighbour(shares):
        return "none"
    prediction = predict(shares, pod)
    return f"{format_number(prediction.cores, decimals=3)}{unit}" if prediction else UNKNOWN


def _format_request(cores: float | None) -> str:
    return UNKNOWN if cores is None else f"{format_number(cores, decimals=2)} cores"


def _name_cores(pod: str) -> TableSubject:
    return TableSubject(pod, "CPU received", THOUSANDTHS)


def _name_ratio(pod: str) -> TableSubject:
    return TableSubject(pod, CPU_RATIO, PERCENTAGE)


def _measure_share(value: float, notation: Notation, unit: str = "") -> Measurement:
    tolerance = max(LEAST_NOISE, value * RELATIVE_NOISE)
    return Measurement(value=value, tolerance=tolerance, notation=notation, unit=unit)


def _choose_tone(shares: Shares, pod: str) -> Tone:
    windows = list_valid(shares, pod)
    return choose_tone(windows[0].usage.target_class, shares.specs.get(pod)) if windows else ""


def _list_weights(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name in shares.compare:
        label = labels.get(name, name)
        usages = [window.usage for window in list_valid(shares, name)]
        target_class = usages[0].target_class if usages else None
        neighbour_class = usages[0].neighbour_class if usages else None
        tone = _choose_tone(shares, name)
        entries += [
            Entry((label, "its slice"), _format_slice_weight(usages, target_class), tone=tone),
            Entry((label, "the neighbour's slice"), _format_slice_weight(usages, neighbour_class)),
            Entry((label, "its pod cgroup"), _format_weight(usages, "target-pod"), tone=tone),
            Entry((label, "the neighbour's pod cgroup"), _format_weight(usages, "neighbour-pod")),
        ]
    return Table(("Pod", "cpu.weight of"), entries, "explanation", caption=WEIGHTS_CAPTION)


def _format_slice_weight(usages: Sequence[WindowUsage], qos: str | None) -> str:
    if qos is None:
        return UNKNOWN
    if qos == cgroups.GUARANTEED:
        return "none: the pod competes with the slices"
    name = qos.lower()
    weight = _format_weight(usages, name)
    return UNKNOWN if weight == UNKNOWN else f"{weight} ({name})"


def _format_weight(usages: Sequence[WindowUsage], cgroup: str) -> str:
    texts = [usage.weights.get(cgroup) for usage in usages]
    weights = [float(text) for text in texts if text is not None]
    return format_range(weights, WHOLE)


def _list_exact_shares(shares: Shares, labels: Labels) -> Table:
    entries = []
    for name, cores in group_cores(shares).items():
        median = statistics.median(cores) if cores else None
        label = labels.get(name, name)
        entries += [
            Entry((label, "cores received, median"), format_range([median], THOUSANDTHS), subject=_name_cores(name)),
            Entry((label, "cores received, range"), format_range(cores, THOUSANDTHS)),
            Entry((label, "cores predicted"), _format_prediction(shares, name)),
        ]
        if name == shares.compare[-1] and len(shares.compare) > 1:
            ratio = format_range([compute_ratio(shares)], PERCENTAGE)
            entries.append(Entry((label, "relative to the first pod"), ratio, subject=_name_ratio(name)))
    return Table(("Pod", "CPU"), entries, "details")


def _summarize_windows(shares: Shares) -> dict[str, str]:
    usages = [window.usage for window in select_valid(shares) if window is not None]
    outside_pods = [usage.outside_pods for usage in usages]
    stolen = [usage.steal for usage in usages]
    loads = [usage.machine_load for usage in usages if usage.machine_load is not None]
    return {
        "valid windows": f"{len(usages)} of {len(shares.turns)}",
        "order of the pods": f"random, seed {shares.seed}" if shares.order == "random" else shares.order,
        "neighbour (cores)": _format_cores(usages, ["neighbour-pod"]),
        "node: system and user slices (cores)": _format_cores(usages, ["system", "user"]),
        "node: all load outside the pods (cores)": format_range(outside_pods, HUNDREDTHS),
        "node: CPU steal time": format_range(stolen, PERCENTAGE),
        **summarize_load(loads),
    }


def _format_cores(usages: Sequence[WindowUsage], names: Sequence[str]) -> str:
    """Sum the CPU usage of the named cgroups per measurement, and format the lowest and highest sum: ``0.02-0.05``."""
    totals = []
    for usage in usages:
        readings = [usage.cores.get(name) for name in names]
        known = [cores for cores in readings if cores is not None]
        if known:
            totals.append(sum(known))
    return format_range(totals, HUNDREDTHS)


def notes(shares: Shares, labels: Labels) -> list[str]:
    """Return the report's notes on missed predictions, idle CPUs, invalid measurements and CPU steal time."""
    lines = []
    for part in shares.rounds:
        texts = [*_describe_misses(part, labels), _describe_idle(part), _describe_invalid(part)]
        lines += [part.name_round(text) for text in texts]
    return [line for line in (*lines, steal.write_note(shares)) if line]


def _describe_misses(shares: Shares, labels: Labels) -> Iterator[str]:
    for name, cores in group_cores(shares).items():
        prediction = predict(shares, name)
        if prediction and not prediction.is_near(received := statistics.median(cores)):
            subject = f'the pod "{labels.get(name, name)}"'
            actual, predicted = (format_number(number, decimals=3) for number in (received, prediction.cores))
            yield f"{subject} received {actual} cores, which is not near the predicted {predicted}"


def _describe_idle(shares: Shares) -> str:
    """A neighbour with a CPU limit, or without a busy process, is expected to leave CPUs idle."""
    if has_limited_neighbour(shares):
        return ""
    busy = [window.usage.busy for window in select_valid(shares) if window and window.usage.demand.neighbour]
    if min(busy, default=1.0) >= MIN_BUSY:
        return ""
    share = format_range(busy, Notation(is_percentage=True))
    return f"the loads kept the node's CPUs only {share} busy, so the pods may not have competed"


def _describe_invalid(shares: Shares) -> str:
    """Return a note that counts the invalid CPU measurements and gives an example cause; empty if all were valid."""
    invalid = [window for window in shares.windows if window.problems and window.number]
    if not invalid:
        return ""
    example = max(invalid, key=lambda window: window.number or 0)
    fate = "measured again" if is_complete(shares) else "discarded"
    verb = "was" if len(invalid) == 1 else "were"
    subject = "as" if len(invalid) == 1 else "one of them as"
    return f"{count(len(invalid), 'invalid window')} {verb} {fate}, {subject} {' and '.join(example.problems)}"
