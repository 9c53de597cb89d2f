"""The kubelet's hard eviction threshold for ``memory.available``, as a fact about an attempt.

The lab chooses the threshold unless cases.toml sets ``evictionHard``. Attempts are compared by its value, whoever
chose it. So a result that was measured with the lab's 2Gi stays current if the user then writes ``2Gi`` or ``2048Mi``.
"""

from collections.abc import Mapping
from typing import Any

from lab.core.formatting import MIB
from lab.core.model import ParseError
from lab.kubernetes.contract import ARTICLE_THRESHOLD
from lab.manifest.workloads import get_mapping
from lab.results import recorded
from lab.results.store import Attempt
from lab.rules.quantities import parse_memory_bytes
from lab.stages.eviction.threshold import SIGNAL

SETTING = "evictionHard"
INPUT = f"kubelet/{SETTING}"
"""The key under which an attempt's stamp has the ``evictionHard`` of cases.toml, if that file sets it."""
NONE = "none"


def describe(config: Mapping[str, Any]) -> str:
    """Return the threshold of a kubelet configuration, with one spelling for each value.

    >>> [describe({"evictionHard": {"memory.available": text}}) for text in ("2048Mi", "0.5Gi", "5%", "0%")]
    ['2Gi', '512Mi', '5%', 'none']
    """
    text = str(get_mapping(config, SETTING).get(SIGNAL, NONE))
    if text in ("0%", "100%"):
        return NONE
    try:
        size = parse_memory_bytes(text)
    except ParseError:
        return text
    for suffix, unit in (("Gi", 1024 * MIB), ("Mi", MIB)):
        if size % unit == 0:
            return f"{size // unit}{suffix}"
    return str(size)


def read(attempt: Attempt) -> str:
    """Return the threshold with which the kubelet of an attempt started, such as ``2Gi``."""
    if INPUT in attempt.stamp.inputs:
        return describe({SETTING: attempt.stamp.inputs[INPUT]})
    config = recorded.read_kubelet_config(attempt)
    return describe(config) if SETTING in config else ARTICLE_THRESHOLD


def remove_from(inputs: Mapping[str, Any]) -> dict[str, Any]:
    """Return the inputs of a stamp without the threshold. Thresholds for other signals remain inputs.

    >>> remove_from({"kubelet/evictionHard": {"memory.available": "2Gi", "nodefs.available": "5%"}})
    {'kubelet/evictionHard': {'nodefs.available': '5%'}}
    """
    remaining = {name: value for name, value in inputs.items() if name != INPUT}
    if others := {signal: value for signal, value in get_mapping(inputs, INPUT).items() if signal != SIGNAL}:
        remaining[INPUT] = others
    return remaining
