"""Leave the starved pods out of the stored text about the stuck pods of a step."""

import re

from lab.core.partial_text import Part, UnknownPart, build_text, find_unknown_part
from lab.workload_stages.steps.observation import StepResult


def view_hangs(step: StepResult) -> str | UnknownPart:
    """Return the text with an unknown part for each starved pod. It is unknown as a whole if no other pod is stuck.

    ``hangs.txt`` is the only record of which pods were stuck. It has ``POD STATE: REASON`` for each, joined by ``; ``.
    """
    starved = step.state.find_starved_pods() if step.state else {}
    if not (step.hangs and step.state and starved):
        return step.hangs
    names = "|".join(map(re.escape, step.state.pods))
    entries = re.split(rf"(?<=; )(?=(?:{names}) )", step.hangs)
    parts: list[Part] = []
    for entry in entries:
        pod, _, _ = entry.partition(" ")
        parts.append(starved.get(pod, entry))
    unknown = [part for part in parts if isinstance(part, UnknownPart)]
    if not unknown:
        return step.hangs
    if len(unknown) == len(parts) or find_unknown_part(step.hangs):
        return unknown[0]
    return build_text(step.hangs, parts)


def check_hangs(step: StepResult) -> UnknownPart | None:
    """Return why it is unknown whether any pod is stuck."""
    view = view_hangs(step)
    return view if isinstance(view, UnknownPart) else None
