"""Why the values of a step are not final: a load was still at work, or the kubelet had not yet noticed a kill."""

from collections.abc import Sequence

from lab.core.blame import Blame
from lab.core.partial_text import UnknownPart
from lab.kubernetes.client.status import ContainerStatus
from lab.workload_stages.pod_history.timeline import Event

UNFINISHED_LOADS_FILE = "unfinished-loads.txt"
"""It has a line such as ``web/app`` for each load that was unfinished at the step's deadline."""


def check_loads(unfinished: Sequence[str]) -> UnknownPart | None:
    """Return why the usage and the kills of a step are unknown, if a load had not yet taken its memory."""
    if not unfinished:
        return None
    cause = f"is not final, because the step ended before the load of {', '.join(unfinished)} had taken its memory"
    return UnknownPart(cause, "raise the step's deadline_s", blame=Blame.UNFINISHED_STEP)


def check_unreported_kill(pod: str, status: ContainerStatus, kills: Sequence[Event]) -> UnknownPart | None:
    """Return why a status is outdated, if it shows a container as running that the kernel has killed as a whole.

    In a crash loop, the status already has such an end from the previous instance, and it stands.
    """
    is_killed = any(kill.is_group_kill and kill.container_id == status.id for kill in kills)
    if not is_killed or not status.is_running or status.terminations:
        return None
    return UnknownPart(
        f"was read after the kernel had killed container {status.name}, but before the kubelet had reported that",
        f'give the step until = "pod {pod} Failed" or "pod {pod} restarted"',
        blame=Blame.LAB,
    )
