"""Find old eviction measurements in which the hog, the process that fills the node, took too little memory."""

from contextlib import suppress

from lab.claims.judge import MALFORMED
from lab.core.model import ParseError
from lab.parsers.lines import parse_records
from lab.results import recorded
from lab.results.store import Attempt
from lab.stages.eviction.crossing import BLOCK_MIB, Available, find_miss, read_held

HOG_OUTPUT = "hog.jsonl"


def had_higher_target(attempt: Attempt) -> bool:
    """Return whether an old eviction measurement left too much memory available, so that the pressure was too weak.

    The lab allocates memory until the node's MemAvailable falls to a target. The answer is True in any of these cases:

    * The kubelet saw no shortage, although MemAvailable was below the eviction threshold.
    * Today's lab would choose a clearly lower target.
    * Today's lab would refuse to run, because the necessary target is so low that the node could stop responding.
    """
    for name in attempt.files:
        # The stage's parser reports output that is cut or damaged.
        with suppress(ParseError, *MALFORMED):
            if name.endswith(HOG_OUTPUT) and _is_too_high(attempt, name):
                return True
    return False


def _is_too_high(attempt: Attempt, name: str) -> bool:
    hog = parse_records(attempt.read_bytes(name).decode(), "hog", 3, or_version=2)
    config = recorded.read_kubelet_config(attempt)
    if find_miss(hog, config):
        return True
    held = read_held(hog, config)
    if held is None:
        return False
    at_end, threshold_mib = held
    before = recorded.read_json(attempt, name.replace(HOG_OUTPUT, "available.json"))
    # Revisions before 11 did not record the page cache, so only a hog that barely crossed the threshold counts.
    available = Available(**before) if before else at_end
    stored_mib = int(hog[0]["options"]["target_mib"])
    target_mib = available.choose_target_mib(threshold_mib, stored_mib)
    return target_mib is None or stored_mib - target_mib > BLOCK_MIB
